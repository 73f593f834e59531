/**
 * The one place where a peer holds a call that it has started. A stage that cannot run a call yet passes its
 * condition as a `Wait`. The call then has one place among the calls of its connection, and keeps that place if a
 * later stage makes it wait again.
 *
 * A call goes on when its wait is over, and no earlier call of its connection holds one of its keys. Calls of other
 * keys, buckets and connections do not wait for it.
 *
 * The tables `lagged_calls` and `session_waits` limit those two kinds of wait, and the limits on pending requests
 * bound the rest. The owner of a wait calls `notify` when the wait may be over. A timer also checks all waits.
 */
import type { MaybePromise } from '../plumbing/async/maybe-promise.ts';
import { listKeys, namesKeys, type SpecWithTraits } from '../contract/operations/operation-table.ts';
import { getBucket, type Options } from '../contract/shared-options.ts';
import { type RumeurError, toRumeurError } from '../model/base/errors.ts';
import { getWaitMs, type WaitingCaller, withDeadline } from './call-waits.ts';

const CHECK_INTERVAL_MS = 50;
/** A late timer counts at most this much as running time, so that a pause of this process uses up no wait. */
const MAX_COUNTED_INTERVAL_MS = 100;

export interface WaitingCall {
  readonly operation: Pick<SpecWithTraits, 'traits'>;
  readonly caller: WaitingCaller & {
    readonly auth: { readonly callerId?: string | undefined };
    /** The signal identifies the connection. The calls of the embedded peer have none. */
    disconnectSignal?(): AbortSignal;
  };
  readonly args: readonly unknown[];
  /** The queue replaces them with options that have the deadline. The next stage must use those. */
  options: Options;
  /** Set while the peer does not know the shards of the call. Only the name of its bucket then orders it. */
  readonly unroutedBucket?: string | undefined;
  /** The queue sets it to the time at which the call first had to wait, from `performance.now`. */
  heldAt?: number | undefined;
}

export interface Wait {
  /** It runs at every check, so keep it fast. An exception rejects the call. */
  isOver(): boolean;
  /**
   * Whether later calls of the same keys wait behind this call. That is unnecessary if each call that must follow
   * this one has a wait that ends no earlier.
   */
  readonly holdsKeys: boolean;
  /**
   * If present, the call fails with this error once it has waited for `getWaitMs`, also for an earlier call. Only the
   * time in which the process runs counts.
   */
  readonly createTimeoutError?: () => RumeurError;
  /** Runs when the call leaves the queue. */
  readonly onEnd?: () => void;
}

type Connection = AbortSignal | undefined;

/** What orders a call among the others of its connection. */
interface Claims {
  /** The names that it holds while it waits. */
  readonly held: readonly string[];
  /** The names that no earlier call may hold. */
  readonly needed: readonly string[];
}

interface Entry extends Claims {
  readonly connection: Connection;
  readonly callerId: string | undefined;
  readonly wait: Wait | undefined;
  /** On the clock of `WaitingCalls.#runningMs`. */
  readonly timeoutAt: number;
  /** False once the call waits only for earlier calls. */
  isWaiting: boolean;
  error?: RumeurError | undefined;
  /** Runs the next stage, or rejects the call with `error`. */
  readonly settle: () => void;
}

export class WaitingCalls {
  /** Oldest first. */
  #entries: Entry[] = [];
  readonly #heldNames = new Map<Connection, Set<string>>();
  /** The entries that hold no keys, by caller id. */
  readonly #keyless = new Map<string | undefined, Entry[]>();
  #timer: NodeJS.Timeout | undefined;
  #tickedAt = 0;
  #runningMs = 0;
  #isCheckQueued = false;
  #isStarting = false;

  get isEmpty(): boolean {
    return this.#entries.length === 0;
  }

