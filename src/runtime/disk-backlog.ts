import type { StoreBatch } from '../replica/state/store-interface.ts';
import type { Store } from '../storage/store-types.ts';

/** The replica loop pauses while more than this many bytes are waiting to be written. */
const MAX_UNWRITTEN_BYTES = 8 * 2 ** 20;
/** A write or flush that takes longer than this is reported as slow. */
const SLOW_MS = 5_000;

export interface DiskBacklogEvents {
  /** The backlog has drained, so the loop can resume. */
  drained(): void;
  /** One disk operation has taken more than 5 seconds. Not emitted again until after `caughtUp`. */
  slow(ms: number): void;
  /** Emitted after `slow`, once everything that was committed before the slowdown is on disk. */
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

  get isSlow(): boolean {
    return this.#isSlow;
  }

  get isFull(): boolean {
    return this.#store.backlog > MAX_UNWRITTEN_BYTES;
  }

  /**
   * Returns whether the backlog is full. If it is, a `drained` event is guaranteed to follow, even if the
   * backlog was filled by the store's internal writes instead of by `commit`.
   */
  mustWait(): boolean {
    if (!this.isFull) return false;
    this.#awaitDrain();
    return true;
  }

  /**
   * @returns the stored size of the batch, in bytes
   * @throws the store's error, in which case none of the batch was committed
   */
  commit(batch: StoreBatch): number {
    const bytes = this.#store.commit(batch);
    this.#timer ??= this.#scheduleCheck(SLOW_MS);
    if (this.isFull) this.#awaitDrain();
    return bytes;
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
    // When a suspended process resumes, timers fire before completed I/O is handled. Let that I/O run first,
    // so that the suspension is not mistaken for a slow disk.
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

  /**
   * Calls `then` when `done` resolves. Rejections are ignored, because the store reports its failures through
   * `onFailure`.
   */
  #when(done: Promise<void>, then: () => void): void {
    done.then(
      () => {
        if (!this.#ended) then();
      },
      () => undefined,
    );
  }

  /** Stops emitting events. */
  end(): void {
    this.#ended = true;
    clearTimeout(this.#timer);
  }
}
