/**
 * Keeps a peer that is starting or has lagged from answering with outdated values. See "After a lag" in
 * docs/internals/gossip.md.
 *
 * A call that depends on the local copy first waits for the catch-up of a starting peer.
 *
 * Visible writes skip a holder that needs more than a second. After a lag, such a call therefore waits for a
 * catch-up that starts after the call. Links deliver in order, so the vectors of the neighbours then include
 * every write that was confirmed before the call.
 *
 * Both catch-ups give up on silent peers. A call whose time runs out earlier fails with `CATCHING_UP`.
 */
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import { NOT_STARTED } from '../../contract/client-handshake.ts';
import type { Options } from '../../contract/shared-options.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { FairShare } from '../../model/base/fair-share.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import type { Engine, EngineListener } from '../../runtime/engine.ts';
import { findDeadline, getRemainingMs } from '../call-waits.ts';
import type { WaitingCall, WaitingCalls } from '../waiting-calls.ts';
import { catchUpAfterLag, MAX_RELINK_WAIT_MS } from './catch-up-after-lag.ts';
import { dependsOnCopy, mayDependOnCopy } from './depends-on-copy.ts';

/** Beyond this number of waiting calls, a further one fails. */
export const MAX_LAGGED_CALLS = 50_000;
/** A lag matters for this long after its first catch-up. By then, the writers await this peer again. */
const MAX_LAG_AGE_MS = 10_000;

/** The wait of a call that only follows a waiting one. */
const IS_OVER = (): boolean => true;

/** Describes a wait of the peer itself, which names no keys. */
const createOwnCall = (): WaitingCall => ({ operation: {}, caller: { auth: {} }, args: [], options: {} });

export interface LagGuardDependencies {
  readonly engine: Engine;
  readonly catchUp: { readonly isPending: boolean; readonly delaysReads: boolean };
  readonly waitingCalls: WaitingCalls;
  readonly tables: TableRegistry;
}

export class LagGuard implements EngineListener {
  /** The number of calls that have waited after a lag. */
  laggedReads = 0;
  readonly #engine: Engine;
  readonly #startup: LagGuardDependencies['catchUp'];
  readonly #calls: WaitingCalls;
  readonly #caughtUpListeners = new Set<() => void>();
  readonly #linkWaitListeners: (() => void)[] = [];
  readonly #share = new FairShare(MAX_LAGGED_CALLS);
  /** The catch-up that started last, the one that ended last, and the last one that a call needs. */
  #round = 0;
  #endedRound = 0;
  #neededRound = 0;
  #isRunning = false;
  #roundStartedAt = -Infinity;
  /** The start of the last catch-up during which no writer skipped this peer. It ends each earlier lag. */
  #lastFullCatchUpAt = -Infinity;
  /** The start of the last catch-up that has ended. */
  #lastCatchUpAt = -Infinity;
  /** The end of the first catch-up after the last lag. */
  #recoveredAt = -Infinity;
  #stalledReadAt = -Infinity;

  constructor({ engine, catchUp, waitingCalls, tables }: LagGuardDependencies) {
    this.#engine = engine;
    this.#startup = catchUp;
    this.#calls = waitingCalls;
    tables.register('lagged_calls', MAX_LAGGED_CALLS, () => this.heldCount);
  }

  get heldCount(): number {
    return this.#share.total;
  }

  /** Whether the call must pass through `run`. It is cheap enough for the path of a request. */
  mayDelay(call: WaitingCall): boolean {
    return this.heldCount > 0 || (mayDependOnCopy(call) && this.#isBehind);
  }

  get #isBehind(): boolean {
    return this.#startup.delaysReads || this.#needsCatchUpFor(this.#engine.lag.laggedAt);
  }

  /** Whether this peer has stalled, and has not caught up yet. */
  get isRecovering(): boolean {
    const { stalledAt } = this.#engine.lag;
    return stalledAt > this.#lastCatchUpAt && this.#needsCatchUpFor(stalledAt);
  }

