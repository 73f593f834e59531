import { setImmediate as nextTurn } from 'node:timers/promises';

interface Batch<T> {
  /** The longest time limit of its callers, in milliseconds. */
  timeoutMs: number;
  readonly result: Promise<T>;
}

/**
 * Gives the callers of one turn of the event loop one request to the leader. The request starts after each of its
 * callers has arrived, so it covers every write that was acknowledged before any of them began.
 */
export class SharedBarrier<T> {
  readonly #request: (timeoutMs: number) => Promise<T>;
  #open: Batch<T> | undefined;

  constructor(request: (timeoutMs: number) => Promise<T>) {
    this.#request = request;
  }

  join(timeoutMs: number): Promise<T> {
    this.#open ??= { timeoutMs, result: this.#requestInNextTurn() };
    this.#open.timeoutMs = Math.max(this.#open.timeoutMs, timeoutMs);
    return this.#open.result;
  }

  async #requestInNextTurn(): Promise<T> {
    await nextTurn();
    const { timeoutMs } = this.#open as Batch<T>;
    this.#open = undefined;
    return this.#request(timeoutMs);
  }
}
