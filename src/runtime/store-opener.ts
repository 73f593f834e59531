import { getCopyRule } from '../config/copy-rule.ts';
import type { Config } from '../config/config.ts';
import { isSecure } from '../config/security-mode.ts';
import type { LogEvent } from '../replica/core/inputs-and-effects.ts';
import { makePrivate, writeGitignore } from '../storage/foreign-files.ts';
import { openMemory, openStore } from '../storage/open-store.ts';
import { MemoryFileSystem } from '../storage/log/memory-file-system.ts';
import type { ReadableStore, Store } from '../storage/store-types.ts';
import { buildCorruptionEvent } from './disk-failure-messages.ts';
import { processHeap } from './js-heap.ts';
import { createLoadCheck, settleHeap } from './memory-monitor.ts';
import { newId } from './new-id.ts';
import { type RumeurError, toRumeurError } from '../model/base/errors.ts';
import type { StoredState } from '../replica/state/store-interface.ts';

/** Opens a peer's store at start-up and after each disk failure. */
export interface StoreOpener {
  /**
   * Opens the store read-only, on a new handle.
   * @param hasRunningCopy whether another process is running from a copy of the store
   * @throws RumeurError `IN_USE`, `CONFIG_INVALID`, `DISK_FULL`, `DISK_FAILED`
   */
  open(hasRunningCopy?: boolean): Promise<ReadableStore>;
}

/** A peer switches to a new identity at most once in this interval. */
const MIN_NEW_IDENTITY_INTERVAL_MS = 3_600_000;

/** Opens the store that the config describes, on disk or in memory. */
export class ConfiguredStoreOpener implements StoreOpener {
  readonly #config: Config;
  readonly #onLog: (event: LogEvent) => void;
  #newIdentityAt = -Infinity;
  /** Holds the data of an in-memory store, so that the data survives a restart of the replica. */
  readonly #memory = new MemoryFileSystem();
  /** Whether the previous store instance left the disk in an unknown state. */
  #isUnreliable = false;

  constructor(config: Config, onLog: (event: LogEvent) => void) {
    this.#config = config;
    this.#onLog = onLog;
  }

  async open(hasRunningCopy = false): Promise<ReadableStore> {
    const { storage, dataDir, cluster, buckets, limits } = this.#config;
    if (storage === 'memory') {
      await settleHeap(processHeap, limits.heapPercent);
      return openMemory(newId, this.#memory);
    }
    const takesNewIdentity = hasRunningCopy && this.#claimNewIdentity();
    const store = await openStore({
      directory: dataDir,
      newId,
      manifest: { cluster: cluster.name, buckets, isSecure: isSecure(this.#config) },
      ...getCopyRule(this.#config),
      hasRunningCopy: takesNewIdentity,
      isUnreliable: this.#isUnreliable,
      onCorruption: (error) => this.#onLog(buildCorruptionEvent(dataDir, error)),
      onUnreliable: () => {
        this.#isUnreliable = true;
      },
      onBegun: () => {
        this.#isUnreliable = false;
      },
      checkMemory: createLoadCheck(processHeap, limits.heapPercent),
    });
    await settleHeap(processHeap, limits.heapPercent);
    await writeGitignore(dataDir);
    await makePrivate(dataDir);
    return store;
  }

  /**
   * Returns whether the peer may switch to a new identity now. Switches are rate-limited, because each one
   * adds a member, and a fault that repeats must not fill the member table.
   */
  #claimNewIdentity(): boolean {
    const isDue = performance.now() - this.#newIdentityAt >= MIN_NEW_IDENTITY_INTERVAL_MS;
    if (isDue) this.#newIdentityAt = performance.now();
    return isDue;
  }
}

/** The store that a peer starts with. It is read-only if the disk does not accept writes. */
export type InitialStore =
  | { readonly storage: Store }
  | { readonly store: ReadableStore; readonly stored: StoredState; readonly failure: RumeurError };

/**
 * Opens the store at start-up. If the disk is full or rejects writes, an existing store opens read-only.
 * @param listen runs before anything is written, so that a failed start leaves no files behind
 * @param opened the store, if the caller has already opened it
 * @throws RumeurError `IN_USE`, `CONFIG_INVALID`, `DISK_FULL`, `DISK_FAILED`, and the errors of `listen`
 */
export async function openInitialStore(
  opener: StoreOpener,
  listen: () => Promise<unknown>,
  opened?: ReadableStore,
): Promise<InitialStore> {
  const store = opened ?? (await opener.open());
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
    // The failed `begin` has closed the store. Open it again to serve reads.
    const reopened = await opener.open();
    if (reopened.stored) return { store: reopened, stored: reopened.stored, failure };
    await reopened.close();
    throw failure;
  }
}
