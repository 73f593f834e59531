import type { MaybePromise } from '../../contract/maybe-promise.js';
import { RumeurError, toRumeurError } from '../../model/base/errors.js';
import { FairShare } from '../../model/base/fair-share.js';
import type { TableRegistry } from '../../model/base/table-registry.js';
import { toUserName } from '../../model/placement/stored-names.js';

export const MAX_SESSION_WAITS = 2_048;
/** How often a timer checks the waits. It detects timeouts, and received writes that changed no key. */
const CHECK_INTERVAL_MS = 50;

export interface WaitRequest {
  readonly bucket: string;
  /** The caller's id, for its share of the limit. */
  readonly callerId: string | undefined;
  /** How many waits the call counts as. A long token uses more memory. */
  readonly weight: number;
  readonly waitMs: number;
  /** Runs when the wait has timed out. It may throw a more precise error. */
  readonly onTimeout?: () => void;
  /** Whether this peer has the writes of the session. It runs after every commit, so keep it fast. */
  readonly isReady: () => boolean;
  /** Returns a signal that cancels the wait. It is called only if the call must wait. */
  readonly getSignal: () => AbortSignal | undefined;
}

interface Waiter extends WaitRequest {
  readonly signal: AbortSignal | undefined;
  readonly deadline: number;
  readonly start: () => void;
  readonly reject: (error: RumeurError) => void;
}

/**
 * Delays calls until this peer has the writes of their sessions.
 *
 * Calls start in the order of their arrival among those that are ready. A later call of a session needs every
 * write that an earlier call needs, so the calls of one session in one bucket keep their order. A session
 * that waits does not delay other sessions on the same connection.
 */
export class SessionWaiters {
  /** Oldest first. */
  readonly #waiters = new Set<Waiter>();
  readonly #share = new FairShare(MAX_SESSION_WAITS);
  #timer: NodeJS.Timeout | undefined;
  #isCheckQueued = false;

  constructor(tables: TableRegistry) {
    tables.register(
      'session_waits',
      MAX_SESSION_WAITS,
      () => this.#share.total,
      () => this.#share.largestUsage,
    );
  }

  get isEmpty(): boolean {
    return this.#waiters.size === 0;
  }

  /** Runs `action` once the request is ready, synchronously if possible. @throws `SESSION_BEHIND` */
  run<T>(request: WaitRequest, action: () => MaybePromise<T>): MaybePromise<T> {
    if (request.isReady()) {
      // Start the caller's earlier calls first. Checking all calls would let one caller slow down the others.
      if (!this.isEmpty) this.#check(({ callerId }) => callerId === request.callerId);
      return action();
    }
    if (!this.#share.hasRoom(request.callerId, request.weight)) throw createBehindError(request);
    this.#share.charge(request.callerId, request.weight);
    this.#timer ??= setInterval(() => this.#check(), CHECK_INTERVAL_MS);
    return new Promise((resolve, reject) => {
      const deadline = performance.now() + request.waitMs;
      const start = (): void => resolve(action());
      this.#waiters.add({ ...request, signal: request.getSignal(), deadline, start, reject });
    });
  }

  /** Checks the waiting calls after the current commit. A call must not start inside the replica loop. */
  notify(): void {
    if (this.isEmpty || this.#isCheckQueued) return;
    this.#isCheckQueued = true;
    queueMicrotask(() => {
      this.#isCheckQueued = false;
      this.#check();
    });
  }

  rejectAll(error: RumeurError): void {
    for (const waiter of this.#waiters) {
      this.#remove(waiter);
      waiter.reject(error);
    }
  }

  #check(isSelected?: (waiter: Waiter) => boolean): void {
    const now = performance.now();
    for (const waiter of this.#waiters) {
      if (isSelected && !isSelected(waiter)) continue;
      try {
        // Check the deadline first. If this peer was frozen, the client may have written a newer value since.
        const hasTimedOut = now >= waiter.deadline;
        if (hasTimedOut) waiter.onTimeout?.();
        if (hasTimedOut || waiter.signal?.aborted) throw createBehindError(waiter);
        if (!waiter.isReady()) continue;
        this.#remove(waiter);
        waiter.start();
      } catch (thrown) {
        this.#remove(waiter);
        waiter.reject(toRumeurError(thrown));
      }
    }
  }

  #remove(waiter: Waiter): void {
    const wasWaiting = this.#waiters.delete(waiter);
    if (wasWaiting) this.#share.charge(waiter.callerId, -waiter.weight);
    if (this.isEmpty) {
      clearInterval(this.#timer);
      this.#timer = undefined;
    }
  }
}

const createBehindError = ({ bucket }: WaitRequest): RumeurError =>
  new RumeurError(
    'SESSION_BEHIND',
    `this peer lacks writes in bucket '${toUserName(bucket)}' that the session has seen, or is still catching up after its start`,
    {
      hint: "retry, use another peer, or read with consistency: 'stale'. If the writes are lost, the session recovers within 10 minutes, or at once after resetSession()",
    },
  );
