import * as z from 'zod';
import { digest128, toHex, utf8 } from '../base/bytes.ts';
import { isBucketName, isId, isSystemBucket, type PeerId } from '../base/ids.ts';
import { type Intervals, isIntervals } from '../base/intervals.ts';
import { tryParseJson } from '../base/is-json.ts';
import { MAX_TTL_MS } from '../base/time-units.ts';
import { POLICIES } from '../policies/policy.ts';
import { createBucketId, SERIES } from './bucket-ids.ts';
import { MAX_SELECTORS, SELECTOR, SELECTOR_FORMAT } from './selectors.ts';
import { BUCKET_ID, CONFIG_ID, MAX_SHARDS } from './stored-names.ts';

export const MAX_REPLICAS = 15;
export const DEFAULT_REPLICAS = 2;
export const DEFAULT_VOTERS = 3;

const ref = {
  name: z.string().refine((name) => isBucketName(name) && !isSystemBucket(name)),
  id: z.string().regex(BUCKET_ID),
};
const revision = z.int().positive();
const selectors = z.array(z.string().regex(SELECTOR, `expected ${SELECTOR_FORMAT}`)).max(MAX_SELECTORS);
const peer = z.custom<PeerId>(isId);

const define = z
  .object({
    kind: z.literal('define'),
    ...ref,
    revision,
    /** Milliseconds since 1970. It is only displayed. */
    createdAt: z.int().nonnegative(),
    policy: z.enum(POLICIES),
    /** Leader buckets only: the number of voters, and whether followers forward writes. */
    voters: z.int().min(1).max(MAX_REPLICAS).optional(),
    forward: z.boolean().optional(),
    /** Set in a backup: the number of peers that bootstrap a leader bucket together after a rebuild. */
    initialVoters: z.int().min(1).max(MAX_REPLICAS).optional(),
    /** Selectors such as `shop=lyon`. A peer must match one of them. An empty list selects every peer. */
    on: selectors,
    /** Sharded buckets only. */
    shards: z.int().min(1).max(MAX_SHARDS).optional(),
    replicas: z.int().min(1).max(MAX_REPLICAS).optional(),
    /** The peer that starts the first, empty copies. It does so once for each `epoch`. */
    initialHolder: peer,
    epoch: revision,
  })
  .refine(({ id, policy, shards }) => {
    if (id === CONFIG_ID) return shards === undefined;
    const encodedSettings = createBucketId('', policy, shards);
    return id.endsWith(encodedSettings);
  });

/** Assigns the shards of a definition. The highest revision wins. */
const layout = z.object({
  kind: z.literal('layout'),
  ...ref,
  revision,
  /** Sorted. */
  peers: z.array(peer).max(MAX_SHARDS * MAX_REPLICAS),
  /** For each shard, the ascending indexes of its holders in `peers`. */
  holders: z.array(z.array(z.int().nonnegative()).max(MAX_REPLICAS)).max(MAX_SHARDS),
});

/** Sets the default TTL of a bucket, which may be a plain one. The highest revision wins. */
const ttl = z.object({
  kind: z.literal('ttl'),
  ...ref,
  revision,
  /** Absent if the default was removed. */
  ttlMs: z.int().min(1).max(MAX_TTL_MS).optional(),
});

/** Deletes the buckets with these serials permanently. Each series starts with the character `page`. */
const deletionSummary = z
  .object({
    kind: z.literal('summary'),
    page: z.string().regex(/^[a-z0-9]$/),
    serials: z.array(z.tuple([z.string().regex(SERIES), z.custom<Intervals>(isIntervals)])),
  })
  .refine(({ page, serials }) => serials.every(([series]) => series.startsWith(page)));

/** A statement of the bucket catalog. */
export const catalogStatement = z.discriminatedUnion('kind', [
  define,
  layout,
  ttl,
  deletionSummary,
  /** Deletes a definition permanently. It is stored only if no summary can list the id. */
  z.object({ kind: z.literal('delete'), ...ref }),
]);

export type CatalogStatement = z.output<typeof catalogStatement>;
export type DeletionSummary = z.output<typeof deletionSummary>;
export type ShardLayout = z.output<typeof layout>;
export type TtlStatement = z.output<typeof ttl>;
export type BucketDefinition = Extract<CatalogStatement, { kind: 'define' }>;

/**
 * Returns the entry that stores a statement in the catalog bucket. The key is a hash of the value, so
 * concurrent statements never overwrite each other.
 */
export function toCatalogEntry(statement: CatalogStatement): {
  readonly key: string;
  readonly value: string;
} {
  const value = toCanonicalText(statement);
  const digest = digest128(utf8(value));
  return { key: toHex(digest), value };
}

/** Returns `undefined` if the text is not a valid statement. */
export const parseStatement = (text: string): CatalogStatement | undefined =>
  catalogStatement.safeParse(tryParseJson(text)).data;

/** Returns JSON with sorted keys. Statements contain no nested objects. */
export const toCanonicalText = (statement: object): string =>
  JSON.stringify(statement, Object.keys(statement).sort());
