import type { BucketName, WriterId } from '../../../src/model/base/ids.ts';
import type { Cell } from '../../../src/model/cell.ts';
import { highest } from '../../../src/model/base/intervals.ts';
import type { Log } from '../../../src/storage/log/log.ts';
import { Violation } from '../violation.ts';
import { checkCell, checkDots, checkOrder } from './checks.ts';
import type { SalvagedCell } from './salvage-model.ts';
import { OnlineBackup, UNKNOWN_EXTENT } from './corruption.ts';
import { formatCell, formatStore } from './model-store.ts';
import type { FaultyFileSystem } from './faulty-file-system.ts';
import { BatchBuilder } from './batch-builder.ts';
import type { LogWorld } from './world.ts';

/**
 * Called when the log has closed, with the index of the final state and whether the close marker was written.
 */
type Closed = (last: number, isClean: boolean) => void;

/** Performs random operations on an open log, as a peer would. */
export class LogDriver {
  isClosing = false;
  readonly #world: LogWorld;
  readonly #fs: FaultyFileSystem;
  readonly #log: Log;
  readonly #closed: Closed;
  #writerId: WriterId;
  readonly #firstSeq: ReadonlyMap<BucketName, number>;
  #reading: Generator<undefined, SalvagedCell[], undefined> | undefined;
  #held: { readonly real: Cell; readonly model: Cell } | undefined;
  #copy: OnlineBackup | undefined;
  /** The full compaction that is in progress, if any. */
  #compaction: Generator<undefined, void> | undefined;

  constructor(world: LogWorld, fs: FaultyFileSystem, log: Log, writerId: WriterId, closed: Closed) {
    this.#closed = closed;
    this.#world = world;
    this.#fs = fs;
    this.#log = log;
    this.#writerId = writerId;
    const next = (name: BucketName): number => highest(log.state.bucket(name).vector.get(writerId)) + 1;
    this.#firstSeq = new Map(world.writers.buckets.map((name) => [name, next(name)]));
  }

  act(): void {
    const random = this.#world.random;
    const writers = this.#world.writers;
    const writerId = this.#writerId;
    const first = this.#firstSeq;
    const acts: readonly (readonly [weight: number, act: () => unknown])[] = [
      [30, () => this.#turn((turn) => writers.write(turn, writerId, first))],
      [15, () => this.#turn((turn) => writers.writeRemote(turn))],
      [10, () => this.#turn((turn) => writers.deliverLate(turn))],
      [6, () => this.#turn((turn) => writers.drop(turn))],
      [6, () => this.#turn((turn) => writers.changeMetadata(turn))],
      [3, () => this.#turn((turn) => writers.uncover(turn))],
      [2, () => this.#turn((turn) => writers.reuseDot(turn))],
      [1, () => this.#turn((turn) => (this.#writerId = writers.changeWriterId(turn, writerId, first)))],
      [3, () => this.#turn((turn) => this.#changeCopy(turn))],
      [12, () => this.#wait('flushed')],
      [6, () => this.#wait('written')],
      [6, () => this.#salvage()],
      [1, () => (this.#compaction ??= this.#log.compactAll())],
      [2, () => (this.#copy ??= new OnlineBackup(this.#world.disk, random, this.#world.history.written))],
      [3 * this.#world.faultRate, () => this.#close()],
    ];
    if (this.#copy && this.#world.drawBoolean(0.3)) this.#copyMore(this.#copy);
    const compactionStep = this.#compaction?.next();
    if (compactionStep?.done) this.#compaction = undefined;
    if (this.#reading && this.#world.drawBoolean(0.7)) {
      this.#salvage();
      return;
    }
    const totalWeight = acts.reduce((sum, [weight]) => sum + weight, 0);
    let chosen = random.float() * totalWeight;
    for (const [weight, act] of acts) {
      chosen -= weight;
      if (chosen < 0) {
        act();
        return;
      }
    }
  }

  #turn(change: (turn: BatchBuilder) => unknown): void {
    const turn = new BatchBuilder(this.#world.history.present.clone(), this.#log.index);
    change(turn);
    const keepsFrames = this.#world.drawBoolean(0.5);
    this.#log.commit(turn.batch({ keepsFrames }));
    this.#world.history.states.push(turn.model);
    this.#world.count('turns');
  }

  /** Completes, drops or deletes a bucket. Later writes use the same bucket name again. */
  #changeCopy(turn: BatchBuilder): void {
    const { random, writers } = this.#world;
    const states = ['complete', 'dropped', 'deleted'] as const;
    let state: (typeof states)[number] = 'complete';
    if (this.#log.quarantined.length === 0) state = random.pick(states) ?? state;
    turn.putCopy(random.pick(writers.buckets) as BucketName, state, random.integer(1, 3));
    if (state === 'complete') return;
    this.#writerId = random.id() as WriterId;
    turn.setWriterId(this.#writerId);
    this.#world.count('wiped');
  }

  #wait(state: 'written' | 'flushed'): void {
    const { last } = this.#world.history;
    this.#log.when(state, () => {
      if (state === 'flushed') this.#world.confirm(last);
      else this.#world.history.written = Math.max(this.#world.history.written, last);
      // A callback may start another operation immediately.
      if (!this.isClosing && this.#world.drawBoolean(0.1)) this.act();
    });
  }

  #close(): void {
    this.isClosing = true;
    const { last } = this.#world.history;
    this.#log.close((error) => this.#closed(last, error === undefined || error === null));
  }

  #copyMore(copy: OnlineBackup): void {
    const progress = copy.step();
    if (progress === 'copied') return;
    this.#copy = undefined;
    if (progress === 'failed') return;
    // The files of an online backup may be inconsistent, so replay may report corruption.
    const history = this.#world.saveBackup(copy.files, UNKNOWN_EXTENT);
    history.flushed = copy.minState;
    history.written = copy.minState;
  }

  #salvage(): void {
    const salvage = this.#world.salvage;
    if (!salvage || salvage.recoveredAt !== undefined) return;
    const reading = this.#reading ?? salvage.read(this.#fs, this.#log.quarantined);
    // If the next step throws, a later call starts again.
    this.#reading = undefined;
    const { done, value } = reading.next();
    if (done !== true) {
      this.#reading = reading;
      return;
    }
    this.#turn((turn) => {
      for (const { bucket, cell } of value) this.#world.writers.applySalvaged(turn, bucket, cell);
    });
    this.#log.releaseQuarantine();
    this.#world.history.states.push(this.#world.history.present.clone());
    salvage.recoveredAt = this.#world.history.last;
    this.#world.count('salvaged');
  }

  check(): void {
    // The entries returned by the previous read must still be valid, even if their segment has since been
    // removed.
    if (this.#held && formatCell(this.#held.real) !== formatCell(this.#held.model)) {
      throw new Violation('memory', 'a cell changed after it was read');
    }
    const model = this.#world.history.present;
    const bucket = this.#world.random.pick(this.#world.writers.buckets) as BucketName;
    const key = this.#world.writers.drawKey(bucket);
    checkCell(this.#log.index, model, bucket, key);
    this.#held = { real: this.#log.index.get(bucket, key), model: model.get(bucket, key) };
    if (this.#world.drawBoolean(0.1)) checkDots(this.#log.index, model, bucket, this.#world.random);
    if (this.#world.drawBoolean(0.1)) checkOrder(this.#log.index, model, bucket, this.#world.random);
    if (this.#world.drawBoolean(0.02) && formatStore(this.#log.index, this.#log.state) !== model.text) {
      throw new Violation('memory', 'the store differs from the committed state');
    }
  }
}
