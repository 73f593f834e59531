/** Brings one holder of each shard up to date with all peers, as a backup does before its snapshot. */
import type { SyncCheck } from '../../contract/schemas/status.ts';
import { getBucket, pickOptions } from '../../contract/shared-options.ts';
import { toRumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { Caller } from '../define-operation.ts';
import { callHolder, definePeerOperation } from '../placement/peer-operation.ts';

/** Returns whether this copy has every write that any peer had when the call started. */
export const SYNC_COPY = definePeerOperation({
  name: 'syncCopy',
  options: pickOptions('bucket'),
  access: 'read',
  uses: ['consensus', 'engine', 'status'],
  handler: async ({ services }, _args, options) => {
    const { catchUp } = await import('../backup/catch-up.ts');
    const bucket = getBucket(options) as BucketName;
    try {
      const { served, unreachable, unconfirmed } = await catchUp(services, [bucket]);
      return { value: served.has(bucket) && unreachable.length === 0 && unconfirmed.length === 0 };
    } catch (thrown) {
      if (toRumeurError(thrown).code !== 'CATCHING_UP') throw thrown;
      return { value: false };
    }
  },
});

/** @param storedNames the stored names of one bucket */
export async function syncBucket(caller: Caller, storedNames: readonly BucketName[]): Promise<SyncCheck> {
  const calls = storedNames.map(async (bucket) => callHolder(SYNC_COPY, caller, [], { bucket }));
  const replies = await Promise.all(calls);
  return { inSync: replies.every(({ value }) => value) };
}
