import type { StoreBatch, StoredState, StoreView } from '../src/replica/state/store-interface.ts';
import { isTransientError } from '../src/storage/disk-errors.ts';
import { BACKGROUND_FLUSH_MS } from '../src/storage/log-store.ts';
import { CorruptionError } from '../src/storage/log/corruption-error.ts';
import { Log, type LogLimits } from '../src/storage/log/log.ts';
import { type ReplayResult, Replay } from '../src/storage/log/replay.ts';
import { Salvage } from '../src/storage/log/salvage.ts';
import { chooseIds, renewVoterIds } from '../src/storage/choose-ids.ts';
import { loadStoredState } from '../src/storage/load-stored-state.ts';
import type { SimDisk } from './disk/sim-disk.ts';
import { type DiskScheduler, SimFileSystem } from './disk/sim-file-system.ts';

/** The store of a simulated peer. */
export interface SimStore {
  readonly view: StoreView;
  readonly initial: StoredState;
  commit(batch: StoreBatch): void;
  /** Calls `done` when everything committed so far is flushed. Never calls it if the process ends first. */
  whenFlushed(done: () => void): void;
  /** Flushes and closes the store cleanly. */
  close(): void;
  /** Called when the process ends. */
  end(): void;
  /**
   * Returns the data that can be recovered from the corrupt log segments that the store has set aside.
   * Returns `undefined` if there are no such segments.
   */
  salvage(): Salvage | undefined;
  /** Releases the corrupt segments. Call this after their data has been restored. */
  forgetSalvage(): void;
}

/** Small limits, so that a simulation fills and compacts several segments. */
const SMALL_LOG_LIMITS: LogLimits = {
  segmentBytes: 16_384,
  waitingBytes: 8192,
  slackBytes: 32_768,
  maxSegments: 8,
};

export interface SimLogOptions {
  readonly newId: () => string;
  readonly limits?: LogLimits | undefined;
  /**
   * An injected bug: if true, the peer keeps its writer id after an unclean stop instead of getting a new
   * one.
   */
  readonly keepsWriterId: boolean;
  /** Called when the store fails. The process must then end. */
  readonly onFailure: () => void;
}

/** The production log, running on a simulated disk in virtual time. */
export class SimLog implements SimStore {
  readonly initial: StoredState;
  readonly log: Log;
  readonly #fs: SimFileSystem;
  readonly #schedule: DiskScheduler;
  #isFlushDue = false;

  /** Opens the log by replaying the disk. Virtual time does not advance. */
  constructor(disk: SimDisk, schedule: DiskScheduler, options: SimLogOptions) {
    const { newId, keepsWriterId, onFailure, limits = SMALL_LOG_LIMITS } = options;
    this.#fs = new SimFileSystem(disk, schedule);
    this.#schedule = schedule;
    const found = replay(this.#fs, disk.isUnreliable);
    // An untouched store keeps its writer id. The injected bug and an unnoticed rollback have that effect too.
    const isUntouched = found.isUntouched || keepsWriterId || disk.isRolledBack;
    const ids = chooseIds({ ...found, isUntouched }, newId);
    const failed = (error: unknown, isUnreliable: boolean): Error => {
      if (isUnreliable && !isTransientError(error)) disk.isUnreliable = true;
      onFailure();
      return error as Error;
    };
    if (disk.isMoved) renewVoterIds(found, newId);
    disk.isMoved = false;
    disk.isRolledBack = false;
    const markReliable = (): void => {
      disk.isUnreliable = false;
    };
    this.log = new Log(this.#fs, found, ids, { failed }, markReliable, limits);
    this.#fs.settle();
    this.initial = runToCompletion(loadStoredState(found, ids));
  }

  get view(): StoreView {
    return this.log.index;
  }

  commit(batch: StoreBatch): void {
    this.log.commit(batch);
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.#schedule.after(BACKGROUND_FLUSH_MS, () => {
      this.#isFlushDue = false;
      this.whenFlushed(() => undefined);
    });
  }

  whenFlushed(done: () => void): void {
    this.log.when('flushed', done);
  }

  close(): void {
    this.whenFlushed(() => this.log.close(() => undefined));
    this.#fs.settle();
  }

  end(): void {
    this.#fs.end();
  }

  salvage(): Salvage | undefined {
    const { quarantined } = this.log;
    if (quarantined.length === 0) return undefined;
    const salvage = new Salvage(this.#fs);
    runToCompletion(salvage.read(quarantined));
    this.log.failOnCorruption(salvage.corruptionHandler);
    return salvage;
  }

  forgetSalvage(): void {
    this.log.releaseQuarantine();
  }
}

function replay(fs: SimFileSystem, isUnreliable: boolean): ReplayResult {
  try {
    return runToCompletion(new Replay(fs).run({ startsOver: isUnreliable }));
  } catch (error) {
    if (!(error instanceof CorruptionError)) throw error;
    return runToCompletion(new Replay(fs).run({ startsOver: true }));
  }
}

/** Runs a generator to its end without advancing virtual time. */
export function runToCompletion<T>(work: Generator<unknown, T>): T {
  for (;;) {
    const step = work.next();
    if (step.done === true) return step.value;
  }
}
