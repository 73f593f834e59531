/** Counts the keys of buckets at their holders. */
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import { getBucket, pickOptions } from '../../contract/shared-options.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { Caller } from '../define-operation.ts';
import type { ResolvedBucket } from './bucket-names.ts';
import { definePeerOperation } from './peer-operation.ts';
import type { BucketListing } from '../../contract/operations/operation-map.ts';
import type { BucketInfo } from '../../contract/schemas/status.ts';

/** A listing of buckets must not wait long for a holder, because a peer that is cut off needs it too. */
const MAX_HOLDER_WAIT_MS = 500;

export const COUNT_KEYS = definePeerOperation({
  name: 'countKeys',
  options: pickOptions('bucket', 'timeoutMs'),
  access: 'read',
  uses: ['kv'],
  handler: ({ services }, _args, options) => ({ value: services.kv.describe(getBucket(options)) }),
});

/** Returns only the policy if a shard is out of reach, because a partial sum would look like missing data. */
export function countKeys(
  caller: Caller<'kv' | 'placement'>,
  { policy, storedNames, definition }: ResolvedBucket,
): MaybePromise<BucketListing> {
  const { placement, kv } = caller.services;
  const [first = ''] = storedNames;
  if (!definition && placement.isPlain(first)) return kv.describe(first);
  const counts = storedNames.map(async (bucket) => {
    const { value } = await caller.router.run(COUNT_KEYS, caller, [], {
      bucket,
      timeoutMs: MAX_HOLDER_WAIT_MS,
    });
    return value;
  });
  return sumCounts(policy.name, counts);
}

async function sumCounts(
  policy: BucketInfo['policy'],
  counts: Promise<BucketInfo>[],
): Promise<BucketListing> {
  try {
    const shards = await Promise.all(counts);
    const keys = shards.reduce((sum, shard) => sum + shard.keys, 0);
    const conflicts = shards.reduce((sum, shard) => sum + (shard.conflicts ?? 0), 0);
    return conflicts > 0 ? { policy, keys, conflicts } : { policy, keys };
  } catch (thrown) {
    if (thrown instanceof RumeurError) return { policy };
    throw thrown;
  }
}
