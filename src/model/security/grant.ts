/** `admin` includes the other two; `write` does not include `read`. */
export type Access = 'read' | 'write' | 'admin';

/** What may stand in the place of a bucket: all of them and the next two; topics, named as keys are; how peers and buckets are. */
export const [EVERYWHERE, TOPICS, CLUSTER] = ['*', '@topics', '@cluster'];

/** One key, all that begin so, or at least one, whichever. */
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
const GRANT = `^(${ACCESS}(?:,${ACCESS}){0,2}) (${BUCKET}):(?=\\S)([^*\\p{Cc}\\p{Cs}]*)(\\*?)$`;

/** `read,write carts:user7/*`. `undefined` for what is none, and for what would seem to say more than it does. */
export function parseGrant(text: string): Grant | undefined {
  const [, words, bucket = '', key = '', star] = new RegExp(GRANT, 'u').exec(text) ?? [];
  if (words === undefined) return undefined;
  const accesses = words.split(',') as Access[];
  if (accesses.includes('admin') && (key !== '' || bucket === TOPICS)) return undefined;
  if (bucket === CLUSTER && (key !== '' || words !== 'read')) return undefined;
  return { accesses, bucket, key, isPrefix: star === '*' };
}

/** Whether one grant covers all that is asked for. */
export function covers(grant: Grant, access: Access, bucket: string, keys: Keys): boolean {
  if (grant.bucket !== bucket && grant.bucket !== EVERYWHERE) return false;
  if (!grant.accesses.includes(access) && !grant.accesses.includes('admin')) return false;
  if (keys === SOME_KEY) return true;
  if (!grant.isPrefix) return keys === grant.key;
  return (typeof keys === 'string' ? keys : keys.prefix).startsWith(grant.key);
}
