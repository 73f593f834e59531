/* The first block of a backup, which describes its origin and its buckets as JSON. */
import { Buffer } from 'node:buffer';
import * as z from 'zod';
import { type BucketName, isId, isSystemBucket, type WriterId } from '../../model/base/ids.ts';
import { type Intervals, isIntervals } from '../../model/base/intervals.ts';
import {
  type BucketDefinition,
  type CatalogStatement,
  catalogStatement,
} from '../../model/placement/statements.ts';
import {
  CONFIG_ID,
  isStoredName,
  listStoredNames,
  parseStoredName,
  toQualifiedName,
  toUserName,
} from '../../model/placement/stored-names.ts';
import { POLICIES, type PolicyName } from '../../model/policies/policy.ts';
import { parseAs } from '../../model/security/trust-statement-schemas.ts';
import { type Stamp, stampFromText, stampToText } from '../../model/timestamp.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { MAX_BUCKETS } from '../../protocol/limits.ts';
import { createInvalidError } from './blocks.ts';

/** A section with JSON: `self` is the peer's fingerprint, and `records` has the lines of its trust store. */
export const TRUST_SECTION = 'trust';
/** The peer's private key in PEM. A peer never sends it: the CLI reads it from the data directory. */
export const PRIVATE_KEY_SECTION = 'private-key';

/** The state of a user bucket at the time of the snapshot. */
export interface BackupBucket {
  /** The stored name. `getDisplayName` returns the name for users. */
  readonly name: BucketName;
  readonly policy: PolicyName;
  readonly vector: VersionVector;
  readonly gcWatermark: VersionVector;
  /** The greatest timestamp of any garbage-collected tombstone. */
  readonly droppedUpTo: Stamp;
  /** The peer's own hash of the bucket, in hex. A reader computes it again from the entries. */
  readonly hash: string;
  /** The buckets with which a leader bucket has shared a transaction, if there are any. */
  readonly partners?: readonly BucketName[];
}

export interface BackupHeader {
  /** A random id of 21 characters. */
  readonly id: string;
  /** The time of the snapshot, in milliseconds since 1970. */
  readonly createdAt: number;
  /** The name of the cluster. */
  readonly cluster: string;
  readonly peer: { readonly id: string; readonly name: string };
  /** The names of the peers whose latest writes could not be fetched, and so may be missing. */
  readonly unreachable: readonly string[];
  /** The buckets that may lack writes: no leader confirmed them, or no peer supplied them. */
  readonly unconfirmed: readonly string[];
  /** Set if the backup may hold half of a transaction. See `BackupOptions.allowInconsistent`. */
  readonly inconsistent?: true;
  /** The bucket definitions, and the deletes of buckets that the config still declares. */
  readonly catalog: readonly CatalogStatement[];
  readonly buckets: readonly BackupBucket[];
  /** Named texts that the format does not interpret. See `key-sections.ts`. */
  readonly sections: Readonly<Record<string, string>>;
}

export const INCONSISTENT_WARNING =
  'the backup may hold half of a transaction, because it was taken with --allow-inconsistent';

/** A list that is rejected at its first invalid item. `z.array` would build an error for each of them. */
const failFastListOf = <T>(isItem: (item: unknown) => boolean): z.ZodType<T[]> =>
  z.custom<T[]>((list) => Array.isArray(list) && list.every(isItem));

function isVectorRow(row: unknown): boolean {
  if (!Array.isArray(row)) return false;
  const [writerId, seqs] = row as unknown[];
  return isId(writerId) && isIntervals(seqs);
}

function hasDistinctNames(buckets: readonly { readonly name: string }[]): boolean {
  const names = new Set(buckets.map(({ name }) => name));
  return names.size === buckets.length;
}

const vector = failFastListOf<[WriterId, Intervals]>(isVectorRow).transform(
  (rows) => new VersionVector(rows),
);

const bucket = z.object({
  name: z.custom<BucketName>((name) => isStoredName(name) && !isSystemBucket(name)),
  policy: z.enum(POLICIES),
  vector,
  gcWatermark: vector,
  droppedUpTo: z
    .string()
    .transform(stampFromText)
    .pipe(z.custom<Stamp>((stamp) => stamp !== undefined)),
  hash: z.string().regex(/^[0-9a-f]{32}$/),
  partners: failFastListOf<BucketName>(isStoredName)
    .refine(({ length }) => length <= MAX_BUCKETS)
    .exactOptional(),
});

