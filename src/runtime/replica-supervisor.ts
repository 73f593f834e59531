import { access, constants } from 'node:fs/promises';
import { type RumeurError, toRumeurError } from '../model/base/errors.ts';
import { toOutageError } from '../model/outage-error.ts';
import type { ReadableStore, Store, StoreSizes } from '../storage/store-types.ts';
import {
  buildFailureEvent,
  type SalvageResult,
  buildSalvagedEvent,
  buildReleaseFailedEvent,
  buildResumedEvent,
  buildStoreMissingEvent,
} from './disk-failure-messages.ts';
import type { Config } from '../config/config.ts';
import type { InitialStore, StoreOpener } from './store-opener.ts';
import { type StoreHandle, type Incarnation, createReadOnlyIncarnation } from './incarnation.ts';
import { type RecoveryAction, type RecoveryOutcome, DiskRecovery, type DiskSpace } from './disk-recovery.ts';
import { RunningReplica, type RunningReplicaOptions } from './running-replica.ts';
import { waitAtMost } from '../plumbing/async/abort.ts';
import { ConditionVariable } from '../plumbing/async/condition-variable.ts';
import { readDiskSpace } from '../storage/optional-file-features.ts';

export interface ReplicaSupervisorOptions extends Omit<RunningReplicaOptions, 'onFailure' | 'onSalvaged'> {
  readonly opener: StoreOpener;
  /**
   * Called when the store or the replica fails, and at each failed attempt to resume writes. The store is
   * then unreadable until it is reopened. Unflushed writes must be treated as lost, even if watchers have
   * already seen them. Any of those writes that reached other peers will be fetched again.
   */
  readonly onLoss: (error: RumeurError) => void;
}

/** The state of the store's disk. */
export interface DiskState {
  /** Why the store is not writable; `undefined` if it is. */
  readonly error: RumeurError | undefined;
  /** When the error began, in milliseconds since 1970. */
  readonly since: number;
  /** The last known sizes of the store; `undefined` for an in-memory store. */
  readonly sizes: StoreSizes | undefined;
  /**
   * The result of the last recovery from a corrupt store. It is `undefined` if no such recovery has run since
   * start-up, or if the recovery is still running.
   */
  readonly salvaged: SalvageResult | undefined;
  /** When the running peer last found that its files were deleted, in milliseconds since 1970. */
  readonly lostAt: number | undefined;
}

/**
 * Keeps a peer running through disk failures and internal errors. After a failure, the supervisor stops the
 * replica, reopens the store read-only, and starts a new replica once the store is writable. `DiskRecovery`
 * chooses each step, and the supervisor performs it.
 */
export class ReplicaSupervisor {
  readonly #options: ReplicaSupervisorOptions;
  readonly #recovery = new DiskRecovery();
  /** The current store and replica. Only the supervisor assigns this field. */
  incarnation: Incarnation;
  #running: RunningReplica | undefined;
  /** The store while it is read-only. */
  #store: ReadableStore | undefined;
  #sizes: StoreSizes | undefined;
  /**
   * The size of the store's files when it was closed. Used on reopening to detect that the files are missing.
   */
  #formerBytes = 0;
  /** What has last stopped the store or the replica. */
  #cause: RumeurError | undefined;
  #salvaged: SalvageResult | undefined;
  #lostAt: number | undefined;
  #recovering: Promise<void> = Promise.resolve();
  #stopping: Promise<void> = Promise.resolve();
  #closed = false;
  readonly #closing = new ConditionVariable();

  constructor(first: InitialStore, options: ReplicaSupervisorOptions) {
    this.#options = options;
    if ('storage' in first) {
      this.#sizes = first.storage.sizes();
      this.#running = this.#begin(first.storage, { closeReason: undefined });
      this.incarnation = this.#running;
      return;
    }
    const { store, stored, failure } = first;
    this.#sizes = store.sizes();
    this.#store = store;
    this.#cause = failure;
    this.incarnation = createReadOnlyIncarnation(options, stored, store.view, failure);
    options.onLog(buildFailureEvent(failure));
    this.#recovering = this.#run(this.#recovery.readOnly(failure, options.wallClock()));
  }

  get disk(): DiskState {
    const stall = this.#running?.loop.stalled ?? NO_ERROR;
    // A failure that is being recovered from takes precedence over a stall.
    const { error, since } = this.#recovery.error ? this.#recovery : stall;
    if (!this.incarnation.handle.closeReason) {
      const openStore = this.#running ?? this.#store;
      this.#sizes = openStore?.sizes() ?? this.#sizes;
    }
    return { error, since, sizes: this.#sizes, salvaged: this.#salvaged, lostAt: this.#lostAt };
  }

  /**
   * Processes all queued events, then sends a goodbye message on every link. Stops any recovery in progress.
   */
  async leave(): Promise<void> {
    this.#closed = true;
    this.#closing.notify();
    await this.#recovering;
    await this.#running?.leave();
  }

  /** Closes the existing links, and stops accepting and dialling new links. */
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
    this.#markUnreadable(error);
    this.#options.onLog(buildFailureEvent(error));
    const action = this.#recovery.failed(error, performance.now(), this.#options.wallClock());
    this.#recovering = this.#run(action);
  }

