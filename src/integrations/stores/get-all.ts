import type { Bucket } from '../../contract/database.js';
import { MAX_LIST } from '../../contract/limits.js';
import { hasCode } from './has-code.js';

/** Like `getMany`, but splits a read that has too many keys or bytes for one call. */
export async function getAll<T>(bucket: Bucket<T>, keys: readonly string[]): Promise<(T | undefined)[]> {
  try {
    if (keys.length <= MAX_LIST) return await bucket.getMany(keys);
  } catch (error) {
    const canSplit = hasCode(error, 'TOO_LARGE') && keys.length !== 1;
    if (!canSplit) throw error;
  }
  // There are too many keys for one call, or their values are too large.
  const middle = Math.ceil(keys.length / 2);
  const first = await getAll(bucket, keys.slice(0, middle));
  const second = await getAll(bucket, keys.slice(middle));
  return [...first, ...second];
}
