/** Counts the keys of buckets at their holders. */
import type { MaybePromise } from '../../contract/maybe-promise.js';
import { getBucket, pickOptions } from '../../contract/shared-options.js';
import { RumeurError } from '../../model/base/errors.js';
import type { Caller } from '../define-operation.js';
import type { ResolvedBucket } from './bucket-names.js';
import { definePeerOperation } from './peer-operation.js';
import type { BucketListing } from '../../contract/operations/operation-map.js';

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
  { policy, stored, definition }: ResolvedBucket,
): MaybePromise<BucketListing> {
  const { placement, kv } = caller.services;
  const [first = ''] = stored;
  if (!definition && placement.isPlain(first)) return kv.describe(first);
  const counts = stored.map(async (bucket) => {
    const { value } = await caller.router.run(COUNT_KEYS, caller, [], {
      bucket,
      timeoutMs: MAX_HOLDER_WAIT_MS,
    });
    return value;
  });
  return Promise.all(counts).then(
    (infos) => {
      const keys = infos.reduce((sum, info) => sum + info.keys, 0);
      const conflicts = infos.reduce((sum, info) => sum + (info.conflicts ?? 0), 0);
      return { policy: policy.name, keys, ...(conflicts > 0 && { conflicts }) };
    },
    (thrown: unknown) => {
      if (thrown instanceof RumeurError) return { policy: policy.name };
      throw thrown;
    },
  );
}
