/**
 * The `Invoker` of every remote client. It sends each call to an endpoint of the pool, and retries the call
 * where that is safe. One deadline covers all waits and attempts of a call. See docs/guides/client.md.
 */
import { waitAtMost, sleep } from '../../plumbing/async/abort.ts';
import type { CallHeader, LibraryLimits, ReplayCondition } from '../../contract/client-handshake.ts';
import type { CallContext, Invoker } from '../../contract/invoker.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { isUnanswered } from '../connection.ts';
import { createLostError } from '../connection-errors.ts';
import { checkInput } from '../request-checks.ts';
import { CallOrder, type OrderTicket } from '../../contract/operations/call-order.ts';
import { CallWindow, getRemainingMs, type QueuedCall } from '../flow/call-window.ts';
import { type CallRoute, describeCall, hasNoTimeLimit, isAdminCall, mustFollowStream } from './call-route.ts';
import type { ClusterEndpoint } from './cluster-endpoint.ts';
import type { EndpointPool } from './endpoint-pool.ts';
import { ResumingStream, type StreamStart } from './resuming-stream.ts';
import {
  canReplay,
  classifyError,
  isConditionNotMet,
  isNotStarted,
  isReplayable,
  type RetryVerdict,
  toUnknownOutcome,
} from './retry-rules.ts';
import type { ArgsOf, OperationName, ReplyOf, StreamName } from '../../contract/operations/operation-map.ts';
import { addJitter, needsVoters } from '../../plumbing/async/retry.ts';
import { getBackoffMs } from '../../model/base/backoff.ts';
import { SESSION_AFFINITY_MS, MAX_IN_FLIGHT, MAX_PENDING_CALLS } from '../client-limits.ts';
import { measureArguments } from '../../contract/measure-arguments.ts';
import { findPeerListener } from '../serving-peer.ts';

/** The pause after a call has failed at every endpoint that it may use. */
const RETRY_BACKOFF = { firstMs: 25, maxMs: 400 };
/** The share of `timeoutMs` that a call keeps in reserve, in case an attempt takes longer than the last one. */
const RESERVE_SHARE = 0.075;
/** A younger call saves the bytes of `CallHeader.elapsedMs`. */
const MIN_STATED_ELAPSED_MS = 100;

type AttemptResult<T> = { readonly value: T } | 'failed' | 'no-endpoint' | 'all-tried';

interface FailedAttempt {
  readonly error: RumeurError;
  readonly verdict: RetryVerdict;
  readonly sentAt: number;
  readonly failedAt: number;
}

/** What the invoker remembers about one session. */
interface SessionRouting {
  readonly id: number;
  /** The endpoint that the session prefers after a `SESSION_BEHIND`, and when that preference ends. */
  affinity?: { readonly endpoint: ClusterEndpoint; readonly until: number };
  /** The session's last attempt with the verdict `wait`. */
  lastWait?: FailedAttempt & Pick<CallRoute, 'bucket'>;
}

interface NewCall<T> extends Pick<QueuedCall, 'bytes' | 'signal'> {
  readonly route: CallRoute;
  readonly attempt: (endpoint: ClusterEndpoint, call: PendingCall<T>) => Promise<T>;
  /** Whether the call resumes a stream. No caller waits for it. */
  readonly isResuming: boolean;
  readonly onWait?: StreamStart['onWait'] | undefined;
}

/** The state of one call, across its attempts. */
interface PendingCall<T> extends NewCall<T>, QueuedCall {
  readonly startedAt: number;
  readonly ticket: OrderTicket;
  /** The time from the start of the call until a peer last rejected it as expired, or 0. */
  ageAtExpiryMs: number;
  /** The last failed attempt. */
  failure?: FailedAttempt;
  /** The endpoints that have failed since the last pause. */
  tried?: Set<ClusterEndpoint>;
  /** How often the call has failed at every endpoint that it may use. */
  rounds?: number;
  mayBeApplied?: true;
  /** Set once the attempts are no longer confined to one store. */
  mayRunAnywhere?: true;
}

/** Whether the peer held the bucket at the last probe. This hint saves an attempt, and proves nothing. */
export type OwnCopyHint = (endpoint: ClusterEndpoint, route: CallRoute) => boolean;

