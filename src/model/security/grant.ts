/** `admin` includes `read` and `write`. `write` does not include `read`. */
export type Access = 'read' | 'write' | 'admin';

/**
 * Special bucket names in a grant. `@topics` grants access to pub/sub topics, which are matched like keys.
 * `@cluster` grants access to the status of peers and buckets. `*` grants access to all buckets, and also to
 * `@topics` and `@cluster`.
 */
export const EVERYWHERE = '*';
export const TOPICS = '@topics';
export const CLUSTER = '@cluster';

/**
 * The keys that a request needs access to: one key, all keys with a prefix, or at least one key in the
 * bucket.
 */
export type Keys = string | { readonly prefix: string } | typeof SOME_KEY;
export const SOME_KEY = Symbol('some key');
export const ALL_KEYS = { prefix: '' } as const;

export interface Grant {
  readonly accesses: readonly Access[];
  readonly bucket: string;
  readonly key: string;
  readonly isPrefix: boolean;
}

const ACCESS = '(?:read|write|admin)';
const BUCKET = `\\*|${TOPICS}|${CLUSTER}|[a-z0-9][a-z0-9_-]{0,63}`;
const ACCESSES = `${ACCESS}(?:,${ACCESS}){0,2}`;
/** Any text without a star, a control character or a lone surrogate. */
const KEY = '[^*\\p{Cc}\\p{Cs}]*';
/** Captures the key and the optional star. They must not both be absent, or start with white space. */
const KEY_PATTERN = `(?=\\S)(${KEY})(\\*?)`;
/** Captures the parts of `accesses bucket:key*`. */
const GRANT = `^(${ACCESSES}) (${BUCKET}):${KEY_PATTERN}$`;

/**
 * Parses a grant such as `read,write carts:user7/*`. Returns `undefined` if the grant is malformed, or if it
 * is misleading, such as `admin` access limited to certain keys.
 */
export function parseGrant(text: string): Grant | undefined {
  const match = new RegExp(GRANT, 'u').exec(text);
  if (!match) return undefined;
  const [, words = '', bucket = '', key = '', star] = match;
  const accesses = words.split(',') as Access[];
  // `admin` applies only to whole buckets.
  const isWholeBucket = key === '' && bucket !== TOPICS;
  if (accesses.includes('admin') && !isWholeBucket) return undefined;
  // The status of the cluster has no keys, and cannot be written.
  const isPlainRead = key === '' && words === 'read';
  if (bucket === CLUSTER && !isPlainRead) return undefined;
  return { accesses, bucket, key, isPrefix: star === '*' };
}

/** Whether this grant alone allows the requested access. */
export function covers(grant: Grant, access: Access, bucket: string, keys: Keys): boolean {
  if (grant.bucket !== bucket && grant.bucket !== EVERYWHERE) return false;
  if (!grant.accesses.includes(access) && !grant.accesses.includes('admin')) return false;
  if (keys === SOME_KEY) return true;
  if (!grant.isPrefix) return keys === grant.key;
  const requested = typeof keys === 'string' ? keys : keys.prefix;
  return requested.startsWith(grant.key);
}
