/** Limits the calls in flight, so that a burst waits at its caller instead of overloading the peer. */
import { MAX_TIMER_MS } from '../../contract/limits.ts';
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import type { OperationName } from '../../contract/operations/operation-map.ts';
import { OPERATION_TABLE } from '../../contract/operations/operation-table.ts';
import { Fifo } from '../../model/base/collections.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { MAX_IN_FLIGHT, MAX_WAITING_BYTES, WAITING_CALL_BYTES } from '../client-limits.ts';
import { getBucketOption } from '../../contract/operations/call-keys.ts';

interface WindowSize {
  calls: number;
  bytes: number;
}

/** The calls of one bucket. Its size counts those in flight. */
interface BucketQueue extends WindowSize {
  readonly name: string;
  readonly waiting: Fifo<() => void>;
}

export interface QueuedCall {
  readonly name: OperationName;
  readonly options: unknown;
  /** From `measureArguments`. */
  readonly bytes: number;
  /** A `performance.now()` value, or `Infinity`. */
  readonly deadline: number;
  readonly signal: AbortSignal | undefined;
}

/** Returns `undefined` for a call that never waits. No bucket name starts with `@`. */
function findQueueName({ name, options }: QueuedCall): string | undefined {
  switch (OPERATION_TABLE[name].subject) {
    // A burst must delay neither the renewal of a lock nor an operator.
    case 'lock':
    case 'connection':
    case 'admin':
    case 'peer':
      return undefined;
    case 'message':
    case 'subscription':
      return '@topics';
    case 'transaction':
      return '@transactions';
    case 'key':
    case 'keyList':
    case 'prefix':
    case 'range':
    case 'feed':
      return getBucketOption(options);
  }
}

/** Each bucket has its own queue, so that a bucket without a leader or a holder cannot stop the others. */
export class CallWindow {
  readonly #size: WindowSize;
  readonly #maxWaitingBytes: number;
  /** The buckets that have calls in flight. */
  readonly #queues = new Map<string, BucketQueue>();
  readonly #total = { calls: 0, bytes: 0 };
  #waitingBytes = 0;

  /** @param size the limit for a lone bucket. All buckets together get about twice as much. */
  constructor(size: WindowSize, maxWaitingBytes = MAX_WAITING_BYTES) {
    this.#maxWaitingBytes = maxWaitingBytes;
    this.#size = size;
  }

  get hasRunningCalls(): boolean {
    return this.#total.calls > 0;
  }

  get hasWaitingCalls(): boolean {
    return this.#waitingBytes > 0;
  }

  /** Applies the dynamic threshold of `FairShare`. An idle bucket may always start a call. */
  #hasRoom({ name, calls, bytes }: BucketQueue): boolean {
    if (calls === 0) return true;
    // The larger window of an embedded peer would overflow the buffer of a subscriber in one step.
    if (name === '@topics' && bytes >= MAX_IN_FLIGHT.bytes) return false;
    return (
      calls + this.#total.calls < 2 * this.#size.calls && bytes + this.#total.bytes < 2 * this.#size.bytes
    );
  }

  /** Starts a call when there is room, after the earlier calls of its bucket. @throws the errors of `wait` */
  run<T>(call: QueuedCall, start: () => MaybePromise<T>): MaybePromise<T> {
    const name = findQueueName(call);
    if (name === undefined) return start();
    const queue = this.#queues.get(name) ?? { name, calls: 0, bytes: 0, waiting: new Fifo() };
    if (queue.waiting.length === 0 && this.#hasRoom(queue)) return this.#start(queue, call, start);
    return this.wait(
      call,
      (resume) => queue.waiting.push(resume),
      () => this.#start(queue, call, start),
    );
  }

  #count(queue: BucketQueue, calls: number, bytes: number): void {
    queue.calls += calls;
    queue.bytes += bytes;
    this.#total.calls += calls;
    this.#total.bytes += bytes;
  }

  #start<T>(queue: BucketQueue, { bytes }: QueuedCall, start: () => MaybePromise<T>): MaybePromise<T> {
    const result = start();
    if (!(result instanceof Promise)) return result;
    if (queue.calls === 0) this.#queues.set(queue.name, queue);
    this.#count(queue, 1, bytes);
    const onSettled = (): void => {
      this.#count(queue, -1, -bytes);
      while (queue.waiting.length > 0 && this.#hasRoom(queue)) queue.waiting.shift()?.();
      if (queue.calls === 0) this.#queues.delete(queue.name);
    };
    result.then(onSettled, onSettled);
    return result;
  }

  /** Counts a call as waiting, until the returned function is called. @throws `OVERLOADED` */
  reserveMemory(call: QueuedCall): () => void {
    // Asking for twice the size leaves room for small calls during a flood of large ones.
    if (this.#waitingBytes + 2 * call.bytes > this.#maxWaitingBytes && this.hasWaitingCalls) {
      throw createNotStartedError(call, 'OVERLOADED', 'too many calls are waiting');
    }
    const bytes = call.bytes + WAITING_CALL_BYTES;
    this.#waitingBytes += bytes;
    return () => {
      this.#waitingBytes -= bytes;
    };
  }

  /**
   * Holds a call back, within its deadline and the memory limit of all waiting calls.
   * @param enqueue receives the function that ends the wait. That function runs `start` synchronously, so no
   *   later call can overtake this one.
   * @throws `OVERLOADED` or `TIMEOUT`, after which the call never starts
   */
  wait<T>(call: QueuedCall, enqueue: (resume: () => void) => void, start: () => MaybePromise<T>): Promise<T> {
    const { deadline, signal } = call;
    return new Promise((resolve, reject) => {
      const releaseMemory = this.reserveMemory(call);
      let isWaiting = true;
      const stopWaiting = (): void => {
        isWaiting = false;
        clearTimeout(timer);
        releaseMemory();
      };
      const onTimeout = (): void => {
        stopWaiting();
        reject(createNotStartedError(call, 'TIMEOUT', 'earlier calls did not end in time'));
      };
      const startUnlessAborted = async (): Promise<T> => {
        signal?.throwIfAborted();
        return start();
      };
      const timer = setTimeout(onTimeout, getRemainingMs(deadline));
      enqueue(() => {
        // If the deadline has passed, the timer is about to fire.
        if (!isWaiting || getRemainingMs(deadline) === 0) return;
        stopWaiting();
        resolve(startUnlessAborted());
      });
    });
  }
}

const createNotStartedError = ({ name }: QueuedCall, code: 'OVERLOADED' | 'TIMEOUT', reason: string) =>
  new RumeurError(code, `${name} was not started, because ${reason}`, {
    hint: 'wait for some calls to settle before making more',
  });

/** The result is a valid delay for a timer. */
export function getRemainingMs(deadline: number): number {
  const remainingMs = Math.ceil(deadline - performance.now());
  return Math.min(MAX_TIMER_MS, Math.max(0, remainingMs));
}
