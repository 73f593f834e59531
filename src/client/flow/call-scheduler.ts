/**
 * Decides when the calls of an embedded peer start. A call first waits for the earlier calls of its keys, and then
 * for room in the window. The remote client uses the same two steps, but repeats the second for each attempt.
 */
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import { OPERATION_TABLE, type OperationTraits } from '../../contract/operations/operation-table.ts';
import {
  findPrefixAccess,
  getBucketOption,
  getKeyBucket,
  listCallKeys,
  listIncrementKeys,
  listReadOnlyKeys,
} from '../../contract/operations/call-keys.ts';
import { CallOrder, type KeyAccess } from '../../contract/operations/call-order.ts';
import type { CallWindow, QueuedCall } from './call-window.ts';

interface ScheduledCall extends QueuedCall {
  readonly args: readonly unknown[];
}

function getAccess({ subject, isWrite }: OperationTraits): KeyAccess {
  if (subject === 'transaction') return 'exclusive';
  return isWrite ? 'write' : 'read';
}

export class CallScheduler {
  readonly #order = new CallOrder();
  readonly #window: CallWindow;
  readonly #orderedBuckets: ReadonlySet<string>;
  readonly #hasLeader: (bucket: string) => boolean;

  /**
   * @param orderedBuckets the buckets whose reads and writes the peer runs in the order of their arrival.
   *   In any other bucket, it does so only for consecutive writes.
   */
  constructor(
    window: CallWindow,
    orderedBuckets: ReadonlySet<string>,
    hasLeader: (bucket: string) => boolean,
  ) {
    this.#hasLeader = hasLeader;
    this.#window = window;
    this.#orderedBuckets = orderedBuckets;
  }

  /** Whether a call with these options would keep its order even if it started now, without this scheduler. */
  mayBypass(options: unknown): boolean {
    if (this.#order.size > 0 || this.#window.hasWaitingCalls) return false;
    return this.#orderedBuckets.has(getBucketOption(options));
  }

  /** Whether `run` would start any call at once. */
  get isIdle(): boolean {
    return this.#order.size === 0 && !this.#window.hasRunningCalls && !this.#window.hasWaitingCalls;
  }

  /** If the call need not wait, `start` runs at once, and its result or exception is passed on unchanged. */
  run<T>(call: ScheduledCall, start: () => MaybePromise<T>): MaybePromise<T> {
    const keys = this.#listOrderedKeys(call);
    if (!keys) return this.#window.run(call, start);
    const traits = OPERATION_TABLE[call.name];
    const access = findPrefixAccess(traits) ?? getAccess(traits);
    const readOnlyKeys = listReadOnlyKeys(call.name, call.args[0], call.options, keys);
    const incremented = listIncrementKeys(call.name, call.args[0], call.options);
    const mayOverlap = incremented[0] !== undefined && !this.#hasLeader(getKeyBucket(incremented[0]));
    const ticket = this.#order.enter(keys, access, readOnlyKeys, mayOverlap ? incremented : undefined);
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
    const { subject, isWrite, changes } = OPERATION_TABLE[name];
    const isScan = subject === 'range' && !isWrite;
    // A scan names no keys, but must not overtake a write that waits for an earlier call of its key.
    if (isScan && this.#window.hasWaitingCalls) return this.#order.listWaitingKeys(`${bucket} `);
    // The peer can start a later call between two steps.
    const hasSteps = subject === 'prefix' || subject === 'transaction' || changes !== undefined;
    const needsOrder = hasSteps || !this.#orderedBuckets.has(bucket);
    if (!needsOrder && this.#order.size === 0) return undefined;
    const keys = listCallKeys(name, args[0], options);
    return needsOrder || keys.some((key) => this.#order.has(key)) ? keys : undefined;
  }
}
