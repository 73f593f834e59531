import { access, constants, statfs } from 'node:fs/promises';
import { type RumeurError, toRumeurError } from '../model/base/errors.js';
import type { ReadableStore, Store, StoreSizes } from '../storage/store.js';
import {
  buildFailureEvent,
  type SalvageResult,
  buildSalvagedEvent,
  buildReleaseFailedEvent,
  buildResumedEvent,
} from './disk-log-events.js';
import type { Config } from '../config/config.js';
import type { InitialStore, StoreOpener } from './store-opener.js';
import {
  type StoreHandle,
  type Incarnation,
  createReadOnlyIncarnation,
  createUnreadableIncarnation,
} from './incarnation.js';
import { type RecoveryAction, type RecoveryOutcome, DiskRecovery, type DiskSpace } from './disk-recovery.js';
import { RunningReplica, type RunningReplicaOptions } from './running-replica.js';

export interface SupervisorOptions extends Omit<RunningReplicaOptions, 'onFailure' | 'onSalvaged'> {
  readonly opener: StoreOpener;
  /**
   * A life has failed: what was not on the disk counts as lost, although watchers may have heard of it. It comes back from
   * other peers if it got to them.
   */
  readonly onLoss: (error: RumeurError) => void;
}

/** How the store is, and why nothing can be written. */
export interface DiskState {
  /** Why nothing can be written at present. */
  readonly error: RumeurError | undefined;
  /** Since when, in milliseconds since 1970. */
  readonly since: number;
  /** The last that is known; `undefined` where there is no disk. */
  readonly sizes: StoreSizes | undefined;
  /** What has come of the last damage of the store, since the start; `undefined` when there was none, or it is under way. */
  readonly salvaged: SalvageResult | undefined;
}

/**
 * Keeps a peer running through disk failures and internal errors. It ends the failed incarnation, reopens the
 * store for reading, and starts a new incarnation once the store is writable. It performs the actions that
 * `DiskRecovery` chooses.
 */
export class Supervisor {
  readonly #options: SupervisorOptions;
  readonly #recovery = new DiskRecovery();
  /** The current incarnation. Only the supervisor assigns it. */
  incarnation: Incarnation;
  #running: RunningReplica | undefined;
  /** The store while it can only be read. */
  #store: ReadableStore | undefined;
  #sizes: StoreSizes | undefined;
  /** What the files took of a store that has been given up, until another one has been opened. */
  #formerBytes = 0;
  #salvaged: SalvageResult | undefined;
  #recovering: Promise<void> = Promise.resolve();
  #stopping: Promise<void> = Promise.resolve();
  #closed = false;
  #wakeUp: () => void = () => undefined;

  constructor(first: InitialStore, options: SupervisorOptions) {
    this.#options = options;
    const handle: StoreHandle = { closeReason: undefined };
    this.#sizes = ('storage' in first ? first.storage : first.store).sizes();
    if ('storage' in first) {
      this.incarnation = this.#running = this.#begin(first.storage, handle);
      return;
    }
    const { store, stored, failure } = first;
    this.#store = store;
    this.incarnation = createReadOnlyIncarnation(options, stored, store.view, handle, failure);
    options.onLog(buildFailureEvent(failure));
    this.#recovering = this.#run(this.#recovery.readOnly(failure, options.wallClock()));
  }

