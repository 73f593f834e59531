import { assert, RumeurError } from '../model/base/errors.ts';
import type { StoreBatch, StoredState, StoreView } from '../replica/state/store-interface.ts';
import { toDiskError } from './disk-errors.ts';
import type { Log } from './log/log.ts';
import type { FileSystem } from './log/file-system.ts';
import { Salvage } from './log/salvage.ts';
import type { ObsoleteFiles } from './obsolete-files.ts';
import { runCooperatively } from './run-cooperatively.ts';
import type { Provenance, Store, StoreSizes } from './store-types.ts';

/**
 * The delay before flushing commits that no caller is waiting for. If this peer crashes in the meantime, it
 * relies on other peers for those writes.
 */
export const BACKGROUND_FLUSH_MS = 200;
/** How often the store checks that its files still exist, and reclaims their space. */
const FILE_CHECK_INTERVAL_MS = 1_000;
/** A full compaction pauses while more than this many bytes are queued. */
const MAX_UNWRITTEN_BYTES = 4 * 2 ** 20;

export interface LogStoreOptions {
  readonly provenance: Provenance;
  readonly initial: StoredState;
  /** The data directory, or `undefined` for a store in memory. */
  readonly directory: string | undefined;
  /** Absent for a store in memory. The simulator runs this class in a browser, so it imports no file functions. */
  readonly obsoleteFiles?: ObsoleteFiles | undefined;
}

/** Implements `Store` on top of a `Log`. Adds promises and the background timers. */
export class LogStore implements Store {
  readonly provenance: Provenance;
  readonly initial: StoredState;
  readonly #log: Log;
  readonly #fs: FileSystem;
  readonly #directory: string | undefined;
  readonly #obsoleteFiles: ObsoleteFiles | undefined;
  readonly #release: (isClean: boolean) => Promise<void>;
  readonly #listeners: ((error: RumeurError) => void)[] = [];
  readonly #pendingRejects = new Set<(error: RumeurError) => void>();
  #flushTimer: NodeJS.Timeout | undefined;
  #fileCheckTimer: NodeJS.Timeout | undefined;
  #failure: RumeurError | undefined;
  #closing: Promise<void> | undefined;
  /** Whether `eraseObsolete` has waited for a file since the last file check. */
  #isDeletionAwaited = false;

  /** @param release closes the files and unlocks the directory */
  constructor(
    log: Log,
    fs: FileSystem,
    { provenance, initial, directory, obsoleteFiles }: LogStoreOptions,
    release: (isClean: boolean) => Promise<void>,
  ) {
    this.#log = log;
    this.#fs = fs;
    this.provenance = provenance;
    this.initial = initial;
    this.#directory = directory;
    this.#obsoleteFiles = obsoleteFiles;
    this.#release = release;
    this.#scheduleFileCheck();
  }

  get view(): StoreView {
    return this.#log.index;
  }

  commit(batch: StoreBatch): number {
    assert(this.#closing === undefined, 'cannot commit to a closed store');
    if (this.#failure !== undefined) throw this.#failure;
    const bytes = this.#log.commit(batch);
    this.#flushTimer ??= setTimeout(() => {
      this.#flushTimer = undefined;
      this.#log.when('flushed', () => undefined);
    }, BACKGROUND_FLUSH_MS).unref();
    return bytes;
  }

  get backlog(): number {
    return this.#log.waitingBytes;
  }

  get indexBytes(): number {
    return this.#log.index.heapBytes;
  }

  get reclaimableBytes(): number {
    return this.#log.reclaimableBytes;
  }

  get busySince(): number | undefined {
    return this.#fs.busySince;
  }

  get flushMs(): number | undefined {
    return this.#fs.flushTimes?.medianMs;
  }

  committed(): Promise<void> {
    return this.#when('written');
  }

  flushed(): Promise<void> {
    return this.#when('flushed');
  }

