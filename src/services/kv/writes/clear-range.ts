import { setImmediate as nextTurn } from 'node:timers/promises';
import type { IndexRange } from '../../../model/base/key-range.ts';
import type { AbortOption, BulkDeleteOptions } from '../../../contract/types/options.ts';
import { checkSelectors } from './bulk-delete-checks.ts';
import type { WriteOp } from '../../../model/write-op.ts';
import type { WriteResult } from '../../../contract/types/rows.ts';
import { addDeletedKeys } from './clear-reports.ts';
import { writeInParts } from './write-in-parts.ts';
import type { KvService } from '../kv-service.ts';

/** The maximum number of keys deleted in one commit. */
const KEYS_PER_COMMIT = 1000;

/**
 * Deletes all keys of a range, in as few commits as possible. Keys that are written meanwhile may survive.
 *
 * @param options `signal` stops the operation after the current commit
 * @returns the number of deleted keys; in a dry run, the number of keys in the range
 * @throws `ARGUMENT_INVALID` for a missing or empty selector without `all`; the errors of `write`, in which
 *   case `details.deletedKeys` counts the keys that are already deleted
 */
export async function clearRange(
  kv: KvService,
  bucket: string,
  range: IndexRange,
  options: BulkDeleteOptions & AbortOption,
): Promise<number> {
  const { prefix, from, to } = range;
  const { dryRun = false, signal } = options;
  checkSelectors('clear', { prefix, from, to }, options);
  if (kv.policy(bucket).usesConsensus) await kv.readBarrier(bucket);
  let count = 0;
  const write = async (ops: readonly WriteOp[]): Promise<WriteResult[]> => {
    const results = await kv.write(bucket, ops);
    count += results.filter(({ found }) => found).length;
    return results;
  };
  const addRule = dryRun ? undefined : kv.prepareClearRule(bucket, range);
  let after = range.after;
  try {
    do {
      const rest = after === undefined ? range : { ...range, after };
      // Also delete expired values, to free their memory. They are not included in the count.
      const page = await kv.scan(bucket, {
        ...rest,
        limit: KEYS_PER_COMMIT,
        keysOnly: true,
        withExpired: !dryRun,
      });
      const ops = page.rows.map(({ key }) => ({ key, value: null }));
      after = page.after;
      const isLastPage = after === undefined;
      if (dryRun) count += ops.length;
      // Every holder applies the rule, so a call that is aborted earlier must not add it.
      else await deletePage(ops, write, isLastPage ? addRule : undefined);
      if (!isLastPage) await nextTurn();
    } while (after !== undefined && !signal?.aborted);
  } catch (thrown) {
    throw addDeletedKeys(thrown, dryRun ? 0 : count);
  }
  return count;
}

/** The deletes and the rule share a flush. It settles only when both have. */
async function deletePage(
  ops: readonly WriteOp[],
  write: (ops: readonly WriteOp[]) => Promise<WriteResult[]>,
  addRule: (() => Promise<void>) | undefined,
): Promise<void> {
  // Write even if `ops` is empty. Earlier deletes may have removed the keys but may not be on disk yet. An
  // empty write waits until those deletes are flushed.
  const writes: Promise<unknown>[] = [writeInParts(ops, write)];
  if (addRule) writes.push(addRule());
  await Promise.allSettled(writes);
  await Promise.all(writes);
}
