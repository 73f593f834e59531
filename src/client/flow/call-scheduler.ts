/**
 * Decides when the calls of an embedded peer, or of the client of one peer, start. A call first waits for the
 * earlier calls of its keys, and then for room in the window. The cluster client uses the same two steps, but
 * repeats the second for each attempt.
 */
import type { MaybePromise } from '../../contract/maybe-promise.js';
import type { OperationName } from '../../contract/operations/operation-map.js';
import { getBucketOption, listCallKeys } from './call-keys.js';
import { CallOrder, type KeyAccess } from './call-order.js';
import type { CallWindow, QueuedCall } from './call-window.js';

interface ScheduledCall extends QueuedCall {
  readonly args: readonly unknown[];
  readonly isWrite: boolean;
}

/** These calls take several steps, so no peer keeps them in order with later calls. */
const MULTI_STEP_ACCESS: Partial<Record<OperationName, KeyAccess>> = { clear: 'clear', txn: 'exclusive' };
/** These calls name no keys, but must not overtake a write that waits for an earlier call of its key. */
const RANGE_CALLS: readonly OperationName[] = ['invalidate', 'keys', 'entries'];

export class CallScheduler {
  readonly #order = new CallOrder();
  readonly #window: CallWindow;
  readonly #isOrderedByPeer: (bucket: string) => boolean;

  /**
   * @param isOrderedByPeer whether the peer runs the reads and writes of a bucket in the order of their arrival.
   *   In any other bucket, it does so only for consecutive writes.
   */
  constructor(window: CallWindow, isOrderedByPeer: (bucket: string) => boolean) {
    this.#window = window;
    this.#isOrderedByPeer = isOrderedByPeer;
  }

  get hasWaitingCalls(): boolean {
    return this.#window.hasWaitingCalls;
  }

  /** Whether a call with these options would keep its order even if it started now, without this scheduler. */
  mayBypass(options: unknown): boolean {
    if (this.#order.size > 0 || this.hasWaitingCalls) return false;
    return this.#isOrderedByPeer(getBucketOption(options));
  }

  /** If the call need not wait, `start` runs at once, and its result or exception is passed on unchanged. */
  run<T>(call: ScheduledCall, start: () => MaybePromise<T>): MaybePromise<T> {
    const keys = this.#listOrderedKeys(call);
    if (!keys) return this.#window.run(call, start);
    const access = MULTI_STEP_ACCESS[call.name] ?? (call.isWrite ? 'write' : 'read');
    const ticket = this.#order.enter(keys, access);
    const enterWindow = (): MaybePromise<T> => this.#window.run(call, start);
    const enqueue = (resume: () => void): void => {
      ticket.onFree = resume;
    };
    const leave = (): void => this.#order.leave(ticket);
    let result: MaybePromise<T> | undefined;
    try {
      result = ticket.isFree ? enterWindow() : this.#window.wait(call, enqueue, enterWindow);
      return result;
    } finally {
      if (result instanceof Promise) result.then(leave, leave);
      else leave();
    }
  }

  /** Returns `undefined` if the peer keeps the call in order. */
  #listOrderedKeys({ name, args, options }: ScheduledCall): string[] | undefined {
    const bucket = getBucketOption(options);
    if (this.hasWaitingCalls && RANGE_CALLS.includes(name)) return this.#order.listWaitingKeys(`${bucket} `);
    const needsOrder = name in MULTI_STEP_ACCESS || !this.#isOrderedByPeer(bucket);
    if (!needsOrder && this.#order.size === 0) return undefined;
    const keys = listCallKeys(name, args[0], options);
    return needsOrder || keys.some((key) => this.#order.has(key)) ? keys : undefined;
  }
}
