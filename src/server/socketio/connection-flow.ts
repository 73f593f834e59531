/**
 * The back-pressure of one client connection. It counts the pending requests, the pending writes and the unread
 * data, and decides whether a call starts, waits or is refused.
 *
 * The connection offers each pipelined call to `tryHold`, calls `admit` before it dispatches a call, and reports a
 * pending call to `onStart` and `onEnd`. Only a library client waits. Any other client gets `OVERLOADED` at once.
 */
import { NOT_STARTED, PROBE_EVENT } from '../../contract/client-handshake.ts';
import type { ConditionVariable } from '../../plumbing/async/condition-variable.ts';
import { findTraits, namesKeys } from '../../contract/operations/operation-table.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { FairShare } from '../../model/base/fair-share.ts';
import { type AuthContext, findOperation, HeldCalls, type Operation } from '../../services/dispatcher.ts';
import { type EventLimits, maxBacklogBytes, overloaded } from './limits.ts';
import type { Outbox, Outboxes } from './outbox.ts';

/**
 * How many requests a library client may send while its unread replies exceed `maxBacklogBytes`. Even a client
 * that reads can exceed it, because a whole burst of linearizable reads is answered at once.
 */
const MAX_BACKLOGGED_REQUESTS = 2_000;
/** A library client may have this many pending calls on locks, even if other calls fill its limit. */
const RESERVED_LOCK_REQUESTS = 64;
/** A held call starts once its client has this much room. If it needs more, it is refused, and the client repeats it. */
const RESERVED_WRITE_BYTES = 2 ** 20;
const WAIT_HINT = 'wait for some acks before sending more';

/** The load of all connections of one server. */
export interface ServerLoad {
  readonly limits: EventLimits;
  readonly outboxes: Outboxes;
  /** The size of the held calls. */
  readonly heldBytes: FairShare;
  /** The signals to notify, once, when any pending request ends. */
  readonly waiting: Set<ConditionVariable>;
  /** The number of pending requests. */
  requests: number;
  /** The part of `requests` that may wait for ever, such as a request for a lock that is held. */
  blockingRequests: number;
  /** The size of the pending writes. */
  bytes: number;
  stopping: boolean;
}

type PipelinedCall = readonly unknown[];

interface FlowClient {
  readonly isLibrary: boolean;
  readonly callerId: string;
  readonly quota: AuthContext['quota'];
  /** Runs a call that was held. */
  readonly run: (call: PipelinedCall, value: Uint8Array | undefined, receivedAt: number) => void;
}

export class ConnectionFlow {
  readonly #load: ServerLoad;
  readonly #outbox: Outbox;
  readonly #client: FlowClient;
  readonly #held: HeldCalls<PipelinedCall>;
  #requests = 0;
  /** The part of `#requests` that concerns locks. */
  #lockRequests = 0;
  /** The part of `#lockRequests` that renews or releases a held lock. It has a reserve of its own. */
  #holderRequests = 0;
  #bytes = 0;
  #backloggedRequests = 0;

  constructor(load: ServerLoad, outbox: Outbox, client: FlowClient) {
    this.#load = load;
    this.#outbox = outbox;
    this.#client = client;
    const host = {
      run: client.run,
      isFull: () => this.#isFull(),
      getDelayMs: (isBurst: boolean) => client.quota?.getDelayMs(isBurst) ?? 0,
      whenDrained: () => {
        // The connections share their limits, so the end of any request can make room.
        load.waiting.add(outbox.drained);
        return outbox.drained.wait();
      },
    };
    this.#held = new HeldCalls(host, load.heldBytes, client.callerId);
  }

  /** Returns `false` if the connection must run the call now. */
  tryHold(event: unknown, call: PipelinedCall, value: Uint8Array | undefined): boolean {
    // A probe must show that the peer is alive, and a lock must not expire, however many calls are held.
    if (event === PROBE_EVENT || isLockCall(event)) return false;
    return this.#held.tryHold(call, value);
  }

