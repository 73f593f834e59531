import QuickLRU from 'quick-lru';
import { getOrCreate } from '../../model/base/collections.js';
import { type Rate, TokenBucket } from '../../model/base/token-bucket.js';
import type { Link } from '../../protocol/link-state.js';

/** Spends `units` and returns `true`, or returns `false` without spending if the budget is exhausted. */
export function trySpend(budget: TokenBucket, now: number, units: number): boolean {
  if (budget.readyAt(now) > now) return false;
  budget.spend(now, units);
  return true;
}

/** Limits what this peer sends on each link. See docs/internals/gossip.md#rate-limits. */
export class LinkQuotas {
  readonly #rate: Rate;
  readonly #budgets = new WeakMap<Link, TokenBucket>();

  constructor(rate: Rate) {
    this.#rate = rate;
  }

  get(link: Link): TokenBucket {
    return getOrCreate(this.#budgets, link, () => new TokenBucket(link.openedAt, this.#rate));
  }
}

/** For this long after a warning, repeats of that warning are logged at `debug` level. */
const REPEAT_MS = 600_000;
/** At least this many distinct warnings are remembered. */
const MIN_TRACKED = 512;

/** Lowers the level of repeated warnings, so that a peer that keeps reconnecting cannot flood the log. */
export class LogThrottle {
  readonly #loggedAt = new QuickLRU<string, number>({ maxSize: MIN_TRACKED });

  /**
   * Returns `warn` at most once in ten minutes for each combination of kind and subject, and `debug`
   * otherwise.
   */
  level(subject: string, kind: string, now: number): 'warn' | 'debug' {
    const key = `${kind} ${subject}`;
    const loggedAt = this.#loggedAt.get(key) ?? -Infinity;
    if (now - loggedAt < REPEAT_MS) return 'debug';
    this.#loggedAt.set(key, now);
    return 'warn';
  }
}
