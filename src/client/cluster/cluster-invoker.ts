/**
 * The `Invoker` of the cluster client. It sends each call to an endpoint of the pool, and retries the call
 * where that is safe. One deadline covers all waits and attempts of a call. See docs/guides/client.md.
 */
import { waitAtMost, sleep } from '../../contract/abort.js';
import type { LibraryLimits } from '../../contract/client-handshake.js';
import type { ReplayCondition } from '../../contract/cluster-handshake.js';
import type { CallKind, CallSession, Invoker, StreamSource } from '../../contract/invoker.js';
import { RumeurError, toRumeurError } from '../../model/base/errors.js';
import { READ } from '../call-guard.js';
import { checkInput } from '../request-checks.js';
import { CallOrder, type OrderTicket } from '../flow/call-order.js';
import {
  CallWindow,
  drainCalls,
  getRemainingMs,
  measureArguments,
  type QueuedCall,
} from '../flow/call-window.js';
import { type CallRoute, describeCall, isAdminCall, isVisibleToStreams } from './call-route.js';
import type { ClusterEndpoint } from './cluster-endpoint.js';
import type { EndpointPool } from './endpoint-pool.js';
import { ResumingStream, type StartedStream } from './resuming-stream.js';
import {
  canReplay,
  classifyError,
  isConditionNotMet,
  isNotStarted,
  isReplayable,
  type RetryVerdict,
  toUnknownOutcome,
} from './retry-rules.js';
import type { ArgsOf, OperationName, ReplyOf, StreamName } from '../../contract/operations/operation-map.js';
import { addJitter } from '../../contract/retry.js';
import { getBackoffMs } from '../../model/base/backoff.js';
import { createLatch, type Latch } from './latch.js';
import { SESSION_AFFINITY_MS, MAX_IN_FLIGHT, MAX_PENDING_CALLS } from '../client-limits.js';

/** The pause after a call has failed at every endpoint that it may use. */
const RETRY_BACKOFF = { firstMs: 25, maxMs: 400 };

type AttemptResult<T> = { readonly value: T } | 'failed' | 'no-endpoint' | 'all-tried';

/** What the invoker remembers about one session. */
interface SessionRouting {
  readonly id: number;
  /** The endpoint that the session prefers after a `SESSION_BEHIND`, and when that preference ends. */
  affinity?: { readonly endpoint: ClusterEndpoint; readonly until: number };
}

/** The state of one call, across its attempts. */
interface PendingCall<T> extends QueuedCall {
  readonly route: CallRoute;
  readonly startedAt: number;
  readonly attempt: (endpoint: ClusterEndpoint, call: PendingCall<T>) => Promise<T>;
  readonly ticket: OrderTicket;
  /** The time from the start of the call until a peer last rejected it as expired, or 0. */
  ageAtExpiryMs: number;
  /** The last failed attempt. */
  failure?: { readonly error: RumeurError; readonly verdict: RetryVerdict };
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

export class ClusterInvoker implements Invoker {
  readonly #pool: EndpointPool;
  readonly #timeoutMs: number;
  readonly #expectsOwnCopy: OwnCopyHint | undefined;
  readonly #order = new CallOrder();
  readonly #window = new CallWindow(MAX_IN_FLIGHT);
  /** The streams that are starting. Later writes wait for them, so that the streams see their effects. */
  readonly #starting = new Set<Promise<unknown>>();
  /** By `CallSession.owner`. This invoker is the owner of the plain client's calls. */
  readonly #sessions = new WeakMap<object, SessionRouting>();
  #lastSessionId = 0;
  #pending = 0;
  #idle: Latch | undefined;
  #closing: Promise<void> | undefined;