export interface InvokerOptions {
  readonly timeoutMs: number;
  readonly failFast?: boolean | undefined;
  /** Pass it only if every connection leads to the same store, as with `openShared`. */
  readonly expectsOwnCopy?: OwnCopyHint;
}

export class ClusterInvoker implements Invoker {
  readonly #pool: EndpointPool;
  readonly #timeoutMs: number;
  readonly #failFast: boolean;
  readonly #expectsOwnCopy: OwnCopyHint | undefined;
  readonly #order = new CallOrder();
  readonly #window = new CallWindow(MAX_IN_FLIGHT);
  /** The streams that are starting. Later writes wait for them, so that the streams see their effects. */
  readonly #starting = new Map<CallRoute, Promise<unknown>>();
  /** By `CallSession.owner`. This invoker is the owner of the plain client's calls. */
  readonly #sessions = new WeakMap<object, SessionRouting>();
  #lastSessionId = 0;
  #pending = 0;

  /** @param pool an open pool, which the invoker closes */
  constructor(pool: EndpointPool, { timeoutMs, failFast = false, expectsOwnCopy }: InvokerOptions) {
    this.#failFast = failFast;
    this.#pool = pool;
    this.#timeoutMs = timeoutMs;
    this.#expectsOwnCopy = expectsOwnCopy;
  }

  get limits(): LibraryLimits {
    return this.#pool.limits;
  }