  #when(state: 'written' | 'flushed'): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    return new Promise((resolve, reject) => {
      this.#pendingRejects.add(reject);
      this.#log.when(state, () => {
        this.#pendingRejects.delete(reject);
        resolve();
      });
    });
  }

  /** Called when the log has failed. Rejects all pending waits. */
  fail(error: RumeurError): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.#clearTimers();
    for (const reject of this.#pendingRejects) reject(error);
    this.#pendingRejects.clear();
    for (const listener of this.#listeners.splice(0)) listener(error);
  }

  onFailure(listener: (error: RumeurError) => void): void {
    if (this.#failure === undefined) this.#listeners.push(listener);
    else listener(this.#failure);
  }

  sizes(): StoreSizes | undefined {
    if (this.#directory === undefined) return undefined;
    return computeSizes(this.#log.fileBytes, this.#log.index.liveBytes);
  }

  async salvage(): Promise<Salvage | undefined> {
    const { quarantined } = this.#log;
    if (quarantined.length === 0) return undefined;
    const salvage = new Salvage(this.#fs);
    await runCooperatively(salvage.read(quarantined));
    this.#log.failOnCorruption(salvage.corruptionHandler);
    return salvage;
  }

  forgetSalvage(): void {
    // Do nothing while the store is closing, because no write may follow the final flush. The quarantined
    // segments remain, so recovery runs again at the next start.
    if (this.#closing !== undefined) return;
    this.#log.releaseQuarantine();
  }

  async compact(): Promise<void> {
    const waitForDisk = (): Promise<void> | undefined =>
      this.backlog > MAX_UNWRITTEN_BYTES ? this.committed() : undefined;
    await runCooperatively(this.#compactAll(), waitForDisk);
    if (this.#closing === undefined) await this.flushed();
  }

  *#compactAll(): Generator<undefined, void> {
    const work = this.#log.compactAll();
    while (this.#closing === undefined && this.#failure === undefined) {
      const step = work.next();
      if (step.done === true) return;
      yield;
    }
  }

  async checkSpaceToCompact(): Promise<void> {
    await this.#obsoleteFiles?.checkFreeSpace(Math.ceil(this.#log.compactionBytes));
  }

  async eraseObsolete(): Promise<{ damagedFiles: number }> {
    const last = this.#log.activeSegment;
    await this.compact();
    this.#throwIfEnded();
    const damagedFiles = await this.#obsoleteFiles?.erase(last, (segments) => {
      this.#throwIfEnded();
      this.#isDeletionAwaited = true;
      return segments.some((segment) => this.#log.index.isPinned(segment));
    });
    return { damagedFiles: damagedFiles ?? 0 };
  }

  #throwIfEnded(): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#closing === undefined) return;
    throw new RumeurError('CLOSED', 'the peer has stopped before the compaction was complete', {
      hint: 'no data is lost; compact it again',
    });
  }

  /**
   * Schedules the next check that the log's files still exist. Only one check runs at a time, so that a hung
   * disk cannot tie up the whole thread pool.
   */
  #scheduleFileCheck(): void {
    const check = async (): Promise<void> => {
      const isRunning = await this.#log.checkFilesExist();
      if (!isRunning) return;
      this.#scheduleFileCheck();
      this.#log.reclaimSpace({ isAwaited: this.#isDeletionAwaited });
      this.#isDeletionAwaited = false;
    };
    this.#fileCheckTimer = setTimeout(() => void check(), FILE_CHECK_INTERVAL_MS).unref();
  }

  #clearTimers(): void {
    clearTimeout(this.#flushTimer);
    clearTimeout(this.#fileCheckTimer);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#clearTimers();
    try {
      if (this.#failure !== undefined) return;
      await new Promise<void>((resolve, reject) => {
        this.#pendingRejects.add(reject);
        this.#log.close((error) => {
          if (error === undefined || error === null) resolve();
          else reject(toDiskError(error, this.#directory ?? 'memory'));
        });
      });
    } finally {
      this.#log.index.clear();
      await this.#release(this.#failure === undefined);
    }
  }
}

export const computeSizes = (fileBytes: number, estimatedLiveBytes: number): StoreSizes => {
  const liveBytes = Math.min(fileBytes, Math.round(estimatedLiveBytes));
  return { fileBytes, liveBytes, freeBytes: fileBytes - liveBytes };
};
