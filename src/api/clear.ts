import { setImmediate as nextTurn } from 'node:timers/promises';
import { RumeurError } from '../data/base/errors.js';
import type { KeyRange } from '../replica/key-range.js';
import type { DataService } from './service.js';

/** Keys that are deleted in one commit. */
const KEYS_A_COMMIT = 1000;

/**
 * Deletes all keys of a range, in as few commits as that takes; what is written to them meanwhile may stand.
 * @param signal ends it after a commit. @returns how many. @throws `ARGUMENT_INVALID` without any bound, as a variable may be empty; what `write` does; some may be deleted by then
 */
export async function clearRange(
  service: DataService,
  bucket: string,
  range: KeyRange,
  signal?: AbortSignal,
): Promise<number> {
  if (range.prefix === undefined && range.from === undefined && range.to === undefined) {
    throw new RumeurError('ARGUMENT_INVALID', 'clear needs a prefix, from or to', {
      hint: 'an empty prefix is all keys of the bucket',
    });
  }
  if (service.policyOf(bucket) === 'leader') await service.freshen(bucket);
  let count = 0;
  let after = range.after;
  do {
    const rest = after === undefined ? range : { ...range, after };
    const page = await service.scan(bucket, { ...rest, limit: KEYS_A_COMMIT, keysOnly: true });
    const ops = page.rows.map(({ key }) => ({ key, value: null }));
    const results = ops.length === 0 ? [] : await service.write(bucket, ops);
    count += results.filter(({ found }) => found).length;
    ({ after } = page);
    await nextTurn();
  } while (after !== undefined && signal?.aborted !== true);
  return count;
}