  /** Whether reads have recently waited because of a stall. */
  get hasDelayedReads(): boolean {
    return performance.now() - this.#stalledReadAt < MAX_LAG_AGE_MS;
  }

  /** Calls `listener` after each catch-up, until the returned function is called. */
  onCaughtUp(listener: () => void): () => void {
    this.#caughtUpListeners.add(listener);
    return () => void this.#caughtUpListeners.delete(listener);
  }

  /** Calls `listener` repeatedly while a catch-up waits for new links. */
  onAwaitingLinks(listener: () => void): void {
    this.#linkWaitListeners.push(listener);
  }

  #needsCatchUpFor(laggedAt: number): boolean {
    if (laggedAt <= this.#lastFullCatchUpAt) return false;
    const isInFirstCatchUp = this.#isRunning && laggedAt > this.#lastCatchUpAt;
    const ageMs = performance.now() - Math.max(laggedAt, this.#recoveredAt);
    if (ageMs > MAX_LAG_AGE_MS && !isInFirstCatchUp) return false;
    const { inspector } = this.#engine;
    // A peer that cannot store cannot catch up.
    if (!inspector.canStore) return false;
    // The catch-up of a starting peer comes first.
    return !this.#startup.isPending || inspector.measureCatchUp().hasClusterData;
  }

  /** Runs `next` once the call may start, synchronously if possible. @throws `CATCHING_UP` */
  run<C extends WaitingCall, T>(call: C, next: (call: C) => MaybePromise<T>): MaybePromise<T> {
    const mayMissWrites = mayDependOnCopy(call) && this.#isBehind;
    const mustWait = mayMissWrites && dependsOnCopy(call, this.#engine, this.#startup.delaysReads);
    return mustWait ? this.#awaitStart(call, next) : this.#follow(call, next);
  }

  /** Waits as a plain read of the embedded peer does. @throws `CATCHING_UP` */
  whenCaughtUp(): MaybePromise<void> {
    return this.#awaitStart(createOwnCall(), () => undefined);
  }

  #awaitStart<C extends WaitingCall, T>(call: C, next: (call: C) => MaybePromise<T>): MaybePromise<T> {
    if (!this.#startup.delaysReads) return this.#awaitRound(call, next);
    // A long transfer is a lag too, during which the writers may have skipped this peer.
    const resume = (): MaybePromise<T> => this.#awaitRound(call, next);
    return this.#hold(call, resume, () => !this.#startup.delaysReads);
  }

  #awaitRound<C extends WaitingCall, T>(call: C, next: (call: C) => MaybePromise<T>): MaybePromise<T> {
    if (!this.#needsCatchUpFor(this.#engine.lag.laggedAt)) return this.#follow(call, next);
    const round = this.#selectRound(call.options);
    if (round <= this.#endedRound) return this.#follow(call, next);
    this.#countLaggedRead();
    return this.#hold(call, next, () => round <= this.#endedRound);
  }

  /** Returns a catch-up that starts after the call. The retry of a client thus continues its wait. */
  #selectRound(options: Options): number {
    const startedAt = findDeadline(options)?.startedAt ?? Infinity;
    if (startedAt < this.#lastCatchUpAt) return this.#endedRound;
    return startedAt < this.#roundStartedAt ? this.#round : this.#requestRound();
  }

  #follow<C extends WaitingCall, T>(call: C, next: (call: C) => MaybePromise<T>): MaybePromise<T> {
    return this.#calls.blocks(call) ? this.#hold(call, next, IS_OVER) : next(call);
  }

  /** After a stall that may have closed the links, resolves when there are new ones. Otherwise returns `undefined`. */
  whenRelinked(): Promise<void> | undefined {
    const { timedOutAt } = this.#engine.lag;
    if (timedOutAt <= this.#lastCatchUpAt || !this.#needsCatchUpFor(timedOutAt)) return undefined;
    const round = this.#requestRound();
    const isOver = (): boolean => round <= this.#endedRound;
    const call = { ...createOwnCall(), options: { timeoutMs: MAX_RELINK_WAIT_MS } };
    const wait = { isOver, createTimeoutError: createCatchingUpError, holdsKeys: true };
    // The wait never fails a write.
    return this.#calls.hold(call, () => undefined, wait).catch(() => undefined);
  }

  #countLaggedRead(): void {
    const now = performance.now();
    this.laggedReads++;
    if (now - this.#engine.lag.stalledAt < MAX_LAG_AGE_MS) this.#stalledReadAt = now;
  }

  #hold<C extends WaitingCall, T>(
    call: C,
    next: (call: C) => MaybePromise<T>,
    isOver: () => boolean,
  ): Promise<T> {
    const { callerId } = call.caller.auth;
    if (!this.#share.hasRoom(callerId, 1)) throw createCatchingUpError();
    this.#share.charge(callerId, 1);
    const onEnd = (): void => this.#share.charge(callerId, -1);
    const connection = call.caller.disconnectSignal?.();
    const isRemoteWrite = connection && call.operation.traits?.isWrite;
    const start = isRemoteWrite ? refuseIfAbandoned(connection, call.options, () => next(call)) : next;
    const wait = { isOver, onEnd, createTimeoutError: createCatchingUpError, holdsKeys: true };
    return this.#calls.hold(call, start, wait);
  }

  /** The feeds of this peer wait for the catch-up too, and they make no calls. */
  onStall(): void {
    if (this.isRecovering) this.#requestRound();
  }

  /** Returns the next catch-up, because a running one may have asked the neighbours too early. */
  #requestRound(): number {
    this.#neededRound = this.#round + 1;
    if (!this.#isRunning) void this.#runRounds();
    return this.#neededRound;
  }

  async #runRounds(): Promise<void> {
    this.#isRunning = true;
    // The calls that arrive together share the first catch-up.
    await Promise.resolve();
    while (this.#round < this.#neededRound) {
      this.#round++;
      await this.#catchUp();
      this.#endedRound = this.#round;
      this.#calls.notify();
      for (const listener of this.#caughtUpListeners) listener();
    }
    this.#isRunning = false;
  }

  async #catchUp(): Promise<void> {
    const startedAt = performance.now();
    this.#roundStartedAt = startedAt;
    const wasSkipped = this.#engine.inspector.isSkippedByWriters;
    const expectsLinks = this.#engine.lag.timedOutAt > this.#lastCatchUpAt;
    const onAwaitingLinks = (): void => this.#linkWaitListeners.forEach((listener) => listener());
    // After a failure of the store or the replica, the reads report that failure themselves.
    await catchUpAfterLag(this.#engine, expectsLinks, onAwaitingLinks).catch(() => undefined);
    if (this.#engine.lag.laggedAt > this.#lastCatchUpAt) this.#recoveredAt = performance.now();
    this.#lastCatchUpAt = startedAt;
    // While a writer skips this peer, it confirms writes that are still in transit.
    const isSkipped = this.#engine.inspector.isSkippedByWriters;
    if (!wasSkipped && !isSkipped) this.#lastFullCatchUpAt = startedAt;
  }
}

/** After a further pause of this process, the client may have given up, and written a newer value elsewhere. */
function refuseIfAbandoned<T>(connection: AbortSignal, options: Options, write: () => T): () => T {
  const deadline = performance.now() + getRemainingMs(options);
  return () => {
    if (connection.aborted || performance.now() >= deadline) throw createCatchingUpError();
    return write();
  };
}

/** The details make a library client repeat the call until its deadline, at any peer. */
const createCatchingUpError = (): RumeurError =>
  new RumeurError(
    'CATCHING_UP',
    'this peer has not fetched the writes that it missed before its start or during a stall',
    {
      hint: "the call had no effect: retry, use another peer, or pass consistency: 'stale' to accept outdated values",
      details: NOT_STARTED,
    },
  );
