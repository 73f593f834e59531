/**
 * The counters of one rate limiter, which spare most requests a round trip by reserving counts ahead.
 *
 * Every count is stored before it admits a request. One peer decides all increments of a key, so each increment
 * owns the totals between the old and the new sum. A busy process adds more than its request costs, and gives the
 * other totals to its next requests. No total is given out twice, so at most `limit` requests get one within the
 * limit. A count that is reserved and never used only refuses a request early.
 *
 * Only a total from the peer rejects a request, so a reset or a refund in another process unblocks a key at once.
 */
import QuickLRU from 'quick-lru';
import { checkOptionNames, checkString } from '../../contract/key-value-validation.ts';
import { MAX_TIMER_MS } from '../../contract/limits.ts';
import { invalidArgument, type RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { checkInteger, type StoreOptions } from '../arguments.ts';
import { createWarner } from '../create-warner.ts';
import { hasCode } from './has-code.ts';
import { chooseAhead, getMaxAhead, Reservation } from './reservation.ts';
import type { RateLimitUsage, WindowCounters } from './window-counters.ts';

const DEFAULT_SYNC_INTERVAL_MS = 10_000;
/** QuickLRU keeps up to twice this number. The reserved counts of a forgotten key stay unused. */
const MAX_RECENT_WINDOWS = 20_000;
/** The policy is read again, because a read can fail and a bucket can be replaced. */
const POLICY_INTERVAL_MS = 60_000;

/** The options of a rate limit store. */
export interface RateLimitStoreOptions extends StoreOptions {
  /**
   * The prefix of all keys. Limiters with the same prefix share their counts. Default:
   * `rate-limit:<limit>/<window>:`, and `rate-limit:<limit>/<window>/<n>:` for the nth limiter with these settings.
   */
  readonly prefix?: string | undefined;
  /**
   * In a `counter` bucket, a process reserves the counts that a key is likely to use in this many milliseconds,
   * up to 5% of the limit. 0 reserves nothing, and writes every request. Default 10,000.
   */
  readonly syncIntervalMs?: number | undefined;
  /** Receives the errors that fail no request, such as a failed read of the policy. Default: a process warning. */
  readonly onError?: ((error: RumeurError) => void) | undefined;
}

export interface CounterSettings {
  readonly prefix: string | undefined;
  readonly syncIntervalMs: number;
  readonly onError: (error: RumeurError) => void;
}

export const COUNTER_OPTION_NAMES: readonly string[] = ['bucket', 'prefix', 'syncIntervalMs', 'onError'];

/** @throws `ARGUMENT_INVALID` */
export function parseCounterOptions(options: RateLimitStoreOptions): CounterSettings {
  checkOptionNames(options, COUNTER_OPTION_NAMES);
  const { prefix, syncIntervalMs = DEFAULT_SYNC_INTERVAL_MS, onError = createWarner('Rate limit') } = options;
  if (prefix !== undefined) checkString(prefix, '"prefix"');
  checkInteger('syncIntervalMs', syncIntervalMs, 0, MAX_TIMER_MS);
  if (typeof onError !== 'function') throw invalidArgument('"onError" must be a function');
  return { prefix, syncIntervalMs, onError };
}

export class ReservingCounters {
  readonly #counters: WindowCounters;
  readonly #settings: CounterSettings;
  readonly #recent = new QuickLRU<string, Reservation>({ maxSize: MAX_RECENT_WINDOWS });
  /** Undefined until the policy is known. */
  #isCounterBucket: boolean | undefined;
  #policyReadAt = -Infinity;

  constructor(counters: WindowCounters, settings: CounterSettings) {
    this.#counters = counters;
    this.#settings = settings;
  }

  /** The total includes the counts that other processes have reserved. */
  async read(id: unknown): Promise<RateLimitUsage | undefined> {
    const reservation = this.#find(id);
    return withoutReserved(await this.#counters.read(id), reservation);
  }

  /** @param limit 0 if it is unknown */
  async add(id: unknown, cost: number, windowMs: number, limit: number): Promise<RateLimitUsage> {
    if (!this.#mayReserve(limit)) return this.#counters.add(id, cost, windowMs);
    const previous = this.#find(id);
    if (previous?.covers(cost, limit)) return previous.take(cost);
    const usage = await this.#reserve(id, cost, windowMs, limit).take(cost);
    await this.#refreshPolicy(id);
    return usage;
  }

  /** Does nothing if the key has no window. */
  async refund(id: unknown, cost: number): Promise<RateLimitUsage | undefined> {
    const reservation = this.#find(id);
    if (reservation?.canTakeBack(cost)) return reservation.takeBack(cost);
    // The counts that this process can still use must remain in the stored total.
    const usage = await this.#counters.refund(id, cost, reservation?.left ?? 0);
    reservation?.lowerTotals(cost);
    return withoutReserved(usage, reservation);
  }

  reset(id: unknown): Promise<void> {
    this.#recent.delete(String(id));
    return this.#counters.reset(id);
  }

  resetAll(): Promise<void> {
    this.#recent.clear();
    return this.#counters.resetAll();
  }

  #mayReserve(limit: number): boolean {
    if (this.#settings.syncIntervalMs === 0 || this.#isCounterBucket === false) return false;
    return getMaxAhead(limit) > 0;
  }

  #find(id: unknown): Reservation | undefined {
    const reservation = this.#recent.get(String(id));
    return reservation?.isCurrent ? reservation : undefined;
  }

  #reserve(id: unknown, cost: number, windowMs: number, limit: number): Reservation {
    const previous = this.#find(id);
    const reservesAhead = previous !== undefined && this.#isCounterBucket;
    const ahead = reservesAhead ? chooseAhead(previous, cost, limit, this.#settings.syncIntervalMs) : 0;
    const write = (amount: number): Promise<RateLimitUsage> =>
      this.#counters.add(id, amount, windowMs, this.#isCounterBucket);
    const reservation = new Reservation({ cost, ahead, limit, previous }, write);
    this.#recent.set(String(id), reservation);
    return reservation;
  }

  async #refreshPolicy(id: unknown): Promise<void> {
    if (performance.now() - this.#policyReadAt < POLICY_INTERVAL_MS) return;
    this.#policyReadAt = performance.now();
    try {
      this.#isCounterBucket = await this.#counters.isCounterBucket(id);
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
}

function withoutReserved(
  usage: RateLimitUsage | undefined,
  reservation: Reservation | undefined,
): RateLimitUsage | undefined {
  if (!usage || !reservation?.belongsTo(usage)) return usage;
  return { ...usage, totalHits: Math.max(0, usage.totalHits - reservation.left) };
}
