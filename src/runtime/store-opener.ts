import type { Config } from '../config/config.js';
import type { LogEvent } from '../replica/core/inputs-and-effects.js';
import { openMemory, openStore, writeGitignore } from '../storage/open-store.js';
import { MemoryFileSystem } from '../storage/log/memory-file-system.js';
import type { ReadableStore, Store } from '../storage/store.js';
import { buildCorruptionEvent, buildStoreMissingEvent } from './disk-log-events.js';
import { processHeap } from './js-heap.js';
import { createLoadCheck, settleHeap } from './memory-monitor.js';
import { newId } from './new-id.js';
import { type RumeurError, toRumeurError } from '../model/base/errors.js';
import type { StoredState } from '../replica/state/store-interface.js';

/** Opens the store of a peer, at its start and whenever its disk has failed. */
export interface StoreOpener {
  /**
   * Opens it for reading, so far, on a new handle.
   * @param formerBytes what its files took when it was open before
   * @param hasRunningCopy whether another process was found to run from a copy of it
   * @throws RumeurError `IN_USE`, `CONFIG_INVALID`, `DISK_FULL`, `DISK_FAILED`
   */
  open(formerBytes?: number, hasRunningCopy?: boolean): Promise<ReadableStore>;
}

/** A peer becomes a new one no more than once in this time, milliseconds. */
const MIN_NEW_IDENTITY_INTERVAL_MS = 3_600_000;

/** Opens the store that the config describes, on disk or in memory. */
export class ConfiguredStoreOpener implements StoreOpener {
  readonly #config: Config;
  readonly #onLog: (note: LogEvent) => void;
  #newIdentityAt = -Infinity;
  /** Outlives the lives of a peer that keeps its data in memory. */
  readonly #memory = new MemoryFileSystem();
  /** The last life has left the disk in a state that nobody knows. */
  #isUnreliable = false;

  constructor(config: Config, onLog: (note: LogEvent) => void) {
    this.#config = config;
    this.#onLog = onLog;
  }

  async open(formerBytes = 0, hasRunningCopy = false): Promise<ReadableStore> {
    const { storage, dataDir, cluster, buckets, limits } = this.#config;
    if (storage === 'memory') {
      await settleHeap(processHeap, limits.heapPercent);
      return openMemory(newId, this.#memory);
    }
    const store = await openStore({
      directory: dataDir,
      newId,
      manifest: { cluster: cluster.name, buckets },
      hasRunningCopy: hasRunningCopy && this.#claimNewIdentity(),
      isUnreliable: this.#isUnreliable,
      onCorruption: (error) => this.#onLog(buildCorruptionEvent(dataDir, error)),
      onUnreliable: () => (this.#isUnreliable = true),
      onBegun: () => (this.#isUnreliable = false),
      checkMemory: createLoadCheck(processHeap, limits.heapPercent),
    });
    await settleHeap(processHeap, limits.heapPercent);
    if (!store.stored && formerBytes > 0) this.#onLog(buildStoreMissingEvent(dataDir));
    await writeGitignore(dataDir);
    return store;
  }

  /** Whoever wants to make us a new peer again and again, as nothing proves what he says, has to wait. */
  #claimNewIdentity(): boolean {
    const isDue = performance.now() - this.#newIdentityAt >= MIN_NEW_IDENTITY_INTERVAL_MS;
    if (isDue) this.#newIdentityAt = performance.now();
    return isDue;
  }
}

/** What a peer starts with: a store that can be written or, while its disk does not allow that, only read. */
export type InitialStore =
  | { readonly storage: Store }
  | { readonly store: ReadableStore; readonly stored: StoredState; readonly failure: RumeurError };

/**
 * Opens the store for a start. One that is there and can be read is good for that also where the disk is full or refuses
 * to be written.
 * @param listen is done before anything is written: a start that comes to nothing leaves nothing behind
 * @throws RumeurError `IN_USE`, `CONFIG_INVALID`, `DISK_FULL`, `DISK_FAILED`, and what `listen` throws
 */
export async function openInitialStore(
  opener: StoreOpener,
  listen: () => Promise<unknown>,
): Promise<InitialStore> {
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
