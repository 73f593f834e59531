/** Maps keys to shards. Stored data depends on this mapping, so it must never change. */

/**
 * Returns the text between the first `{` and the next `}`, unless it is empty. Redis Cluster has the same
 * rule.
 */
export function findHashTag(key: string): string | undefined {
  const start = key.indexOf('{') + 1;
  const end = start > 0 ? key.indexOf('}', start) : 0;
  return end > start ? key.slice(start, end) : undefined;
}

/**
 * Returns the shard of a key, from 0 to `shards - 1`. It hashes the UTF-16 code units of the hash tag, or
 * else of the key, with 32-bit FNV-1a. The finalizer of MurmurHash3 then mixes the low bits, which FNV leaves
 * weak.
 */
export function findShard(key: string, shards: number): number {
  const text = findHashTag(key) ?? key;
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return ((hash ^ (hash >>> 16)) >>> 0) % shards;
}
