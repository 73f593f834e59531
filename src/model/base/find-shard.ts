/** Maps keys to shards. Stored data depends on this mapping, so it must never change. */
import { avalanche, fnv1a } from './hashes.ts';

/**
 * Returns the text between the first `{` and the next `}`, unless it is empty. Redis Cluster has the same
 * rule.
 */
export function findHashTag(key: string): string | undefined {
  const start = key.indexOf('{') + 1;
  // The key has no `{`.
  if (start === 0) return undefined;
  const end = key.indexOf('}', start);
  return end > start ? key.slice(start, end) : undefined;
}

/**
 * Returns the shard of a key, from 0 to `shards - 1`. It hashes the UTF-16 code units of the hash tag, or
 * else of the key, with 32-bit FNV-1a. The finalizer of MurmurHash3 then mixes the low bits, which FNV leaves
 * weak.
 */
export function findShard(key: string, shards: number): number {
  const hash = fnv1a(findHashTag(key) ?? key);
  const unsignedHash = avalanche(hash) >>> 0;
  return unsignedHash % shards;
}