  /** Replaces the failed incarnation with a placeholder until the store is reopened. */
  #markUnreadable(cause: RumeurError): void {
    const { replica, view, handle } = this.incarnation;
    const failure = toOutageError(cause);
    this.#cause = cause;
    handle.closeReason = failure;
    this.incarnation = { replica, view, handle, loop: undefined, failure };
    this.#options.onLoss(failure);
  }

  async #run(first: RecoveryAction): Promise<void> {
    let action: RecoveryAction | undefined = first;
    while (action && !this.#closed) {
      const outcome = await this.#perform(action);
      action = this.#recovery.next(outcome, performance.now());
    }
  }

  /** Never rejects. A failure is returned as an outcome. */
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
          await waitAtMost(this.#closing.wait(), action.ms);
          return { kind: 'waited' };
      }
    } catch (thrown) {
      const error = toRumeurError(thrown);
      // Skip logging if the error is a repeat. Also skip `IN_USE`, which only means that this peer's old
      // handle has not closed yet.
      if (error.code !== 'IN_USE' && error.message !== this.#recovery.error?.message) {
        this.#options.onLog(buildFailureEvent(error));
      }
      // Reads stop waiting for a store whose disk refuses to open it.
      const { handle } = this.incarnation;
      if (handle.closeReason) handle.closeReason = toOutageError(error);
      return { kind: 'failed', error };
    }
  }

  async #releaseStore(): Promise<void> {
    const former = this.#running ?? this.#store;
    const hadFiles = this.#running !== undefined || this.#store?.stored !== undefined;
    if (hadFiles) this.#formerBytes = this.#sizes?.fileBytes ?? 0;
    if (this.#running) {
      this.#stopping = Promise.all([this.#stopping, this.#running.stop()]).then(() => undefined);
    }
    this.#running = undefined;
    this.#store = undefined;
    try {
      await former?.close();
    } catch (thrown) {
      const error = toRumeurError(thrown);
      // A failed store rethrows its original error, which is already logged.
      if (error !== this.#recovery.error) this.#options.onLog(buildReleaseFailedEvent(error));
    }
  }

  async #open(): Promise<void> {
    const hasRunningCopy = this.#cause?.code === 'IN_USE';
    const store = await this.#options.opener.open(hasRunningCopy);
    if (!store.stored && this.#formerBytes > 0) this.#reportLoss();
    this.#formerBytes = 0;
    this.#store = store;
    const { failure } = this.incarnation;
    const { stored, view } = store;
    // An empty store has nothing to read, so the placeholder stays until writes resume.
    if (!failure || !stored) return;
    this.incarnation = createReadOnlyIncarnation(this.#options, stored, view, failure);
  }

  #reportLoss(): void {
    const { config, onLog, wallClock } = this.#options;
    this.#lostAt = wallClock();
    onLog(buildStoreMissingEvent(config.dataDir));
  }

  async #resumeWrites(): Promise<void> {
    const { handle } = this.incarnation;
    const cause = this.#cause;
    if (!this.#store || !cause) return;
    const store = this.#store;
    this.#store = undefined;
    const storage = await store.begin((error) => this.#markUnreadable(error));
    // If the reopened store was empty, `handle` still belongs to the failed store, so create a new handle.
    const openHandle = handle.closeReason ? { closeReason: undefined } : handle;
    this.#running = this.#begin(storage, openHandle);
    this.incarnation = this.#running;
    this.#options.onLog(buildResumedEvent(cause, this.#options.wallClock() - this.#recovery.since));
  }
}

const NO_ERROR = { error: undefined, since: 0 };

/**
 * Returns the free space on the data directory's file system. Returns `undefined` for an in-memory store, or
 * if the free space cannot be determined.
 */
export async function measureDiskSpace({ storage, dataDir }: Config): Promise<DiskSpace | undefined> {
  if (storage === 'memory') return undefined;
  try {
    const space = await readDiskSpace(dataDir);
    if (!space) return undefined;
    const isWritable = await access(dataDir, constants.W_OK).then(
      () => true,
      () => false,
    );
    return { ...space, isWritable };
  } catch {
    // The caller treats an unknown amount of free space as sufficient.
    return undefined;
  }
}
