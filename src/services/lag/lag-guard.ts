/**
 * Keeps a peer that has lagged from answering reads with outdated values. See "After a lag" in
 * docs/internals/gossip.md.
 *
 * Visible writes skip a holder that needs more than a second. After a lag, a plain read therefore waits for a
 * catch-up that starts after its arrival. Links deliver in order, so the vectors of the neighbours then include
 * every write that was confirmed before the read. The wait is bounded, and never fails a read.
 */
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import { namesKeys } from '../../contract/operations/operation-table.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import type { Engine, EngineListener } from '../../runtime/engine.ts';
import { getRemainingMs, getWaitMs, type WaitingCaller } from '../call-waits.ts';
import type { WaitingCall, WaitingCalls } from '../waiting-calls.ts';
import { catchUpAfterLag, MAX_LAG_WAIT_MS } from './catch-up-after-lag.ts';

/** Beyond this number of waiting calls, further calls run without their catch-up. */
export const MAX_LAGGED_CALLS = 50_000;
/** A lag matters for this long. By then, the peer has had time to reconnect, and to catch up by itself. */
const MAX_LAG_AGE_MS = MAX_LAG_WAIT_MS;

/** A visible write waits this long for new links, which fits the default deadline of every client. */
const MAX_RELINK_WAIT_MS = 3_000;
/** The round of a call that only follows a waiting read. */
const NO_CATCH_UP = 0;

type GuardedCall = WaitingCall & { readonly caller: WaitingCaller };

/** Describes a wait of the peer itself, which names no keys. */
const createOwnCall = (connection?: AbortSignal): WaitingCall => ({
  operation: {},
  caller: { auth: {}, ...(connection && { disconnectSignal: () => connection }) },
  args: [],
  options: {},
});

export interface LagGuardDependencies {
  readonly engine: Engine;
  readonly catchUp: { readonly isPending: boolean };
  readonly waitingCalls: WaitingCalls;
  readonly tables: TableRegistry;
}

export class LagGuard implements EngineListener {
  /** The number of reads that have waited. */
  laggedReads = 0;
  readonly #engine: Engine;
  readonly #startup: LagGuardDependencies['catchUp'];
  readonly #calls: WaitingCalls;
  readonly #caughtUpListeners = new Set<() => void>();
  readonly #linkWaitListeners: (() => void)[] = [];
  #heldCount = 0;
  /** The catch-up that started last, the one that ended last, and the last one that a call needs. */
  #round = 0;
  #endedRound = 0;
  #neededRound = 0;
  #isRunning = false;
  /** The start of the last catch-up during which no writer skipped this peer. It ends each earlier lag. */
  #lastFullCatchUpAt = -Infinity;
  /** The start of the last catch-up that has ended. */
  #lastCatchUpAt = -Infinity;
  #stalledReadAt = -Infinity;

