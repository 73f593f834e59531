import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { FairShare } from '../../model/base/fair-share.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import type { WaitingCall, WaitingCalls } from '../waiting-calls.ts';

export const MAX_SESSION_WAITS = 2_048;

export interface WaitRequest {
  readonly bucket: string;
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

/**
 * Makes calls wait until this peer has the writes of their sessions.
 *
 * A later call of a session needs every write that an earlier call needs, so the calls of one session in one bucket
 * keep their order without holding their keys. A session that waits therefore delays no other session.
 */
export class SessionWaiters {
  readonly #calls: WaitingCalls;
  readonly #share = new FairShare(MAX_SESSION_WAITS);
  #closedError: RumeurError | undefined;

  constructor(calls: WaitingCalls, tables: TableRegistry) {
    this.#calls = calls;
    tables.register(
      'session_waits',
      MAX_SESSION_WAITS,
      () => this.#share.total,
      () => this.#share.largestUsage,
    );
  }

  get isEmpty(): boolean {
    return this.#share.total === 0;
  }

  /** Runs `action` once the request is ready, synchronously if possible. @throws `SESSION_BEHIND` */
  run<T>(call: WaitingCall, request: WaitRequest, action: () => MaybePromise<T>): MaybePromise<T> {
    const { callerId } = call.caller.auth;
    if (request.isReady()) {
      // The caller's earlier calls may be ready too, and must start first.
      if (!this.isEmpty) this.#calls.checkCaller(callerId);
      return this.#calls.run(call, action);
    }
    if (!this.#share.hasRoom(callerId, request.weight)) throw createBehindError(request);
    this.#share.charge(callerId, request.weight);
    const deadline = performance.now() + request.waitMs;
    const signal = request.getSignal();
    const isOver = (): boolean => {
      if (this.#closedError) throw this.#closedError;
      // Check the deadline first. If this peer was frozen, the client may have written a newer value since.
      const hasTimedOut = performance.now() >= deadline;
      if (hasTimedOut) request.onTimeout?.();
      if (hasTimedOut || signal?.aborted) throw createBehindError(request);
      return request.isReady();
    };
    const onEnd = (): void => this.#share.charge(callerId, -request.weight);
    return this.#calls.hold(call, action, { isOver, onEnd, holdsKeys: false });
  }

  /** Call it after each commit. The timer of the queue detects received writes that changed no key. */
  notify(): void {
    if (!this.isEmpty) this.#calls.notify();
  }

  /** Rejects the waiting calls, and each later one that must wait. */
  close(error: RumeurError): void {
    this.#closedError = error;
    this.notify();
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
