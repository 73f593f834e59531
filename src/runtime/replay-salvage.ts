import type { Core } from '../replica/core/core.js';
import type { SalvagedEntries } from '../storage/log/salvage.js';
import type { Store } from '../storage/store.js';
import type { PutBack } from './disk-log-events.js';
import type { Loop } from './loop.js';

/**
 * After damage: hands to the replica what the former life of the store held, which puts back what nobody else has.
 * @returns `undefined` when there is none. @throws when this life ends too: the next one goes on with it
 */
export async function putBack(
  store: Store,
  loop: Loop,
  buckets?: Core['buckets'],
): Promise<PutBack | undefined> {
  const salvage = await store.salvage();
  if (!salvage) return undefined;
  let restored = 0;
  for (const part of salvage.found(buckets)) restored += await restore(store, loop, part);
  store.forgetSalvage();
  loop.enqueue({ kind: 'restored' });
  await store.flushed();
  return { restored, unreadable: salvage.unreadable };
}

/** Again where the disk was only slow: what is back already is not put back twice. */
async function restore(store: Store, loop: Loop, part: SalvagedEntries): Promise<number> {
  for (;;)
    try {
      return (await loop.ask({ kind: 'restore', bucket: part.bucket, entries: part.entries })).count;
    } catch (error) {
      if (loop.failure) throw error;
      await store.flushed();
    }
}
