import type { WriterId, PeerId } from '../../../src/model/base/ids.ts';
import { Random } from '../../../src/model/base/random.ts';
import { isTransientError, ShortWriteError } from '../../../src/storage/disk-errors.ts';
import { CorruptionError } from '../../../src/storage/log/corruption-error.ts';
import { Log, type LogLimits } from '../../../src/storage/log/log.ts';
import { type ReplayResult, Replay } from '../../../src/storage/log/replay.ts';
import { Violation } from '../violation.ts';
import { SalvageModel } from './salvage-model.ts';
import { corruptFile, NOTHING_LOST, UNKNOWN_EXTENT } from './corruption.ts';
import { StateHistory } from './history.ts';
import { formatStore } from './model-store.ts';
import { LogDriver } from './log-driver.ts';
import { FaultyFileSystem, SystemError } from './faulty-file-system.ts';
import { LogWorld } from './world.ts';

const STEPS = 400;
export const LIMITS: LogLimits = {
  segmentBytes: 1500,
  waitingBytes: 2500,
  slackBytes: 3000,
  maxSegments: 6,
};

/** A bug to inject into the log or its environment. */
export interface LogBug {
  readonly fileSystem?: typeof FaultyFileSystem;
  /** Alters the result of replay. */
  readonly change?: (found: ReplayResult) => ReplayResult;
  readonly keepsWriterId?: boolean;
  /** Makes the peer use the log before the first checkpoint is flushed. */
  readonly sendsEarly?: boolean;
}

/** The error that a failed log throws to its callers. */
class LogFailedError extends Error {}

/** Runs one store on a simulated disk, with faults at random moments. */
export class LogSimulation {
  readonly #world: LogWorld;
  readonly #bug: LogBug;
  #fs: FaultyFileSystem | undefined;
  #replay: Generator<undefined, ReplayResult, undefined> | undefined;
  #driver: LogDriver | undefined;
  #isReady = false;
  #readyLog: Log | undefined;
  #ended: { readonly isUnreliable: boolean } | undefined;
  /** Set when the disk contents are unreliable. The next process must then start with an empty store. */
  #mustRestartEmpty = false;
  #wasClosed = false;
  /** Whether replay must report the files as a copy. If `undefined`, either answer is acceptable. */
  #isCopy: boolean | undefined = false;

  constructor(seed: number, bug: LogBug = {}) {
    this.#world = new LogWorld(Random.fromNumber(seed));
    this.#bug = bug;
  }

  get tally(): ReadonlyMap<string, number> {
    return this.#world.tally;
  }

