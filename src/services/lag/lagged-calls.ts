import type { MaybePromise } from '../../contract/maybe-promise.js';
import { incrementCount } from '../../model/base/collections.js';
import { toRumeurError } from '../../model/base/errors.js';

/** Waits count ticks instead of time, so that a further pause of this process does not use them up. */
export const TICK_MS = 100;

/** The `round` of a call that only keeps its place in the order. */
export const NO_CATCH_UP = 0;

export interface LaggedCall {
  /** `undefined` if the call does not name its keys. */
  readonly keys: readonly string[] | undefined;
  readonly isWrite: boolean;
  /** The catch-up that must end before the call starts. */
  readonly round: number;
  readonly maxWaitMs: number;
}

interface QueuedCall extends LaggedCall {
  /** On the clock of `LaggedCalls.#waitedMs`. */
  readonly deadline: number;
  readonly start: () => void;
}

/** The reads of one connection that wait for a catch-up, and the later calls that must not overtake them. */
export class LaggedCalls {
  /** Oldest first. */
  readonly #calls = new Set<QueuedCall>();
  readonly #keyCounts = new Map<string, number>();
  #rangeWrites = 0;
  #waitedMs = 0;

  get size(): number {
    return this.#calls.size;
  }

  /** Whether a call with these keys must wait for a held one. */
  blocks(keys: LaggedCall['keys']): boolean {
    if (!keys || this.#rangeWrites > 0) return true;
    return keys.some((key) => this.#keyCounts.has(key));
  }

  hold<T>(call: LaggedCall, action: () => MaybePromise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const start = (): void => {
        try {
          resolve(action());
        } catch (error) {
          reject(toRumeurError(error));
        }
      };
      this.#calls.add({ ...call, deadline: this.#waitedMs + call.maxWaitMs, start });
      this.#count(call, 1);
    });
  }

  /** Starts the calls that need no later catch-up than `round`. */
  release(round: number): void {
    for (const call of this.#calls) {
      if (call.round > round) return;
      this.#start(call);
    }
  }

  /** Starts the calls whose wait has run out, and all calls before them. */
  tick(): void {
    this.#waitedMs += TICK_MS;
    const calls = [...this.#calls];
    const lastOverdue = calls.findLastIndex(({ deadline }) => deadline <= this.#waitedMs);
    for (const call of calls.slice(0, lastOverdue + 1)) this.#start(call);
  }

  #start(call: QueuedCall): void {
    this.#calls.delete(call);
    this.#count(call, -1);
    call.start();
  }

  #count({ keys, isWrite }: LaggedCall, change: 1 | -1): void {
    if (!keys && isWrite) this.#rangeWrites += change;
    for (const key of keys ?? []) {
      incrementCount(this.#keyCounts, key, change);
      if (this.#keyCounts.get(key) === 0) this.#keyCounts.delete(key);
    }
  }
}
