import { toRumeurError } from '../model/base/errors.js';
import { closedError } from '../runtime/replica-loop.js';
import { type AbortOption, signalIn, unlessAborted } from './abort.js';
import type { Soon } from '../contract/maybe-promise.js';

/** Lets the calls of a peer in until it is closed. */
export class Gate {
  readonly #endings = new Set<() => void>();
  #isOpen = true;

  /**
   * Errors come as rejections and as RumeurErrors, also those found before anything was awaited.
   * @param options of the call: with a signal it can be given up
   * @param read makes of what was promised what the caller gets
   */
  attempt<T>(options: AbortOption | null, act: () => Soon<T>): Promise<T>;
  attempt<T, R>(options: AbortOption | null, act: () => Promise<T>, read: (result: T) => R): Promise<R>;
  attempt<T>(options: AbortOption | null, act: () => Soon<T>, read?: (result: T) => T): Promise<T> {
    try {
      const signal = signalIn(options);
      return signal ? unlessAborted(signal, () => this.#perform(act, read)) : this.#perform(act, read);
    } catch (thrown) {
      return Promise.reject(toRumeurError(thrown));
    }
  }

  #perform<T>(act: () => Soon<T>, read?: (result: T) => T): Promise<T> {
    try {
      this.check();
      const result = act();
      return result instanceof Promise ? result.then(read, rethrow) : Promise.resolve(result);
    } catch (thrown) {
      return Promise.reject(toRumeurError(thrown));
    }
  }

  /** @throws `PEER_UNREACHABLE` once it is shut */
  check(): void {
    if (!this.#isOpen) throw closedError();
  }

  /** Calls `end` when it is shut, unless the returned function is called before. */
  whenShut(end: () => void): () => void {
    this.#endings.add(end);
    return () => this.#endings.delete(end);
  }

  shut(): void {
    this.#isOpen = false;
    for (const end of this.#endings) end();
  }
}

const rethrow = (thrown: unknown): never => {
  throw toRumeurError(thrown);
};