  /** @param reclaimEvery the number of steps between two calls of `reclaimSpace` */
  run(reclaimEvery = Infinity): void {
    for (let i = 0; i < STEPS; i++) {
      try {
        if ((i + 1) % reclaimEvery === 0) this.#readyLog?.reclaimSpace();
        if (!this.#ended) this.#step();
      } catch (error) {
        if (!(error instanceof LogFailedError || error instanceof SystemError)) throw error;
      }
      if (this.#ended) this.#restart(this.#ended);
    }
  }

  #step(): void {
    const world = this.#world;
    const isClosing = this.#driver?.isClosing ?? false;
    const crashChance = !this.#isReady || isClosing ? 0.06 : 0.015;
    if (!this.#fs) this.#start();
    else if (world.drawBoolean(crashChance * world.faultRate)) this.#crash();
    else if (this.#replay) this.#continueReplay(this.#replay);
    else if (isClosing) this.#fs.step();
    else this.#useLog(this.#fs);
  }

  #useLog(fs: FaultyFileSystem): void {
    const actsEarly = this.#bug.sendsEarly === true && !this.#mustRestartEmpty;
    const mayAct = this.#isReady || actsEarly;
    if (mayAct && this.#world.drawBoolean(0.5)) this.#driver?.act();
    else fs.step();
    // Skip the check while the peer is restarting with an empty store, because the history still describes
    // the old store.
    if (!this.#ended && !this.#mustRestartEmpty) this.#driver?.check();
  }

  #start(): void {
    const { disk, random, faultRate } = this.#world;
    this.#injectOfflineFault();
    const FileSystem = this.#bug.fileSystem ?? FaultyFileSystem;
    const failureRate = 0.002 * faultRate;
    this.#fs = new FileSystem(disk, random, failureRate);
    this.#replay = new Replay(this.#fs).run({ startsOver: this.#mustRestartEmpty });
  }

  /** Injects a fault while the store is closed. */
  #injectOfflineFault(): void {
    const world = this.#world;
    const { disk, random } = world;
    const what = random.pick([undefined, undefined, 'copy', 'restore', 'corrupt', 'power'] as const);
    if (what === 'power') world.losePower();
    if (what === 'copy') {
      const files = new Map([...disk.names].map(([name, { copy }]) => [name, copy]));
      world.saveBackup(files, world.corruption);
    }
    if (this.#mustRestartEmpty) return;
    if (what === 'restore') this.#restore();
    if (what !== 'corrupt' || world.corruption) return;
    world.corruption = corruptFile(disk, random, world.history);
    if (!world.corruption) return;
    world.salvage?.markCorrupted();
    this.#wasClosed = false;
    world.count('corrupted');
  }

  #restore(): void {
    const world = this.#world;
    if (!world.backup) return;
    const { files, history, corruption, salvage } = world.backup;
    const keepsInodes = world.drawBoolean(0.5);
    world.disk.restore(files, { keepsInodes });
    world.history = new StateHistory(history);
    world.corruption = corruption;
    world.salvage = salvage;
    this.#wasClosed = false;
    this.#isCopy = keepsInodes ? undefined : true;
    world.count('restored');
  }

  #continueReplay(replay: Generator<undefined, ReplayResult, undefined>): void {
    try {
      const { done, value } = replay.next();
      if (done === true) this.#begin(value);
    } catch (error) {
      if (error instanceof CorruptionError) {
        if (!this.#world.corruption) throw new Violation('alarm', error.message);
        this.#world.count('corruption detected');
        this.#restart({ isUnreliable: true });
        return;
      }
      if (!(error instanceof SystemError)) throw error;
      this.#restart();
    }
  }

  #begin(replayed: ReplayResult): void {
    this.#replay = undefined;
    const world = this.#world;
    const fs = this.#fs as FaultyFileSystem;
    const found = this.#bug.change?.(replayed) ?? replayed;
    if (!this.#mustRestartEmpty) this.#compare(found);
    const keepsByBug = this.#bug.keepsWriterId === true && found.ids !== undefined;
    const keepsWriterId = found.isUntouched || keepsByBug;
    const writerId = (keepsWriterId ? found.ids?.writerId : world.random.id()) as WriterId;
    const ids = { peer: world.random.id() as PeerId, writerId };
    const last = this.#mustRestartEmpty ? 0 : world.history.last;
    // Opening the log may create a new segment, so the previous clean close no longer applies.
    this.#wasClosed = false;
    this.#isCopy = undefined;
    const events = { failed: (error: unknown, isUnreliable: boolean) => this.#failed(error, isUnreliable) };
    const log = new Log(fs, found, ids, events, () => this.#ready(log, last), LIMITS);
    this.#driver = new LogDriver(world, fs, log, writerId, (end, isClean) => this.#closed(end, isClean));
  }

  #failed(error: unknown, isUnreliable: boolean): LogFailedError {
    this.#ended ??= { isUnreliable: isUnreliable && !isTransientError(error) };
    if (error instanceof SystemError || error instanceof ShortWriteError) {
      if (error.code === 'EEXIST') throw new Violation('name', error.message);
    } else if (!(error instanceof CorruptionError)) {
      throw error;
    } else if (!this.#world.corruption) {
      throw new Violation('alarm', error.message);
    }
    return new LogFailedError();
  }

  /** Checks the result of replay against the history. */
  #compare({ index, state, isUntouched, isCopy, quarantined, ids }: ReplayResult): void {
    const { history, corruption, salvage } = this.#world;
    history.resume(formatStore(index, state), history.written);
    if (this.#wasClosed && !isUntouched) {
      throw new Violation('writer-id', 'the writer id changed after a clean close');
    }
    const isMisreported = this.#isCopy !== undefined && this.#isCopy !== isCopy;
    if (ids && !corruption && isMisreported) {
      throw new Violation(
        'copy',
        isCopy ? 'the original is reported as a copy' : 'a copy is reported as the original',
      );
    }
    if (!salvage) return;
    const isRecovered = salvage.recoveredAt !== undefined && salvage.recoveredAt <= history.last;
    if (!isRecovered) salvage.recoveredAt = undefined;
    if (quarantined.length > 0) return;
    if (!isRecovered) {
      throw new Violation('quarantine', 'quarantined segments were dropped before their data was restored');
    }
    this.#world.salvage = undefined;
  }

  /**
   * Called once the new segment has been flushed. From then on, the peer may send writes.
   * @param last index of the replayed state
   */
  #ready(log: Log, last: number): void {
    const world = this.#world;
    if (this.#mustRestartEmpty) {
      const { states, flushed, lostStates } = world.history;
      let corruption = world.corruption ?? NOTHING_LOST;
      if (world.salvage) corruption = UNKNOWN_EXTENT;
      // Nothing is left to salvage if the old store had no segments to quarantine.
      world.salvage =
        log.quarantined.length > 0
          ? new SalvageModel(states.slice(flushed), lostStates, corruption)
          : undefined;
      world.history = new StateHistory();
      world.history.present.inheritMetadata(log.state);
      world.corruption = undefined;
      world.backup = undefined;
      this.#mustRestartEmpty = false;
      world.count('empty restarts');
    }
    this.#isReady = true;
    this.#readyLog = log;
    this.#isCopy = false;
    world.confirm(last);
    // The states that were lost in earlier restarts can no longer reappear, because the new checkpoint
    // records where the log ended.
    world.history.lostStates = [];
  }

  #crash(): void {
    this.#restart();
    this.#world.count('crashes');
    if (this.#world.drawBoolean(0.5)) this.#world.losePower();
  }

  /** Ends the current process. The next step starts a new one. */
  #restart({ isUnreliable = false } = {}): void {
    this.#fs?.end();
    if (isUnreliable) {
      this.#mustRestartEmpty = true;
      this.#world.corruption ??= NOTHING_LOST;
    }
    this.#fs = undefined;
    this.#replay = undefined;
    this.#driver = undefined;
    this.#ended = undefined;
    this.#isReady = false;
    this.#readyLog = undefined;
  }

  #closed(last: number, isClean: boolean): void {
    this.#restart();
    this.#wasClosed = isClean && !this.#world.corruption;
    this.#world.confirm(last);
    this.#world.count('closed');
  }
}