  /** Whether the call must wait for an earlier one. */
  blocks(call: WaitingCall): boolean {
    if (this.#heldNames.size === 0) return false;
    const connection = call.caller.disconnectSignal?.();
    return this.#heldNames.has(connection) && this.#isHeld(connection, listClaims(call));
  }

  /** Runs `next` when it is the call's turn, and `wait` is over. Without a wait, that may be at once. */
  run<C extends WaitingCall, T>(call: C, next: (call: C) => MaybePromise<T>, wait?: Wait): MaybePromise<T> {
    return wait || this.blocks(call) ? this.hold(call, next, wait) : next(call);
  }

  /** Like `run`, but always returns a promise. */
  hold<C extends WaitingCall, T>(call: C, next: (call: C) => MaybePromise<T>, wait?: Wait): Promise<T> {
    call.heldAt ??= performance.now();
    call.options = withDeadline(call.caller, call.options);
    return new Promise((resolve, reject) => {
      const settle = (): void => {
        wait?.onEnd?.();
        try {
          if (entry.error) reject(entry.error);
          else resolve(next(call));
        } catch (thrown) {
          reject(toRumeurError(thrown));
        }
      };
      const entry: Entry = {
        ...listClaims(call),
        connection: call.caller.disconnectSignal?.(),
        callerId: call.caller.auth.callerId,
        timeoutAt: wait?.createTimeoutError
          ? this.#runningMs + getWaitMs(call.caller, call.options)
          : Infinity,
        isWaiting: wait !== undefined,
        wait,
        settle,
      };
      this.#add(entry);
      if (!this.#timer) this.#startTimer();
    });
  }

  /** Holds a call until `event` has resolved. If it rejects, so does the call. */
  holdUntil<V, T>(
    call: WaitingCall,
    event: Promise<V>,
    next: (value: V) => MaybePromise<T>,
    { holdsKeys }: Pick<Wait, 'holdsKeys'>,
  ): Promise<T> {
    let outcome: PromiseSettledResult<V> | undefined;
    void Promise.allSettled([event]).then(([settled]) => {
      outcome = settled;
      this.notify();
    });
    const start = (): MaybePromise<T> => {
      if (outcome?.status === 'fulfilled') return next(outcome.value);
      throw outcome?.reason;
    };
    return this.hold(call, start, { holdsKeys, isOver: () => outcome !== undefined });
  }

  /** Checks the waits in a microtask, because a call must not start inside the replica loop. */
  notify(): void {
    if (this.isEmpty || this.#isCheckQueued) return;
    this.#isCheckQueued = true;
    queueMicrotask(() => {
      this.#isCheckQueued = false;
      this.#check(this.#entries);
    });
  }

  /** Checks one caller's waits that hold no keys. Checking all waits would let one caller slow down the others. */
  checkCaller(callerId: string | undefined): void {
    // `#startCalls` has already started or requeued the earlier calls.
    if (this.#isStarting) return;
    this.#check(this.#keyless.get(callerId) ?? []);
  }

  #check(entries: readonly Entry[]): void {
    let hasEnded = false;
    for (const entry of entries) {
      if (this.#update(entry)) hasEnded = true;
    }
    if (hasEnded) this.#startCalls();
  }

  /** Returns whether the wait of the entry has just ended, or its time has run out. */
  #update(entry: Entry): boolean {
    const { wait, isWaiting, timeoutAt } = entry;
    try {
      if (isWaiting && wait?.isOver()) {
        entry.isWaiting = false;
        return true;
      }
    } catch (thrown) {
      entry.error = toRumeurError(thrown);
      return true;
    }
    if (this.#runningMs < timeoutAt) return false;
    entry.error = wait?.createTimeoutError?.();
    return true;
  }

  /** Rebuilds the queue in order. A call that starts, and that its next stage holds again, thus keeps its place. */
  #startCalls(): void {
    const entries = this.#entries;
    this.#entries = [];
    this.#heldNames.clear();
    this.#keyless.clear();
    this.#isStarting = true;
    for (const entry of entries) {
      const mustWait = entry.isWaiting || this.#isHeld(entry.connection, entry);
      if (mustWait && !entry.error) this.#add(entry);
      else entry.settle();
    }
    this.#isStarting = false;
    if (!this.isEmpty) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #add(entry: Entry): void {
    this.#entries.push(entry);
    if (entry.isWaiting && entry.wait?.holdsKeys === false) {
      this.#keyless.getOrInsertComputed(entry.callerId, () => []).push(entry);
      return;
    }
    const names = this.#heldNames.getOrInsertComputed(entry.connection, () => new Set<string>());
    for (const name of entry.held) names.add(name);
  }

  #isHeld(connection: Connection, { needed }: Claims): boolean {
    const names = this.#heldNames.get(connection);
    return names !== undefined && needed.some((name) => names.has(name));
  }

  #startTimer(): void {
    this.#tickedAt = performance.now();
    this.#timer = setInterval(() => {
      const now = performance.now();
      this.#runningMs += Math.min(MAX_COUNTED_INTERVAL_MS, now - this.#tickedAt);
      this.#tickedAt = now;
      this.#check(this.#entries);
    }, CHECK_INTERVAL_MS);
  }
}

const NO_CLAIMS: Claims = { held: [], needed: [] };

/** A scan or a bulk delete follows all calls of its bucket. Only a bulk delete also precedes those of any key. */
function listClaims({ operation, args, options, unroutedBucket }: WaitingCall): Claims {
  if (unroutedBucket !== undefined) {
    return { held: [`unrouted ${unroutedBucket}`], needed: [`unrouted ${unroutedBucket}`] };
  }
  const { traits } = operation;
  if (!traits) return NO_CLAIMS;
  const bucket = getBucket(options);
  const someKey = `some ${bucket}`;
  const allKeys = `all ${bucket}`;
  if (namesKeys(traits)) {
    const keys = listKeys(args).map((key) => `key ${bucket} ${key}`);
    return { held: [...keys, someKey], needed: [...keys, allKeys] };
  }
  if (traits.subject !== 'range' && traits.subject !== 'prefix') return NO_CLAIMS;
  return { held: traits.isWrite ? [someKey, allKeys] : [someKey], needed: [someKey] };
}