  constructor({ engine, catchUp, waitingCalls, tables }: LagGuardDependencies) {
    this.#engine = engine;
    this.#startup = catchUp;
    this.#calls = waitingCalls;
    tables.register('lagged_calls', MAX_LAGGED_CALLS, () => this.#heldCount);
  }

  /** Whether the call must pass through `run`. It is cheap enough for the path of a request. */
  mayDelay(call: WaitingCall): boolean {
    return this.#heldCount > 0 || this.#needsCatchUp(call);
  }

  #needsCatchUp({ operation: { traits }, options }: WaitingCall): boolean {
    if (!traits) return false;
    const { subject, isWrite } = traits;
    // A stale read gives up the guarantee, and a linearizable read has its own barrier.
    const isPlainRead = !isWrite && options.consistency === undefined;
    // `clear` deletes the keys that it finds in the local copy.
    const readsCopy = subject === 'prefix' || (isPlainRead && (namesKeys(traits) || subject === 'range'));
    return readsCopy && this.#needsCatchUpFor(this.#engine.lag.laggedAt);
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
    if (laggedAt <= this.#lastFullCatchUpAt || performance.now() - laggedAt > MAX_LAG_AGE_MS) return false;
    const { inspector } = this.#engine;
    // A peer that cannot store cannot catch up.
    if (!inspector.canStore) return false;
    // A starting peer answers plain reads at once, because its first transfer may take minutes.
    return !this.#startup.isPending || inspector.measureCatchUp().hasClusterData;
  }

  /** Runs `next` once the call may start, synchronously if possible. */
  run<C extends GuardedCall, T>(call: C, next: (call: C) => MaybePromise<T>): MaybePromise<T> {
    const { operation, caller, options } = call;
    const needsCatchUp = this.#needsCatchUp(call);
    if (!needsCatchUp && !this.#calls.blocks(call)) return next(call);
    if (needsCatchUp) this.#countLaggedRead();
    const round = needsCatchUp ? this.#requestRound() : NO_CATCH_UP;
    const maxWaitMs = getWaitMs(caller, options);
    const connection = caller.disconnectSignal?.();
    const isWrite = operation.traits?.isWrite;
    const start =
      isWrite && connection ? refuseIfAbandoned(connection, getRemainingMs(options), () => next(call)) : next;
    if (this.#heldCount < MAX_LAGGED_CALLS) return this.#hold(call, round, maxWaitMs, start);
    // The table is full. A wait of 0 ms ends the earlier waits of this connection, which makes room for others.
    this.#calls.notify();
    return this.#hold(call, round, 0, start);
  }

  /** Waits as a plain read of the embedded peer does. */
  whenCaughtUp(): MaybePromise<void> {
    if (!this.#needsCatchUpFor(this.#engine.lag.laggedAt)) return;
    this.#countLaggedRead();
    return this.#hold(createOwnCall(), this.#requestRound(), MAX_LAG_WAIT_MS, () => undefined);
  }

  /** After a stall that may have closed the links, resolves when there are new ones. Otherwise returns `undefined`. */
  whenRelinked(): Promise<void> | undefined {
    const { timedOutAt } = this.#engine.lag;
    if (timedOutAt <= this.#lastCatchUpAt || !this.#needsCatchUpFor(timedOutAt)) return undefined;
    // On the connection of the embedded peer, this short wait would end the waits of its reads.
    const call = createOwnCall(new AbortController().signal);
    return this.#hold(call, this.#requestRound(), MAX_RELINK_WAIT_MS, () => undefined);
  }

  #countLaggedRead(): void {
    const now = performance.now();
    this.laggedReads++;
    if (now - this.#engine.lag.stalledAt < MAX_LAG_AGE_MS) this.#stalledReadAt = now;
  }

  #hold<C extends WaitingCall, T>(
    call: C,
    round: number,
    maxWaitMs: number,
    next: (call: C) => MaybePromise<T>,
  ): Promise<T> {
    this.#heldCount++;
    const start = (): MaybePromise<T> => {
      this.#heldCount--;
      return next(call);
    };
    return this.#calls.hold(call, start, {
      isOver: () => round <= this.#endedRound,
      maxWaitMs,
      holdsKeys: true,
    });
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
    const wasSkipped = this.#engine.inspector.isSkippedByWriters;
    const expectsLinks = this.#engine.lag.timedOutAt > this.#lastCatchUpAt;
    const onAwaitingLinks = (): void => this.#linkWaitListeners.forEach((listener) => listener());
    // After a failure of the store or the replica, the reads report that failure themselves.
    await catchUpAfterLag(this.#engine, expectsLinks, onAwaitingLinks).catch(() => undefined);
    this.#lastCatchUpAt = startedAt;
    // While a writer skips this peer, it confirms writes that are still in transit.
    const isSkipped = this.#engine.inspector.isSkippedByWriters;
    if (!wasSkipped && !isSkipped) this.#lastFullCatchUpAt = startedAt;
  }
}

/** After a further pause of this process, the client may have given up, and written a newer value elsewhere. */
function refuseIfAbandoned<T>(connection: AbortSignal, remainingMs: number, write: () => T): () => T {
  const deadline = performance.now() + remainingMs;
  return () => {
    if (!connection.aborted && performance.now() < deadline) return write();
    throw new RumeurError('CATCHING_UP', 'this peer has stalled while the write was waiting', {
      hint: 'the write was not applied: retry, or use another peer',
    });
  };
}