  call<N extends OperationName>(
    name: N,
    args: ArgsOf<N>,
    options: unknown = {},
    { signal, session, isPinned }: CallContext = {},
  ): Promise<ReplyOf<N, 'stored'>> {
    // The value of a `set` is already encoded, and may be binary.
    checkInput(name === 'set' ? [args[0], options] : [...args, options]);
    const route = describeCall(name, args, options, isPinned);
    const { subject, isWrite } = route.traits;
    const isMessage = subject === 'message';
    const expires = isWrite && !isMessage && !isAdminCall(route);
    const onPeer = findPeerListener();
    const attempt: NewCall<ReplyOf<N, 'stored'>>['attempt'] = (endpoint, call) => {
      // One connection keeps the messages in order, so the next message need not wait for the reply.
      if (isMessage) this.#order.leave(call.ticket);
      const expiry = expires ? endpoint.reserveExpiry(call.ageAtExpiryMs, call.deadline) : undefined;
      const elapsedMs = Math.floor(performance.now() - call.startedAt);
      const header: CallHeader = {
        elapsedMs: elapsedMs < MIN_STATED_ELAPSED_MS ? undefined : elapsedMs,
        notAfter: expiry?.notAfter,
        deadline: expiry?.deadline,
        requires: isWrite && isReplayable(route) ? this.#chooseCondition(endpoint, call) : undefined,
        session: session?.getToken(),
      };
      const timeoutMs = hasNoTimeLimit(route) ? Infinity : getRemainingMs(call.deadline);
      onPeer?.({ id: endpoint.report?.id, name: endpoint.report?.name, url: endpoint.url });
      return endpoint.send({ name, args, options, header, timeoutMs });
    };
    const streams = this.#starting.size > 0 ? this.#whenStreamsStarted(route) : undefined;
    const routing = this.#getRouting(session?.owner ?? this);
    return this.#run(
      { route, bytes: measureArguments(args), signal, attempt, isResuming: false },
      streams,
      routing,
    );
  }

  #whenStreamsStarted(route: CallRoute): Promise<unknown> | undefined {
    const earlier = [...this.#starting].filter(([stream]) => mustFollowStream(route, stream));
    return earlier.length > 0 ? Promise.all(earlier.map(([, started]) => started)) : undefined;
  }

  #chooseCondition<T>(endpoint: ClusterEndpoint, call: PendingCall<T>): ReplayCondition | undefined {
    // The peer's own copy recognizes an earlier attempt only if that attempt could not run anywhere else.
    if (call.mayBeApplied) return call.mayRunAnywhere ? 'leader' : 'own-copy';
    // No attempt has had an effect yet. Once one attempt is sent without a condition, the next ones are too.
    if (!this.#expectsOwnCopy?.(endpoint, call.route)) call.mayRunAnywhere = true;
    return call.mayRunAnywhere ? undefined : 'own-copy';
  }

  #getRouting(owner: object): SessionRouting {
    let state = this.#sessions.get(owner);
    if (!state) {
      this.#lastSessionId++;
      state = { id: this.#lastSessionId };
      this.#sessions.set(owner, state);
    }
    return state;
  }

  async #run<T>(
    { route, bytes, signal, attempt, isResuming, onWait }: NewCall<T>,
    streams?: Promise<unknown>,
    session?: SessionRouting,
  ): Promise<T> {
    if (this.#pending >= MAX_PENDING_CALLS) {
      throw new RumeurError(
        'OVERLOADED',
        `this client is at its limit of ${MAX_PENDING_CALLS} pending calls`,
        { hint: 'wait for some calls to settle before making more' },
      );
    }
    const { timeoutMs } = route.options;
    const startedAt = performance.now();
    const extraMs = typeof timeoutMs === 'number' ? Math.max(0, timeoutMs) : 0;
    const deadline = startedAt + this.#timeoutMs + extraMs;
    const readOnlyKeys = listOrderKeys({ keys: route.readOnlyKeys, target: route.target }, session);
    const mayOverlap = route.incrementKeys.length > 0 && !this.#pool.hasLeader(route);
    const incremented = mayOverlap
      ? listOrderKeys({ ...route, keys: route.incrementKeys }, session)
      : undefined;
    const ticket = this.#order.enter(listOrderKeys(route, session), route.access, readOnlyKeys, incremented);
    const call: PendingCall<T> = {
      name: route.name,
      options: route.options,
      bytes,
      route,
      signal,
      startedAt,
      deadline,
      attempt,
      isResuming,
      onWait,
      ticket,
      ageAtExpiryMs: 0,
    };
    this.#pending++;
    try {
      if (!ticket.isFree || streams) {
        await this.#waitForEarlierCalls(call, streams);
        // If the peer made the earlier calls of this key wait, this call would wait just as long.
        if (session?.lastWait?.bucket === route.bucket) this.#throwIfTooLate(call, session?.lastWait);
      }
      for (;;) {
        // The endpoint is selected only when the window has room. A pause takes no room.
        const result = await this.#window.run(call, () => this.#attempt(call, session));
        if (typeof result === 'object') return result.value;
        if (result === 'no-endpoint') await this.#waitForEndpoint(call);
        if (result === 'all-tried') await this.#backOff(call);
      }
    } catch (thrown) {
      throw call.mayBeApplied ? toUnknownOutcome(route.name, toRumeurError(thrown)) : thrown;
    } finally {
      this.#order.leave(ticket);
      this.#pending--;
    }
  }

  async #attempt<T>(call: PendingCall<T>, session: SessionRouting | undefined): Promise<AttemptResult<T>> {
    this.#throwIfEnded(call);
    this.#throwIfTooLate(call, call.failure);
    const affinity = session?.affinity;
    const preferred = affinity && call.startedAt < affinity.until ? affinity.endpoint : undefined;
    const endpoint = this.#pool.select(call.route, call.tried, preferred);
    if (!endpoint) return 'no-endpoint';
    if (call.tried?.has(endpoint)) {
      const isDialling = this.#needsOtherPeer(call) && this.#pool.dialUntried(call.tried);
      return isDialling ? 'no-endpoint' : 'all-tried';
    }
    const sentAt = performance.now();
    try {
      const value = await call.attempt(endpoint, call);
      if (session && call.failure?.error.code === 'SESSION_BEHIND') {
        session.affinity = { endpoint, until: performance.now() + SESSION_AFFINITY_MS };
      }
      if (session?.lastWait && session.lastWait.bucket === call.route.bucket) delete session.lastWait;
      return { value };
    } catch (thrown) {
      this.#recordFailure(call, endpoint, toRumeurError(thrown), sentAt);
      if (session && call.failure?.verdict === 'wait') {
        session.lastWait = { ...call.failure, bucket: call.route.bucket };
      }
      return 'failed';
    }
  }

  /** Whether the last failure justifies a new connection. A limit of the user would apply there too. */
  #needsOtherPeer<T>({ failure }: PendingCall<T>): boolean {
    if (failure?.error.code === 'LIMIT_REACHED') return false;
    return failure?.verdict === 'wait' || failure?.verdict === 'elsewhere';
  }

  #waitForEarlierCalls<T>(call: PendingCall<T>, streams: Promise<unknown> | undefined): Promise<void> {
    const { ticket } = call;
    const enqueue = (resume: () => void): void => {
      ticket.onFree = streams ? () => void streams.then(resume) : resume;
      if (ticket.isFree) ticket.onFree();
    };
    return this.#window.wait(call, enqueue, () => undefined);
  }

  /** @throws if the call is aborted or past its deadline, or if the client is closed */
  #throwIfEnded<T>({ signal, startedAt, deadline, failure, options }: PendingCall<T>): void {
    signal?.throwIfAborted();
    if (this.#pool.isClosed) {
      throw new RumeurError('CLOSED', 'the database was closed before the call finished', {
        hint: 'await calls before close()',
      });
    }
    if (performance.now() >= deadline) throw failure?.error ?? this.#pool.explainOutage();
    // A call's own `timeoutMs` limits its wait for a leader, as at an embedded peer.
    if (failure?.error.code !== 'NOT_LEADER') return;
    const { timeoutMs = Infinity } = options as { timeoutMs?: number };
    if (performance.now() - startedAt >= timeoutMs) throw failure.error;
  }

  /** A wait that the deadline cuts short would turn the peer's error into `TIMEOUT` or `OUTCOME_UNKNOWN`. */
  #throwIfTooLate<T>(
    { route, startedAt, deadline, rounds, tried }: PendingCall<T>,
    last: FailedAttempt | undefined,
  ): void {
    if (last?.verdict !== 'wait' || last.failedAt < startedAt) return;
    const isFirstRound = rounds === undefined && tried !== undefined;
    // Another endpoint can probably answer at once. A write takes that chance once, and a read at each endpoint.
    if (isFirstRound && (tried.size === 1 || !route.traits.isWrite)) return;
    const neededMs = last.failedAt - last.sentAt + RESERVE_SHARE * this.#timeoutMs;
    if (getRemainingMs(deadline) < neededMs) throw last.error;
  }

  async #waitForEndpoint<T>(call: PendingCall<T>): Promise<void> {
    const pool = this.#pool;
    this.#throwIfEnded(call);
    const isRefused = call.isResuming ? pool.isRefusedForGood : pool.isRefusedSince(call.startedAt);
    if (isRefused) throw pool.explainOutage();
    if (call.isResuming) {
      call.onWait?.(pool.findRefusal());
    } else {
      pool.probeDuringOutage();
      if (this.#failFast && !pool.isConnected) throw pool.explainOutage();
    }
    const releaseMemory = this.#window.reserveMemory(call);
    await waitAtMost(pool.whenChanged(), getRemainingMs(call.deadline));
    releaseMemory();
  }

  /** Pauses a call that has tried all of its choices. */
  async #backOff<T>(call: PendingCall<T>): Promise<void> {
    const remainingMs = getRemainingMs(call.deadline);
    if (call.failure?.verdict === 'elsewhere') {
      // A peer that has just started may still learn the voters from a neighbour.
      const isEarly = performance.now() - call.startedAt < this.#timeoutMs / 2;
      if (!isEarly || !needsVoters(call.failure.error)) throw call.failure.error;
    }
    call.rounds = (call.rounds ?? 0) + 1;
    const pauseMs = addJitter(getBackoffMs(RETRY_BACKOFF, call.rounds));
    await sleep(Math.min(pauseMs, remainingMs));
    call.tried?.clear();
  }

  /** @throws the error, unless the call may be retried */
  #recordFailure<T>(
    call: PendingCall<T>,
    endpoint: ClusterEndpoint,
    error: RumeurError,
    sentAt: number,
  ): void {
    // The bucket has moved, and no attempt has had an effect. The peer may forward the next one.
    if (isConditionNotMet(error) && !call.mayBeApplied && !call.mayRunAnywhere) {
      call.mayRunAnywhere = true;
      return;
    }
    const { route } = call;
    const isLeaderBucket = this.#pool.isLeaderBucket(route);
    const verdict = classifyError(error, route, isLeaderBucket);
    // The peer's role or health has probably changed, so do not wait for the next regular probe.
    if (error.code === 'NOT_LEADER' || error.code.startsWith('DISK_')) endpoint.probe();
    if (verdict === 'fail') throw error;
    if (verdict === 'unknown') {
      call.mayBeApplied = true;
      // The peer has lost contact with the decider, and would send a replay to another one.
      if (error.code === 'OUTCOME_UNKNOWN' && !isUnanswered(error)) call.mayRunAnywhere = true;
      const mayMeetCondition = isLeaderBucket || this.#expectsOwnCopy !== undefined;
      const elapsedMs = performance.now() - call.startedAt;
      if (!canReplay(route, mayMeetCondition, elapsedMs)) throw error;
    }
    // The deadline has cut another wait short, and the earlier error names the cause.
    if (error.code === 'TIMEOUT' && isUnanswered(error) && call.failure?.verdict === 'wait') {
      throw call.failure.error;
    }
    if (isNotStarted(error)) {
      call.ageAtExpiryMs = performance.now() - call.startedAt;
      // The estimate of the peer's clock may be old, for example after this machine has slept.
      endpoint.forceProbe();
    }
    call.failure = { error, verdict, sentAt, failedAt: performance.now() };
    call.tried ??= new Set();
    call.tried.add(endpoint);
  }

  stream(
    name: StreamName,
    args: ArgsOf<StreamName>,
    options: unknown = {},
    sessionToken?: string,
  ): ResumingStream {
    checkInput([...args, options]);
    return new ResumingStream(options, sessionToken, (start) => this.#startStream(name, args, start));
  }

  #startStream(name: StreamName, args: ArgsOf<StreamName>, start: StreamStart): Promise<void> {
    const { options, isResuming, receiver, onWait } = start;
    const route = describeCall(name, args, options);
    const header = { session: start.sessionToken };
    const attempt: NewCall<void>['attempt'] = async (endpoint, { deadline, failure }) => {
      // Even a late reply must arrive, because the client needs its id to stop the stream at the peer.
      const opened = endpoint.openStream({ name, args, options, header, timeoutMs: Infinity }, receiver);
      if (isResuming) return treatExpiryAsDisconnect(opened, endpoint.url);
      const outcome = await waitAtMost(Promise.allSettled([opened]), getRemainingMs(deadline));
      if (outcome) return opened;
      const error = new RumeurError('TIMEOUT', `${endpoint.url} did not start the stream in time`, {
        hint: 'try again',
      });
      // A second attempt must not share the receiver with this one.
      receiver.onError(failure?.verdict === 'wait' ? failure.error : error);
    };
    const started = this.#run({
      route,
      bytes: 0,
      signal: receiver.signal,
      attempt,
      isResuming,
      onWait,
    });
    // A stream that starts from a cursor misses no write, however late it starts. One that resumes without
    // a cursor reports a gap.
    const since = route.options['since'] ?? 'now';
    if (since !== 'now' || isResuming) return started;
    // Calls need not wait for the feed of a cache, because the cache stays empty until then.
    if (route.options['purpose'] === 'cache') return started;
    const settled = Promise.allSettled([started]).then(() => this.#starting.delete(route));
    this.#starting.set(route, settled);
    return started;
  }

  onPinnedReconnect(listener: () => void): () => void {
    const { pinnedListeners } = this.#pool;
    pinnedListeners.add(listener);
    return () => pinnedListeners.delete(listener);
  }

  async close(pendingCalls?: Promise<void>): Promise<void> {
    if (pendingCalls) await pendingCalls;
    this.#pool.close();
  }
}

/** A peer closes a connection whose JWT has expired. The next connection may have a valid token. */
async function treatExpiryAsDisconnect(opened: Promise<void>, url: string): Promise<void> {
  try {
    await opened;
  } catch (thrown) {
    const { code, details } = toRumeurError(thrown);
    const hasExpired = code === 'UNAUTHENTICATED' && details?.['reason'] === 'expired';
    throw hasExpired ? createLostError(url) : thrown;
  }
}

/**
 * Returns the keys under which a call waits for earlier calls. Each session has its own order, so a session
 * that is behind delays no other. Pinned calls also share one order, because ephemeral keys belong to the
 * whole client.
 */
function listOrderKeys(
  { keys, target }: Pick<CallRoute, 'keys' | 'target'>,
  session: SessionRouting | undefined,
): readonly string[] {
  if (!session) return keys;
  const own = keys.map((key) => `${session.id}:${key}`);
  return target === 'pinned' ? [...own, ...keys] : own;
}
