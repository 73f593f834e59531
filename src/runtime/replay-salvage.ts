import type { ReplicaCore } from '../replica/core/replica-core.ts';
import type { SalvagedEntries } from '../storage/log/salvage.ts';
import type { Store } from '../storage/store-types.ts';
import type { SalvageResult } from './disk-failure-messages.ts';
import type { ReplicaLoop } from './replica-loop.ts';

/**
 * Submits to the replica the writes that were recovered from a corrupt store. The replica applies the writes
 * that no other peer has.
 * @param beforeDelete runs while the corrupt segments still exist
 * @returns `undefined` if there is nothing to recover
 * @throws if the new store or replica fails too. The recovery then continues after the next restart.
 */
export async function replaySalvage(
  store: Store,
  loop: ReplicaLoop,
  buckets?: ReplicaCore['buckets'],
  beforeDelete?: (result: SalvageResult, segments: readonly number[]) => Promise<void>,
): Promise<SalvageResult | undefined> {
  const salvage = await store.salvage();
  if (!salvage) return undefined;
  let restored = 0;
  for (const batch of salvage.listParts(buckets)) restored += await replayBatch(store, loop, batch);
  const result = { restored, unreadable: salvage.unreadable };
  await beforeDelete?.(result, salvage.segments);
  store.forgetSalvage();
  loop.enqueue({ kind: 'salvaged' });
  await store.flushed();
  return result;
}

/** Replays one batch, and retries if the disk stalls. Retrying is safe because a replay is idempotent. */
async function replayBatch(store: Store, loop: ReplicaLoop, batch: SalvagedEntries): Promise<number> {
  for (;;) {
    try {
      const { count } = await loop.request({ kind: 'salvage', bucket: batch.bucket, entries: batch.entries });
      return count;
    } catch (error) {
      if (loop.failure) throw error;
      await store.flushed();
    }
  }
}
