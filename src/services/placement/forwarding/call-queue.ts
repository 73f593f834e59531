import type { Reply } from '../../../contract/operation.ts';
import { RumeurError, toRumeurError } from '../../../model/base/errors.ts';
import type { Channel, RoutedCall } from '../../define-operation.ts';

/** That is enough to dial a holder. */
const DEFAULT_HOLDER_WAIT_MS = 3_000;
const RETRY_MS = 20;
/** A call fails only after this many attempts, so that a pause of this process does not use up its time. */
const MIN_ATTEMPTS = 25;

/** A channel to a holder, or this peer's own copy. */
export type ForwardTarget = Channel | 'local';

export interface TargetSource {
  /** Returns `undefined` while no copy is reachable. @throws if the calls can never succeed */
  find(): ForwardTarget | undefined;
  /** The target has refused a call, or its link has closed. */
  onRefusal(): void;
  createUnavailableError(): RumeurError;
  onIdle(): void;
}

interface QueuedCall {
  readonly call: RoutedCall;
  readonly order: number;
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: RumeurError) => void;
  /** Set when the call first has to wait. */
  deadline?: number;
  attempts: number;
}

/**
 * Runs the calls of one client connection for one stored bucket in order. All calls in flight have the same
 * target. After a refusal, the queue waits for those calls before it sends the rest to another target.
 */
export class CallQueue {
  readonly #source: TargetSource;
  #waiting: QueuedCall[] = [];
  #target: ForwardTarget | undefined;
  #inFlight = 0;
  #isBlocked = false;

  /** @param ready no call starts before it resolves */
  constructor(source: TargetSource, ready?: Promise<unknown>) {
    this.#source = source;
    this.#isBlocked = ready !== undefined;
    void ready?.then(() => this.#resume());
  }

  /** @param order increases with each call that the router receives */
  add(call: RoutedCall, order: number): Promise<Reply> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ call, order, resolve, reject, attempts: 0 });
      if (!this.#isBlocked) this.#resume();
    });
  }

  #resume(): void {
    this.#isBlocked = false;
    const calls = this.#waiting.sort((a, b) => a.order - b.order);
    this.#waiting = [];
    try {
      if (this.#inFlight === 0) this.#target = this.#source.find();
      const target = this.#target;
      if (target === undefined) {
        this.#retryLater(calls);
        return;
      }
      this.#inFlight += calls.length;
      for (const queued of calls) void this.#run(queued, target);
    } catch (thrown) {
      for (const { reject } of calls) reject(toRumeurError(thrown));
      this.#source.onIdle();
    }
  }

  async #run(queued: QueuedCall, target: ForwardTarget): Promise<void> {
    try {
      queued.resolve(await runAt(target, queued.call));
    } catch (thrown) {
      this.#handleError(queued, target, toRumeurError(thrown));
    }
    this.#inFlight--;
    if (this.#inFlight === 0) this.#retryLater(this.#waiting);
  }

  #handleError(queued: QueuedCall, target: ForwardTarget, error: RumeurError): void {
    const isChannelClosed = target !== 'local' && target.isClosed;
    const isReplyLost = isChannelClosed && error.code === 'PEER_UNREACHABLE';
    const isRefused = error.code === 'BUCKET_UNAVAILABLE';
    if (!isReplyLost && !isRefused) {
      queued.reject(error);
      return;
    }
    this.#isBlocked = true;
    this.#source.onRefusal();
    // The holder may have applied the write, so it must not run again.
    if (isReplyLost && queued.call.isWrite) queued.reject(createUnknownOutcomeError(error));
    else this.#waiting.push(queued);
  }

  /** Rejects the calls that have waited for too long, and schedules another attempt for the others. */
  #retryLater(calls: readonly QueuedCall[]): void {
    const now = performance.now();
    let error: RumeurError | undefined;
    this.#waiting = [];
    for (const queued of calls) {
      const { timeoutMs = DEFAULT_HOLDER_WAIT_MS } = queued.call;
      queued.deadline ??= now + timeoutMs;
      queued.attempts++;
      if (queued.attempts < MIN_ATTEMPTS || now < queued.deadline) {
        this.#waiting.push(queued);
      } else {
        error ??= this.#source.createUnavailableError();
        queued.reject(error);
      }
    }
    this.#isBlocked = true;
    if (this.#waiting.length === 0) this.#source.onIdle();
    else setTimeout(() => this.#resume(), RETRY_MS);
  }
}

/** It turns an exception into a rejection, so that the queue starts all calls before it handles an error. */
async function runAt(target: ForwardTarget, call: RoutedCall): Promise<Reply> {
  return target === 'local' ? call.runLocal() : call.runRemote(target);
}

const createUnknownOutcomeError = (cause: RumeurError): RumeurError =>
  new RumeurError(
    'OUTCOME_UNKNOWN',
    'this peer lost contact with the holder before it replied to the forwarded write',
    {
      hint: 'the write may have been applied. Read the key, or retry with the same idempotency key',
      cause,
    },
  );
