import type { StoreBatch } from '../replica/state/store-interface.js';
import type { Store } from '../storage/store.js';

/** What may be on its way to the store before nothing more is handled, in bytes. */
const MAX_UNWRITTEN_BYTES = 8 * 2 ** 20;
/** A write or flush that is not done after so long is told of, in milliseconds. */
const SLOW_MS = 5_000;

export interface DiskBacklogEvents {
  /** There is room for more. */
  drained(): void;
  /** The disk has been at one thing for longer than 5 seconds; told once, until `caughtUp`. */
  slow(ms: number): void;
  /** After that: all that was committed until then is on the disk. */
  caughtUp(): void;
}

/** Tracks the bytes that the store has not yet written, for back-pressure, and detects a stalled disk. */
export class DiskBacklog {
  readonly #store: Store;
  readonly #events: DiskBacklogEvents;
  #isWaiting = false;
  #isSlow = false;
  #timer: NodeJS.Timeout | undefined;
  #ended = false;

  constructor(store: Store, events: DiskBacklogEvents) {
    this.#store = store;
    this.#events = events;
  }

  get isFull(): boolean {
    return this.#store.backlog > MAX_UNWRITTEN_BYTES;
  }

  /** Whether it is full; if so `drained` follows, also where no commit has made it so: the store writes by itself too. */
  mustWait(): boolean {
    if (!this.isFull) return false;
    this.#awaitDrain();
    return true;
  }

  /** @throws what the store throws: then nothing of the batch was taken */
  commit(batch: StoreBatch): void {
    this.#store.commit(batch);
    this.#timer ??= this.#scheduleCheck(SLOW_MS);
    if (this.isFull) this.#awaitDrain();
  }

  #awaitDrain(): void {
    if (this.#isWaiting) return;
    this.#isWaiting = true;
    this.#when(this.#store.committed(), () => {
      this.#isWaiting = false;
      this.#events.drained();
    });
  }

  #scheduleCheck(ms: number): NodeJS.Timeout {
    // Of a process that was stopped for a while timers are due first, and then what was long done.
    const timer = setTimeout(() => setImmediate(() => this.#checkSlow()), ms);
    return timer.unref();
  }

  #checkSlow(): void {
    this.#timer = undefined;
    const { busySince } = this.#store;
    if (busySince === undefined || this.#isSlow || this.#ended) return;
    const ms = performance.now() - busySince;
    if (ms < SLOW_MS) {
      this.#timer = this.#scheduleCheck(Math.max(1, SLOW_MS - ms));
      return;
    }
    this.#isSlow = true;
    this.#when(this.#store.flushed(), () => {
      this.#isSlow = false;
      this.#events.caughtUp();
    });
    this.#events.slow(ms);
  }

  /** The store tells by itself when it has failed. */
  #when(done: Promise<void>, then: () => void): void {
    done.then(
      () => {
        if (!this.#ended) then();
      },
      () => undefined,
    );
  }

  /** Nothing is told any more. */
  end(): void {
    this.#ended = true;
    clearTimeout(this.#timer);
  }
}
