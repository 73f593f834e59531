/**
 * Counts the requests of a rate limit in memory, and writes them to a `counter` bucket in the background.
 *
 * A request skips its write only while the unacknowledged counts of its key stay within 5% of the limit. Each
 * acknowledgement brings the peer's total. Once that total has reached the limit, the process therefore
 * admits at most 5% more, however slow the writes are. Only a total from the peer rejects a request, so a
 * reset or a refund in another process unblocks a key at once.
 */
import QuickLRU from 'quick-lru';
import { checkOptionNames, checkString } from '../../contract/key-value-validation.ts';
import { MAX_TIMER_MS } from '../../contract/limits.ts';
import { ERROR_TABLE } from '../../model/base/error-table.ts';
import { invalidArgument, type RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { checkInteger, type StoreOptions } from '../arguments.ts';
import { createWarner } from '../create-warner.ts';
import { encodeId } from './conversions.ts';
import { PacedQueue } from './paced-queue.ts';
import { type RateLimitUsage, WindowCounters, type WindowEnd } from './window-counters.ts';
import { hasCode } from './has-code.ts';
import type { StoreBucket } from './store-bucket.ts';

const DEFAULT_SYNC_INTERVAL_MS = 1000;
/** A process may hold one count for every 20 of the limit, which is 5%. */
const LIMIT_PER_HELD_COUNT = 20;
/** QuickLRU keeps up to twice this number. The next request of a forgotten key is written at once. */
const MAX_RECENT_WINDOWS = 20_000;
/** While this many background writes are waiting or running, the requests of other keys are written at once. */
const MAX_BACKGROUND_WRITES = 5000;
/** The policy is read again, because a read can fail and a bucket can be replaced. */
const POLICY_INTERVAL_MS = 60_000;

/** The options of a rate limit store. */
export interface RateLimitStoreOptions extends StoreOptions {
  /** The prefix of all keys. Stores with the same prefix share their counts. Default `rate-limit:<limit>/<window>:`. */
  readonly prefix?: string | undefined;
  /**
   * In a `counter` bucket, a process holds up to 5% of a key's limit in memory, and writes those counts within
   * this many milliseconds. Each process can therefore admit 5% more. 0 writes every request. Default 1,000.
   */
  readonly syncIntervalMs?: number | undefined;
  /** Receives the errors that have no caller, such as a failed background write. Default: a process warning. */
  readonly onError?: ((error: RumeurError) => void) | undefined;
}

export interface CounterSettings {
  readonly prefix: string | undefined;
  readonly syncIntervalMs: number;
  readonly onError: (error: RumeurError) => void;
}

interface LocalWindow {
  readonly key: string;
  /** The latest total from the peer. */
  stored: number;
  /** When the window ends, in milliseconds since 1970. `Infinity` until the first reply. */
  endsAt: number;
  /** The counts that are not sent yet. */
  held: number;
  /** The counts that are sent, but not acknowledged. */
  sending: number;
  replies: number;
  /** Whether the next request must ask the peer, because `stored` is unknown or the last write has failed. */
  mustWrite: boolean;
}

export const COUNTER_OPTION_NAMES: readonly string[] = ['bucket', 'prefix', 'syncIntervalMs', 'onError'];

/** Keeps the counts of different limits apart. A setting that is a function appears as 0. */
export function getDefaultPrefix(limit: unknown, windowMs: unknown): string {
  const numbers = [limit, windowMs].map((setting) => (typeof setting === 'number' ? setting : 0));
  return `rate-limit:${numbers.join('/')}:`;
}

/** @throws `ARGUMENT_INVALID` */
export function parseCounterOptions(options: RateLimitStoreOptions): CounterSettings {
  checkOptionNames(options, COUNTER_OPTION_NAMES);
  const { prefix, syncIntervalMs = DEFAULT_SYNC_INTERVAL_MS, onError = createWarner('Rate limit') } = options;
  if (prefix !== undefined) checkString(prefix, '"prefix"');
  checkInteger('syncIntervalMs', syncIntervalMs, 0, MAX_TIMER_MS);
  if (typeof onError !== 'function') throw invalidArgument('"onError" must be a function');
  return { prefix, syncIntervalMs, onError };
}

export class LocalCounters {
  readonly prefix: string;
  readonly #counters: WindowCounters;
  readonly #settings: CounterSettings;
  readonly #recent = new QuickLRU<string, LocalWindow>({ maxSize: MAX_RECENT_WINDOWS });
  readonly #queue: PacedQueue<LocalWindow>;
  #runningWrites = 0;
  /** Undefined until the policy is known. */
  #isCounterBucket: boolean | undefined;
  #policyReadAt = -Infinity;

  constructor(bucket: StoreBucket<number>, settings: CounterSettings, defaultPrefix: string) {
    this.prefix = settings.prefix ?? defaultPrefix;
    this.#counters = new WindowCounters(bucket);
    this.#settings = settings;
    this.#queue = new PacedQueue(settings.syncIntervalMs, (window) => void this.#writeHeld(window), bucket);
  }

  async read(id: string): Promise<RateLimitUsage | undefined> {
    const key = this.#toKey(id);
    const usage = await this.#counters.read(key);
    const window = this.#find(key);
    if (!usage || !window) return usage;
    // The read may or may not include the counts that are being sent.
    const atLeast = window.sending > 0 ? getTotal(window) : 0;
    return { ...usage, totalHits: Math.max(atLeast, usage.totalHits + window.held) };
  }

  /** @param limit 0 if it is unknown */
  async add(id: string, cost: number, windowMs: number, limit: number): Promise<RateLimitUsage> {
    const key = this.#toKey(id);
    const known = this.#find(key);
    if (known && this.#canHold(known, cost, limit)) {
      known.held += cost;
      this.#queue.add(key, known);
      return toUsage(known);
    }
    if (!known && !this.#countsLocally(limit)) return this.#counters.add(key, cost, { ttlMs: windowMs });
    const usage = await this.#write(known ?? this.#start(key), cost, { ttlMs: windowMs });
    await this.#refreshPolicy(key);
    return usage;
  }

  /** Does nothing if the key has no window. */
  async refund(id: string, cost: number): Promise<RateLimitUsage | undefined> {
    const key = this.#toKey(id);
    const window = this.#find(key);
    if (!window) return this.#counters.refund(key, cost);
    const fromHeld = Math.min(cost, window.held);
    window.held -= fromHeld;
    if (fromHeld === cost) return toUsage(window);
    const { replies } = window;
    const usage = await this.#counters.refund(key, cost - fromHeld);
    if (usage) applyReply(window, usage, replies);
    else window.mustWrite = true;
    return usage;
  }

  /** Moves the end of a window. Requires a leader bucket. */
  extend(id: string, ttlMs: number): Promise<void> {
    return this.#counters.extend(this.#toKey(id), ttlMs);
  }

  async reset(id: string): Promise<void> {
    const key = this.#toKey(id);
    this.#queue.delete(key);
    this.#recent.delete(key);
    await this.#counters.reset(key);
  }

  resetAll(): Promise<void> {
    this.#queue.clear();
    this.#recent.clear();
    return this.#counters.resetAll(this.prefix);
  }

  #countsLocally(limit: number): boolean {
    if (this.#settings.syncIntervalMs === 0 || this.#isCounterBucket === false) return false;
    return limit >= LIMIT_PER_HELD_COUNT;
  }

  #canHold(window: LocalWindow, cost: number, limit: number): boolean {
    if (!this.#isCounterBucket || window.mustWrite) return false;
    const isFull = this.#queue.size + this.#runningWrites >= MAX_BACKGROUND_WRITES;
    // A window with held counts already has its place in the queue.
    if (isFull && window.held === 0) return false;
    if (getTotal(window) + cost > limit) return false;
    return window.held + window.sending + cost <= limit / LIMIT_PER_HELD_COUNT;
  }

  #find(key: string): LocalWindow | undefined {
    const window = this.#recent.get(key) ?? this.#queue.get(key);
    return window && Date.now() < window.endsAt ? window : undefined;
  }

  #start(key: string): LocalWindow {
    const window = { key, stored: 0, endsAt: Infinity, held: 0, sending: 0, replies: 0, mustWrite: true };
    this.#recent.set(key, window);
    return window;
  }

  /** Writes the held counts and `cost`. After a refusal, the next request of the key carries the held counts. */
  async #write(window: LocalWindow, cost: number, end: WindowEnd): Promise<RateLimitUsage> {
    const { key, held, replies } = window;
    const amount = held + cost;
    this.#queue.delete(key);
    window.held = 0;
    window.sending += amount;
    try {
      const usage = await this.#counters.add(key, amount, end);
      applyReply(window, usage, replies);
      return usage;
    } catch (error) {
      // Writing the held counts twice would reject requests that are within the limit.
      if (!mayHaveCounted(toRumeurError(error))) window.held += held;
      window.mustWrite = true;
      throw error;
    } finally {
      window.sending -= amount;
    }
  }

  async #writeHeld(window: LocalWindow): Promise<void> {
    const { held, endsAt } = window;
    if (held === 0 || Date.now() >= endsAt) return;
    this.#runningWrites++;
    try {
      // `expiresAt` keeps a late write from starting another window.
      const { totalHits } = await this.#write(window, 0, { expiresAt: endsAt });
      // The total lacks the earlier counts, so the peer may have ended the window.
      if (totalHits <= held) window.mustWrite = true;
    } catch (error) {
      this.#report(error);
    } finally {
      this.#runningWrites--;
    }
  }

  async #refreshPolicy(key: string): Promise<void> {
    if (performance.now() - this.#policyReadAt < POLICY_INTERVAL_MS) return;
    this.#policyReadAt = performance.now();
    try {
      this.#isCounterBucket = await this.#counters.isCounterBucket(key);
    } catch (error) {
      this.#report(error);
    }
  }

  #report(error: unknown): void {
    // A request may still be in progress when the database closes.
    if (hasCode(error, 'CLOSED')) return;
    // A handler that throws or rejects must not end the process.
    Promise.resolve(toRumeurError(error))
      .then(this.#settings.onError)
      .catch((thrown: unknown) => process.emitWarning(String(thrown)));
  }

  /** A `keyGenerator` in plain JavaScript may return a numeric user id, or `undefined` for a missing header. */
  #toKey(id: unknown): string {
    return this.prefix + encodeId(String(id));
  }
}

function mayHaveCounted({ code }: RumeurError): boolean {
  // The client has found no peer. It reports a write that has lost its reply as `OUTCOME_UNKNOWN`.
  if (code === 'PEER_UNREACHABLE') return false;
  return ERROR_TABLE[code].mayHaveWritten === true;
}

const getTotal = ({ stored, held, sending }: LocalWindow): number => stored + held + sending;

function toUsage(window: LocalWindow): RateLimitUsage {
  return { totalHits: getTotal(window), resetTime: new Date(window.endsAt) };
}

/** @param repliesAtStart the value of `window.replies` when the call started */
function applyReply(window: LocalWindow, usage: RateLimitUsage, repliesAtStart: number): void {
  // The replies of concurrent calls can arrive in any order, so the highest total counts.
  const isConcurrent = window.replies !== repliesAtStart;
  if (isConcurrent && usage.totalHits < window.stored) return;
  window.replies++;
  window.stored = usage.totalHits;
  window.endsAt = usage.resetTime.getTime();
  window.mustWrite = false;
}