  get disk(): DiskState {
    const { error, since } = this.#recovery.error
      ? this.#recovery
      : (this.#running?.loop.stalled ?? NO_ERROR);
    if (!this.incarnation.handle.closeReason)
      this.#sizes = (this.#running ?? this.#store)?.sizes() ?? this.#sizes;
    return { error, since, sizes: this.#sizes, salvaged: this.#salvaged };
  }

  /** Says goodbye on every link; what is queued is handled before. A store that failed is not opened any more. */
  async leave(): Promise<void> {
    this.#closed = true;
    this.#wakeUp();
    await this.#recovering;
    await this.#running?.leave();
  }

  /** Closes the links, and takes and dials no further ones. */
  async stop(): Promise<void> {
    await Promise.all([this.#stopping, this.#running?.stop()]);
  }

  /** Flushes and releases the store. @throws RumeurError `DISK_FULL`, `DISK_FAILED` */
  async close(): Promise<void> {
    await this.#running?.close();
    await this.#store?.close();
  }

  #begin(storage: Store, handle: StoreHandle): RunningReplica {
    return new RunningReplica(storage, handle, {
      ...this.#options,
      onFailure: (error) => this.#onFailure(error),
      onSalvaged: (salvaged) => {
        this.#salvaged = salvaged;
        this.#options.onLog(buildSalvagedEvent(salvaged));
      },
    });
  }

  #onFailure(error: RumeurError): void {
    this.incarnation.handle.closeReason = error;
    this.incarnation = createUnreadableIncarnation(this.incarnation, error);
    this.#options.onLog(buildFailureEvent(error));
    this.#options.onLoss(error);
    const action = this.#recovery.failed(error, performance.now(), this.#options.wallClock());
    this.#recovering = this.#run(action);
  }

  async #run(first: RecoveryAction): Promise<void> {
    let action: RecoveryAction | undefined = first;
    while (action && !this.#closed)
      action = this.#recovery.next(await this.#perform(action), performance.now());
  }

  /** Never rejects: what goes wrong is an outcome. */
  async #perform(action: RecoveryAction): Promise<RecoveryOutcome> {
    try {
      switch (action.kind) {
        case 'close':
          await this.#releaseStore();
          return { kind: 'closed' };
        case 'open':
          await this.#open();
          return { kind: 'opened' };
        case 'measure':
          return { kind: 'measured', space: await measureDiskSpace(this.#options.config) };
        case 'begin':
          await this.#resumeWrites();
          return { kind: 'begun' };
        case 'wait':
          await this.#wait(action.ms);
          return { kind: 'waited' };
      }
    } catch (thrown) {
      const error = toRumeurError(thrown);
      // The same again says nothing new, nor does a handle of our own that does not come to an end.
      if (error.code !== 'IN_USE' && error.message !== this.#recovery.error?.message)
        this.#options.onLog(buildFailureEvent(error));
      return { kind: 'failed', error };
    }
  }

  async #releaseStore(): Promise<void> {
    const former = this.#running ?? this.#store;
    if (this.#running ?? this.#store?.stored) this.#formerBytes = this.#sizes?.fileBytes ?? 0;
    if (this.#running)
      this.#stopping = Promise.all([this.#stopping, this.#running.stop()]).then(() => undefined);
    this.#running = this.#store = undefined;
    try {
      await former?.close();
    } catch (thrown) {
      const error = toRumeurError(thrown);
      // A store that has failed says so once more.
      if (error !== this.#recovery.error) this.#options.onLog(buildReleaseFailedEvent(error));
    }
  }

  async #open(): Promise<void> {
    const store = await this.#options.opener.open(
      this.#formerBytes,
      this.incarnation.failure?.code === 'IN_USE',
    );
    this.#formerBytes = 0;
    this.#store = store;
    const { failure } = this.incarnation;
    const { stored, view } = store;
    if (!failure || !stored) return;
    this.incarnation = createReadOnlyIncarnation(
      this.#options,
      stored,
      view,
      { closeReason: undefined },
      failure,
    );
  }

  async #resumeWrites(): Promise<void> {
    const { failure, handle } = this.incarnation;
    if (!this.#store || !failure) return;
    const store = this.#store;
    this.#store = undefined;
    let storage: Store;
    try {
      storage = await store.begin();
    } catch (thrown) {
      const error = toRumeurError(thrown);
      // Nor is it good for reading any more.
      handle.closeReason = error;
      this.incarnation = createUnreadableIncarnation(this.incarnation, error);
      throw error;
    }
    // Where there was nothing to be read before it began, the handle is that of the store that failed.
    this.incarnation = this.#running = this.#begin(
      storage,
      handle.closeReason ? { closeReason: undefined } : handle,
    );
    this.#options.onLog(buildResumedEvent(failure, this.#options.wallClock() - this.#recovery.since));
  }

  #wait(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms);
      this.#wakeUp = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }
}

const NO_ERROR = { error: undefined, since: 0 };

/** What is left on the file system with the data; `undefined` without a disk, or where nobody says. */
export async function measureDiskSpace({ storage, dataDir }: Config): Promise<DiskSpace | undefined> {
  if (storage === 'memory') return undefined;
  try {
    const { bavail, blocks, bsize } = await statfs(dataDir);
    const isWritable = await access(dataDir, constants.W_OK).then(
      () => true,
      () => false,
    );
    return { freeBytes: bavail * bsize, totalBytes: blocks * bsize, isWritable };
  } catch {
    // Whoever cannot be asked is tried.
    return undefined;
  }
}
