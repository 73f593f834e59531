import { type RumeurError, toRumeurError } from '../model/base/errors.js';
import type { StoredState } from '../replica/state/batch.js';
import type { ReadableStore, Store } from '../storage/store.js';
import type { StoreOpener } from './open-store.js';

/** What a peer starts with: a store that can be written or, while its disk does not allow that, only read. */
export type FirstStore =
  | { readonly storage: Store }
  | { readonly store: ReadableStore; readonly stored: StoredState; readonly failure: RumeurError };

/**
 * Opens the store for a start. One that is there and can be read is good for that also where the disk is full or refuses
 * to be written.
 * @param listen is done before anything is written: a start that comes to nothing leaves nothing behind
 * @throws RumeurError `IN_USE`, `CONFIG_INVALID`, `DISK_FULL`, `DISK_FAILED`, and what `listen` throws
 */
export async function openFirst(opener: StoreOpener, listen: () => Promise<unknown>): Promise<FirstStore> {
  const store = await opener.open();
  try {
    await listen();
  } catch (error) {
    await store.close();
    throw error;
  }
  try {
    return { storage: await store.begin() };
  } catch (thrown) {
    const failure = toRumeurError(thrown);
    if (!store.stored) throw failure;
    const again = await opener.open();
    if (again.stored) return { store: again, stored: again.stored, failure };
    await again.close();
    throw failure;
  }
}
