/**
 * The names under which peers store and replicate buckets.
 *
 * | user's name | stored name | for |
 * |---|---|---|
 * | `orders` | `orders` | an unsharded bucket from a config file |
 * | `orders` | `orders@k3x9ab12` | a bucket that was created at run time |
 * | `events` | `events@k3x9ab12.7` | shard 7 of a sharded bucket |
 *
 * Two definitions of one name have different ids. Their writes, version vectors and cursors therefore never
 * mix.
 */
import QuickLRU from 'quick-lru';
import { type BucketName, CONNECTORS_BUCKET } from '../base/ids.ts';

/** The id of an unsharded bucket that a config file declares. Its stored name has no suffix. */
export const CONFIG_ID = 'config';
export const BUCKET_ID = /^[a-z0-9]{1,20}$/;
export const MAX_SHARDS = 256;

const NAME = '[a-z0-9][a-z0-9_-]{0,63}';
/** Any id except `config`. */
const ID = '(?!config\\b)[a-z0-9]{1,20}';
/** A number without leading zeros. */
const SHARD = '0|[1-9]\\d{0,2}';
/** Matches `name`, `name@id` and `name@id.shard`, and captures the three parts. */
const STORED_NAME = /* @__PURE__ */ new RegExp(`^(${NAME})(?:@(${ID})(?:\\.(${SHARD}))?)?$`);

/** Identifies one definition of a bucket. */
export interface BucketRef {
  readonly name: string;
  readonly id: string;
}

/** Returns `name@id`, with which a user selects one of several definitions of a name. */
export const toQualifiedName = ({ name, id }: BucketRef): string => `${name}@${id}`;

/** Returns the user's name of a stored or qualified name. A name such as `@topics` is unchanged. */
export function toUserName(name: string): string {
  const at = name.indexOf('@');
  return at <= 0 ? name : name.slice(0, at);
}

export function toStoredName(bucket: BucketRef, shard?: number): BucketName {
  if (bucket.id === CONFIG_ID) return bucket.name as BucketName;
  const suffix = shard === undefined ? '' : `.${shard}`;
  return (toQualifiedName(bucket) + suffix) as BucketName;
}

/** Lists the stored name of each shard in order, or the one stored name of an unsharded bucket. */
export const listStoredNames = (
  bucket: BucketRef & { readonly shards?: number | undefined },
): BucketName[] =>
  bucket.shards === undefined
    ? [toStoredName(bucket)]
    : Array.from({ length: bucket.shards }, (_, shard) => toStoredName(bucket, shard));

export const isStoredName = (text: unknown): text is BucketName =>
  typeof text === 'string' && STORED_NAME.test(text);

type ParsedName = BucketRef & { readonly shard: number | undefined };

/** A cache, because every push and every announcement looks up stored names. */
const PARSED = /* @__PURE__ */ new QuickLRU<BucketName, ParsedName>({ maxSize: 1024 });

export function parseStoredName(stored: BucketName): ParsedName {
  const cached = PARSED.get(stored);
  if (cached) return cached;
  const [, name = stored, id = CONFIG_ID, shard] = STORED_NAME.exec(stored) ?? [];
  const parsed = { name, id, shard: shard === undefined ? undefined : Number(shard) };
  PARSED.set(stored, parsed);
  return parsed;
}

/** Whether a plain, qualified or stored name refers to the bucket that holds the state of connectors. */
export const isConnectorsBucket = (name: string): boolean => toUserName(name) === CONNECTORS_BUCKET;

/** The prefix of the dead letters in that bucket. */
export const DEAD_LETTER_PREFIX = 'dead/';