  /**
   * @param pool an open pool, which the invoker closes
   * @param expectsOwnCopy pass it only if every connection leads to the same store, as with `openShared`
   */
  constructor(pool: EndpointPool, timeoutMs: number, expectsOwnCopy?: OwnCopyHint) {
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
    kind: CallKind,
    signal?: AbortSignal,
    session?: CallSession,
  ): Promise<ReplyOf<N, 'stored'>> {
    checkInput([...args, options]);
    const route = describeCall(name, args, options, kind);
    // `describeCall` keeps the options only if they are an object. Any other value is sent unchanged, and the
    // peer rejects it.
    const hasValidOptions = route.options === options;
    const isMessage = route.routing.subject === 'message';
    const expires = kind.isWrite && hasValidOptions && !isMessage && !isAdminCall(route);
    const attempt: PendingCall<ReplyOf<N, 'stored'>>['attempt'] = (endpoint, call) => {
      // One connection keeps the messages in order, so the next message need not wait for the reply.
      if (isMessage) this.#order.leave(call.ticket);
      const expiry = expires ? endpoint.reserveExpiry(call.ageAtExpiryMs, call.deadline) : undefined;
      const requires = isReplayable(route) ? this.#chooseCondition(endpoint, call) : undefined;
      const timeoutMs = kind.isLong ? Infinity : Math.ceil(call.deadline - performance.now());
      const addsOptions = hasValidOptions && (kind.isWrite || session);
      if (!addsOptions) return endpoint.send(name, args, options, timeoutMs);
      // JSON omits the fields that are undefined. `Object.assign` is faster here than a spread.
      const sent: Record<string, unknown> = Object.assign({}, route.options, expiry, { requires });
      if (session) sent['session'] = session.getToken();
      return endpoint.send(name, args, sent, timeoutMs);
    };
    const waitsForStreams = this.#starting.size > 0 && isVisibleToStreams(route);
    const streams = waitsForStreams ? Promise.all(this.#starting) : undefined;
    const routing = this.#getRouting(session?.owner ?? this);
    return this.#run(route, measureArguments(args), signal, attempt, streams, routing);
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
    route: CallRoute,
    bytes: number,
    signal: AbortSignal | undefined,
    attempt: PendingCall<T>['attempt'],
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
    const ticket = this.#order.enter(listOrderKeys(route, session), route.access);
    const call: PendingCall<T> = {
      name: route.name,
      options: route.options,
      bytes,
      route,
      signal,
      startedAt,
      deadline,
      attempt,
      ticket,
      ageAtExpiryMs: 0,
    };
    this.#pending++;
    try {
      if (!ticket.isFree || streams) await this.#waitForEarlierCalls(call, streams);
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
      if (this.#pending === 0) this.#idle?.release();
    }
  }

  async #attempt<T>(call: PendingCall<T>, session: SessionRouting | undefined): Promise<AttemptResult<T>> {
    this.#throwIfEnded(call);
    const affinity = session?.affinity;
    const preferred = affinity && call.startedAt < affinity.until ? affinity.endpoint : undefined;
    const endpoint = this.#pool.select(call.route, call.tried, preferred);
    if (!endpoint) return 'no-endpoint';
    if (call.tried?.has(endpoint)) return 'all-tried';
    try {
      const value = await call.attempt(endpoint, call);
      if (session && call.failure?.error.code === 'SESSION_BEHIND') {
        session.affinity = { endpoint, until: performance.now() + SESSION_AFFINITY_MS };
      }
      return { value };
    } catch (thrown) {
      this.#recordFailure(call, endpoint, toRumeurError(thrown));
      return 'failed';
    }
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
  #throwIfEnded<T>({ signal, deadline, failure }: PendingCall<T>): void {
    signal?.throwIfAborted();
    if (this.#pool.isClosed) {
      throw new RumeurError('CLOSED', 'the database was closed before the call finished', {
        hint: 'await calls before close()',
      });
    }
    if (performance.now() >= deadline) throw failure?.error ?? this.#pool.explainOutage();
  }

  #waitForEndpoint<T>(call: PendingCall<T>): Promise<void> {
    this.#throwIfEnded(call);
    if (this.#pool.isRefused) throw this.#pool.explainOutage();
    return waitAtMost(this.#pool.whenChanged(), getRemainingMs(call.deadline));
  }

  /** Pauses a call that has tried all of its choices. */
  async #backOff<T>(call: PendingCall<T>): Promise<void> {
    const remainingMs = getRemainingMs(call.deadline);
    if (call.failure?.verdict === 'elsewhere') throw call.failure.error;
    call.rounds = (call.rounds ?? 0) + 1;
    const pauseMs = addJitter(getBackoffMs(RETRY_BACKOFF, call.rounds));
    await sleep(Math.min(pauseMs, remainingMs));
    call.tried?.clear();
  }

  /** @throws the error, unless the call may be retried */
  #recordFailure<T>(call: PendingCall<T>, endpoint: ClusterEndpoint, error: RumeurError): void {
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
      const mayMeetCondition = isLeaderBucket || this.#expectsOwnCopy !== undefined;
      const elapsedMs = performance.now() - call.startedAt;
      if (!canReplay(route, mayMeetCondition, elapsedMs)) throw error;
    }
    if (isNotStarted(error)) call.ageAtExpiryMs = performance.now() - call.startedAt;
    call.failure = { error, verdict };
    call.tried ??= new Set();
    call.tried.add(endpoint);
  }

  stream(name: StreamName, args: ArgsOf<StreamName>, userOptions: unknown = {}): StreamSource {
    checkInput([...args, userOptions]);
    return new ResumingStream(userOptions, (options, isResuming) => {
      const route = describeCall(name, args, options, READ);
      const started = this.#run(route, 0, undefined, async (endpoint): Promise<StartedStream> => {
        const source = endpoint.openStream(name, args, options);
        const first = await source.next();
        return { endpoint, source, marker: first.value as StartedStream['marker'] };
      });
      // A stream that starts from a cursor misses no write, however late it starts. One that resumes without
      // a cursor reports a gap.
      const since = route.options['since'] ?? 'now';
      if (since !== 'now' || isResuming) return started;
      const settled: Promise<unknown> = Promise.allSettled([started]).then(() =>
        this.#starting.delete(settled),
      );
      this.#starting.add(settled);
      return started;
    });
  }

  onPinnedReconnect(listener: () => void): () => void {
    const { pinnedListeners } = this.#pool;
    pinnedListeners.add(listener);
    return () => pinnedListeners.delete(listener);
  }

  close(): Promise<void> {
    if (this.#pending > 0) this.#idle ??= createLatch();
    const whenIdle = this.#idle?.promise ?? Promise.resolve();
    this.#closing ??= drainCalls(whenIdle, () => this.#pending).then(() => this.#pool.close());
    return this.#closing;
  }
}

/**
 * Returns the keys under which a call waits for earlier calls. Each session has its own order, so a session
 * that is behind delays no other. Pinned calls also share one order, because ephemeral keys belong to the
 * whole client.
 */
function listOrderKeys({ keys, target }: CallRoute, session: SessionRouting | undefined): readonly string[] {
  if (!session) return keys;
  const own = keys.map((key) => `${session.id}:${key}`);
  return target === 'pinned' ? [...own, ...keys] : own;
}