/** A timestamp stores its milliseconds in 48 bits. */
const MAX_TIME_MS = 2 ** 48;

const HEADER = z.object({
  id: z.custom<string>(isId),
  createdAt: z.int().min(0).max(MAX_TIME_MS),
  cluster: z.string(),
  peer: z.object({ id: z.custom<string>(isId), name: z.string() }),
  unreachable: failFastListOf<string>((name) => typeof name === 'string'),
  unconfirmed: failFastListOf<string>((name) => typeof name === 'string'),
  inconsistent: z.literal(true).exactOptional(),
  catalog: failFastListOf<unknown>((item) => catalogStatement.safeParse(item).success)
    .pipe(z.array(catalogStatement))
    .default([]),
  buckets: z
    .custom((list) => Array.isArray(list) && list.length <= MAX_BUCKETS)
    .pipe(z.array(bucket))
    .refine(hasDistinctNames),
  sections: z.record(z.string().regex(/^[a-z-]+$/), z.string()),
});

export const encodeHeader = (header: BackupHeader): Buffer =>
  Buffer.from(JSON.stringify(header, toJsonValue));

function toJsonValue(_name: string, value: unknown): unknown {
  if (value instanceof VersionVector) return [...value.entries()];
  return typeof value === 'bigint' ? stampToText(value as Stamp) : value;
}

/** @throws RumeurError `BACKUP_INVALID` */
export function decodeHeader(content: Buffer): BackupHeader {
  const header = parseAs(HEADER, content.toString());
  if (header?.buckets.every((stored) => matchesCatalog(header, stored))) return header;
  throw createInvalidError('corrupt', 'its header is invalid');
}

/** Returns the definition of a stored bucket. A plain config bucket has none. */
export function findDefinition(
  { catalog }: Pick<BackupHeader, 'catalog'>,
  stored: BucketName,
): BucketDefinition | undefined {
  const { name, id } = parseStoredName(stored);
  return listDefinitions(catalog).find((definition) => definition.id === id && definition.name === name);
}

const listDefinitions = (catalog: readonly CatalogStatement[]): BucketDefinition[] =>
  catalog.filter((statement) => statement.kind === 'define');

function matchesCatalog(header: BackupHeader, { name, policy }: BackupBucket): boolean {
  const definition = findDefinition(header, name);
  if (!definition) return parseStoredName(name).id === CONFIG_ID;
  return definition.policy === policy && listStoredNames(definition).includes(name);
}

/** Returns the user's name of a stored bucket, or `name@id` if the backup has a conflict of that name. */
export function getDisplayName({ buckets }: Pick<BackupHeader, 'buckets'>, stored: BucketName): string {
  const { name, id } = parseStoredName(stored);
  const namesakes = buckets.filter((candidate) => toUserName(candidate.name) === name);
  const hasConflict = namesakes.some((namesake) => parseStoredName(namesake.name).id !== id);
  return hasConflict ? toQualifiedName({ name, id }) : name;
}

/** Lists the user's names of the defined buckets that have no data in the backup, or lack a shard. */
export function listMissing({ catalog, buckets }: Pick<BackupHeader, 'catalog' | 'buckets'>): string[] {
  const included = new Set(buckets.map(({ name }) => name));
  const lacksData = (definition: BucketDefinition): boolean =>
    listStoredNames(definition).some((name) => !included.has(name));
  return listDefinitions(catalog)
    .filter(lacksData)
    .map(({ name }) => name);
}

/**
 * Like {@link listMissing}, and adds the plain config buckets that only other peers declare. A backup is
 * complete if this list is empty.
 */
export function listOmitted(header: Pick<BackupHeader, 'catalog' | 'buckets' | 'unconfirmed'>): string[] {
  const included = new Set(header.buckets.map(({ name }) => toUserName(name)));
  const undeclared = header.unconfirmed.filter((name) => !included.has(name));
  return [...new Set([...listMissing(header), ...undeclared])];
}
