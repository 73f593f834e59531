/** Limits the calls in flight, so that a burst waits at its caller instead of overloading the peer. */
import { MAX_TIMER_MS } from '../../contract/limits.js';
import type { MaybePromise } from '../../contract/maybe-promise.js';
import type { OperationName } from '../../contract/operations/operation-map.js';
import { getRouting } from '../../contract/operations/operation-routing.js';
import { Fifo } from '../../model/base/collections.js';
import { RumeurError } from '../../model/base/errors.js';
import { MAX_INPUT_DEPTH, MAX_WAITING_BYTES, WAITING_CALL_BYTES } from '../client-limits.js';

/** A call starts while fewer calls and bytes than this are in flight. */
export interface WindowSize {
  readonly calls: number;
  readonly bytes: number;
}

export interface QueuedCall {
  readonly name: OperationName;
  /** From `measureArguments`. */
  readonly bytes: number;
  /** A `performance.now()` value, or `Infinity`. */
  readonly deadline: number;
  readonly signal: AbortSignal | undefined;
}

/** Adds up the lengths of the strings in the arguments of a call. */
export function measureArguments(input: unknown, depth = 0): number {
  if (typeof input === 'string') return input.length;
  if (typeof input !== 'object' || input === null || depth === MAX_INPUT_DEPTH) return 0;
  let bytes = 0;
  for (const item of Array.isArray(input) ? input : Object.values(input))
    bytes += measureArguments(item, depth + 1);
  return bytes;
}

export class CallWindow {
  readonly #size: WindowSize;
  readonly #waiting = new Fifo<() => void>();
  #calls = 0;
  #bytes = 0;
  #waitingBytes = 0;

  constructor(size: WindowSize) {
    this.#size = size;
  }

  /** Whether any call is in `wait`. */
  get hasWaitingCalls(): boolean {
    return this.#waitingBytes > 0;
  }

  get #hasRoom(): boolean {
    return this.#calls < this.#size.calls && this.#bytes < this.#size.bytes;
  }

  /** Starts a call when there is room, in the order of the calls. @throws the errors of `wait` */
  run<T>(call: QueuedCall, start: () => MaybePromise<T>): MaybePromise<T> {
    // A burst must not delay the renewal of a lock, and the waiters of a lock must not block its release.
    if (getRouting(call.name).subject === 'lock') return start();
    if (this.#hasRoom && this.#waiting.length === 0) return this.#start(call, start);
    return this.wait(
      call,
      (resume) => this.#waiting.push(resume),
      () => this.#start(call, start),
    );
  }

  #start<T>({ bytes }: QueuedCall, start: () => MaybePromise<T>): MaybePromise<T> {
    const result = start();
    if (!(result instanceof Promise)) return result;
    this.#calls++;
    this.#bytes += bytes;
    const onSettled = (): void => {
      this.#calls--;
      this.#bytes -= bytes;
      while (this.#waiting.length > 0 && this.#hasRoom) this.#waiting.shift()?.();
    };
    result.then(onSettled, onSettled);
    return result;
  }

  /**
   * Holds a call back, within its deadline and the memory limit of all waiting calls.
   * @param enqueue receives the function that ends the wait. That function runs `start` synchronously, so no
   *   later call can overtake this one.
   * @throws `OVERLOADED` or `TIMEOUT`, after which the call never starts
   */
  wait<T>(call: QueuedCall, enqueue: (resume: () => void) => void, start: () => MaybePromise<T>): Promise<T> {
    const { name, deadline, signal } = call;
    const bytes = call.bytes + WAITING_CALL_BYTES;
    const refuse = (code: 'OVERLOADED' | 'TIMEOUT', reason: string): RumeurError =>
      new RumeurError(code, `${name} was not started, because ${reason}`, {
        hint: 'wait for some calls to settle before making more',
      });
    return new Promise((resolve, reject) => {
      if (this.#waitingBytes > MAX_WAITING_BYTES) throw refuse('OVERLOADED', 'too many calls are waiting');
      let isWaiting = true;
      const stopWaiting = (): void => {
        isWaiting = false;
        clearTimeout(timer);
        this.#waitingBytes -= bytes;
      };
      const onTimeout = (): void => {
        stopWaiting();
        reject(refuse('TIMEOUT', 'earlier calls did not end in time'));
      };
      const startUnlessAborted = async (): Promise<T> => {
        signal?.throwIfAborted();
        return start();
      };
      const timer = setTimeout(onTimeout, Math.min(MAX_TIMER_MS, getRemainingMs(deadline)));
      this.#waitingBytes += bytes;
      enqueue(() => {
        if (!isWaiting) return;
        stopWaiting();
        resolve(startUnlessAborted());
      });
    });
  }
}

export const getRemainingMs = (deadline: number): number =>
  Math.max(0, Math.ceil(deadline - performance.now()));
