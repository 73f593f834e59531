import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BucketName } from '../data/base/ids.js';
import type { View } from '../replica/view.js';
import { type Invalid, matcherOf, prefixIn } from './pattern.js';
import type { DataService } from './service.js';

const KEYS_PER_PAGE = 1000;

/** Counts the values that match the filter of `invalidate`. It scans the keys and builds no tag index. */
export async function countMatches(
  service: DataService,
  getView: () => View,
  bucket: BucketName,
  filter: Invalid,
): Promise<number> {
  const { tag, prefix = '', pattern = '*' } = filter;
  const matchesPattern = matcherOf(pattern);
  const range = { prefix: prefixIn(filter), limit: KEYS_PER_PAGE, keysOnly: true };
  let count = 0;
  let after: string | undefined;
  do {
    const page = await service.scan(bucket, after === undefined ? range : { ...range, after });
    const view = getView();
    const hasTag = (key: string): boolean =>
      tag === undefined || view.get(bucket, key).at(-1)?.meta?.tags?.includes(tag) === true;
    count += page.rows.filter(
      ({ key }) => key.startsWith(prefix) && matchesPattern(key) && hasTag(key),
    ).length;
    ({ after } = page);
    await nextTurn();
  } while (after !== undefined);
  return count;
}
