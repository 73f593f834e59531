import type { StoreBucket } from './store-bucket.ts';

type Closable = Pick<StoreBucket, 'beforeClose'>;

/** The writes of one tick share a disk flush and a peer message, so more ticks would cost more. */
const TICKS_PER_DELAY = 6;

/**
 * Passes each item to `onDue` within `maxDelayMs`, oldest first, at the lowest even rate that meets all
 * deadlines. A steady flow therefore waits for most of the delay, and a burst is spread over it. The timer
 * stops when the queue is empty, and does not keep the process alive. `onDue` must not throw.
 */
export class PacedQueue<T> {
  readonly #maxDelayMs: number;
  readonly #tickMs: number;
  readonly #onDue: (item: T) => void;
  readonly #waiting = new Map<string, { readonly item: T; readonly dueAt: number }>();
  readonly #bucket: Closable | undefined;
  #isScheduled = false;

  /** @param bucket when its database closes, all items are due at once */
  constructor(maxDelayMs: number, onDue: (item: T) => void, bucket?: Closable) {
    this.#bucket = bucket;
    this.#maxDelayMs = maxDelayMs;
    this.#tickMs = Math.max(1, Math.floor(maxDelayMs / TICKS_PER_DELAY));
    this.#onDue = onDue;
  }

  get size(): number {
    return this.#waiting.size;
  }

  get(key: string): T | undefined {
    return this.#waiting.get(key)?.item;
  }

  /** Does nothing if the key is already waiting. */
  add(key: string, item: T): void {
    if (this.#waiting.has(key)) return;
    this.#waiting.set(key, { item, dueAt: performance.now() + this.#maxDelayMs });
    this.#schedule();
  }

  delete(key: string): void {
    this.#waiting.delete(key);
  }

  clear(): void {
    this.#waiting.clear();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.size === 0) return;
    this.#isScheduled = true;
    // The database references the queue only while it has a timer, so an unused store can be collected.
    const removeFlush = this.#bucket?.beforeClose(() => this.#pass(this.size));
    const tick = (): void => {
      removeFlush?.();
      this.#pass(this.#countItemsForTick());
      this.#isScheduled = false;
      this.#schedule();
    };
    setTimeout(tick, this.#tickMs).unref();
  }

  #pass(count: number): void {
    let left = count;
    for (const [key, { item }] of this.#waiting) {
      if (left === 0) break;
      left--;
      this.#waiting.delete(key);
      this.#onDue(item);
    }
  }

  #countItemsForTick(): number {
    const now = performance.now();
    let position = 0;
    let itemsPerTick = 0;
    for (const { dueAt } of this.#waiting.values()) {
      position++;
      // The current tick counts too.
      const ticksLeft = Math.max(1, Math.ceil((dueAt - now) / this.#tickMs));
      itemsPerTick = Math.max(itemsPerTick, position / ticksLeft);
    }
    return Math.floor(itemsPerTick);
  }
}