  get #maxRequests(): number {
    const { limits, requests } = this.#load;
    return computeShare(limits.requestsPerClient, limits.pendingWrites, requests);
  }

  get #maxWriteBytes(): number {
    const { limits, bytes } = this.#load;
    return computeShare(limits.clientBufferBytes, limits.pendingWriteBytes, bytes);
  }

  /**
   * The requests that use this connection's share of its caller's quota. Only a library client has a share.
   * Calls on locks do not count, because they may be waiting for the other calls of the lock's holder.
   */
  get requestsInShare(): number {
    return this.#client.isLibrary ? this.#requests - this.#lockRequests : 0;
  }

  #exceedsQuota(): boolean {
    const { quota } = this.#client;
    return quota !== undefined && !quota.mayStart(this.requestsInShare);
  }

  #isFull(): boolean {
    const { limits, stopping } = this.#load;
    if (stopping) return false;
    // The other half is for the replies to calls that have already started.
    if (this.#outbox.size > limits.clientBufferBytes / 2) return true;
    if (this.#bytes > 0 && this.#bytes + RESERVED_WRITE_BYTES > this.#maxWriteBytes) return true;
    return this.#requests >= this.#maxRequests || this.#exceedsQuota();
  }

  /** Rejecting the requests of a client that never reads is not enough, because the errors would pile up too. */
  disconnectIfNotReading(): void {
    if (this.#outbox.size <= maxBacklogBytes(this.#load.limits)) {
      this.#backloggedRequests = 0;
      return;
    }
    this.#backloggedRequests++;
    const allowed = this.#client.isLibrary ? MAX_BACKLOGGED_REQUESTS : 0;
    if (this.#backloggedRequests > allowed) this.#outbox.terminate();
  }

  /** @throws `OVERLOADED` */
  admit(event: unknown): void {
    const { isLibrary } = this.#client;
    const isUrgent = isLibrary && isLockCall(event);
    const isFromLockHolder = isUrgent && findOperation(event).ignoresPendingLimit;
    if (this.#outbox.size > this.#load.limits.clientBufferBytes && !isFromLockHolder) {
      throw this.#createBacklogError();
    }
    const usedReserve = isFromLockHolder ? this.#holderRequests : this.#lockRequests;
    const usesReserve = isUrgent && usedReserve < RESERVED_LOCK_REQUESTS;
    if (this.#requests >= this.#maxRequests && !usesReserve) {
      const message = `this client has ${this.#requests} pending requests, which is its current limit`;
      throw overloaded(message, WAIT_HINT);
    }
    if (this.#load.stopping) {
      const details = isLibrary ? NOT_STARTED : undefined;
      throw new RumeurError('OVERLOADED', 'this peer is stopping', {
        hint: 'connect to another peer',
        details,
      });
    }
    // The authorizer would count its own refusal as abuse, and soon disconnect all clients of the token.
    if (isLibrary && !isUrgent && this.#exceedsQuota()) {
      const hint = `${WAIT_HINT}, or raise pendingRequests in the limits of the peer`;
      throw overloaded("this client has used its share of the caller's pending requests", hint);
    }
  }

  /**
   * Call it before sending the reply to a pending call. Reads that end their wait together could exceed
   * `unreadBytes`, which would cost the client its connection. A library client repeats such a read instead.
   * @throws `OVERLOADED`
   */
  admitReply({ name, access }: Operation): void {
    const { limits, outboxes } = this.#load;
    if (this.#outbox.size <= limits.clientBufferBytes) return;
    if (!this.#client.isLibrary || access !== 'read' || !isSingleStep(name)) return;
    if (outboxes.size > limits.unreadBytes / 2) throw this.#createBacklogError();
  }

  #createBacklogError(): RumeurError {
    const message = `this client has ${this.#outbox.size} bytes of unread responses`;
    return overloaded(message, 'read the responses before sending more requests');
  }

  /**
   * Whether the client should repeat a failed call until its deadline. A burst can also fill a queue that this
   * connection cannot see, at a holder or a leader. That queue drains as the pending calls end.
   */
  isBurstRefusal(error: RumeurError, event: string): boolean {
    if (!this.#client.isLibrary || error.code !== 'OVERLOADED' || !isSingleStep(event)) return false;
    return this.#load.requests > 0 || this.#isFull();
  }

  onStart({ traits, ignoresPendingLimit }: Operation): void {
    this.#requests++;
    this.#load.requests++;
    if (traits?.isBlocking) this.#load.blockingRequests++;
    if (traits?.subject === 'lock') this.#lockRequests++;
    if (ignoresPendingLimit) this.#holderRequests++;
  }

  onEnd({ traits, ignoresPendingLimit }: Operation): void {
    this.#requests--;
    this.#load.requests--;
    if (traits?.isBlocking) this.#load.blockingRequests--;
    if (traits?.subject === 'lock') this.#lockRequests--;
    if (ignoresPendingLimit) this.#holderRequests--;
    wakeWaiting(this.#load);
  }

  /** See `Caller.trackWrite`. */
  async trackWrite<T>(bytes: number, write: () => Promise<T>): Promise<T> {
    const max = this.#maxWriteBytes;
    // The client's only pending write may exceed the limit.
    if (this.#bytes > 0 && this.#bytes + bytes > max) {
      const message = `this client has ${this.#bytes} bytes of pending writes, and its current limit is ${max}`;
      throw overloaded(message, WAIT_HINT);
    }
    this.#bytes += bytes;
    this.#load.bytes += bytes;
    try {
      return await write();
    } finally {
      this.#bytes -= bytes;
      this.#load.bytes -= bytes;
    }
  }

  close(): void {
    this.#held.releaseAll();
    this.#load.waiting.delete(this.#outbox.drained);
    this.#outbox.drained.notify();
  }
}

export function wakeWaiting({ waiting }: ServerLoad): void {
  if (waiting.size === 0) return;
  for (const signal of waiting) signal.notify();
  waiting.clear();
}

const isLockCall = (event: unknown): boolean => findTraits(event)?.subject === 'lock';

/** Whether the call names its keys, and has had no effect if it is refused. */
function isSingleStep(event: string): boolean {
  const traits = findTraits(event);
  return traits !== undefined && namesKeys(traits) && traits.effect !== 'delete';
}

/**
 * Computes one client's limit for a shared resource. The limit is `max` or the capacity that is still free,
 * whichever is smaller. One client therefore cannot use the whole resource (dynamic thresholds, Choudhury and
 * Hahne, 1998). The limit is at least 1, so an idle client can always start a request.
 */
const computeShare = (max: number, size: number, taken: number): number =>
  Math.max(1, Math.min(max, size - taken));
