import type { Config } from '../config/config.js';
import type { Note } from '../replica/core/step.js';
import { openMemory, openStore, writeGitignore } from '../storage/open-store.js';
import { MemoryFileSystem } from '../storage/log/memory-file-system.js';
import type { ReadableStore } from '../storage/store.js';
import { damageNote, missingNote } from './disk-log-events.js';
import { processHeap } from './heap.js';
import { createLoadCheck, settleHeap } from './memory-monitor.js';
import { newId } from './new-id.js';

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
const RENEW_MS = 3_600_000;

/** Opens the store that the config names. */
export class ConfiguredStore implements StoreOpener {
  readonly #config: Config;
  readonly #onNote: (note: Note) => void;
  #renewedAt = -Infinity;
  /** Outlives the lives of a peer that keeps its data in memory. */
  readonly #memory = new MemoryFileSystem();
  /** The last life has left the disk in a state that nobody knows. */
  #isUnreliable = false;

  constructor(config: Config, onNote: (note: Note) => void) {
    this.#config = config;
    this.#onNote = onNote;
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
      hasRunningCopy: hasRunningCopy && this.#renews(),
      isUnreliable: this.#isUnreliable,
      onCorruption: (error) => this.#onNote(damageNote(dataDir, error)),
      onUnreliable: () => (this.#isUnreliable = true),
      onBegun: () => (this.#isUnreliable = false),
      checkMemory: createLoadCheck(processHeap, limits.heapPercent),
    });
    await settleHeap(processHeap, limits.heapPercent);
    if (!store.stored && formerBytes > 0) this.#onNote(missingNote(dataDir));
    await writeGitignore(dataDir);
    return store;
  }

  /** Whoever wants to make us a new peer again and again, as nothing proves what he says, has to wait. */
  #renews(): boolean {
    const isDue = performance.now() - this.#renewedAt >= RENEW_MS;
    if (isDue) this.#renewedAt = performance.now();
    return isDue;
  }
}
