import { getOrCreate } from './collections.ts';

/** The size of a token bucket (`burst`) and its refill rate in tokens per millisecond. */
export interface Rate {
  readonly burst: number;
  readonly perMs: number;
}

/**
 * A token bucket whose balance may go negative. An action may start whenever at least one token is left, and
 * may be charged its full cost afterwards. The next action then waits until the bucket has refilled to one
 * token.
 */
export class TokenBucket {
  readonly #rate: Rate;
  #tokens: number;
  #updatedAt: number;

  constructor(now: number, rate: Rate) {
    this.#rate = rate;
    this.#tokens = rate.burst;
    this.#updatedAt = now;
  }

  #countTokens(now: number): number {
    const refilled = (now - this.#updatedAt) * this.#rate.perMs;
    return Math.min(this.#rate.burst, this.#tokens + refilled);
  }

  /** Returns the earliest time, not before `now`, at which this many tokens are available. */
  readyAt(now: number, tokens = 1): number {
    if (this.#countTokens(now) >= tokens) return now;
    const refillMs = (tokens - this.#tokens) / this.#rate.perMs;
    return Math.ceil(this.#updatedAt + refillMs);
  }

  /** Whether the bucket has refilled completely. */
  isFull(now: number): boolean {
    return this.#countTokens(now) >= this.#rate.burst;
  }

  /** Spends one token and returns `true`, or returns `false` if none is left. */
  trySpend(now: number): boolean {
    if (this.readyAt(now) > now) return false;
    this.spend(now, 1);
    return true;
  }

  spend(now: number, units: number): void {
    this.#tokens = this.#countTokens(now) - units;
    this.#updatedAt = now;
  }
}

/** One token bucket for each owner, such as a link. A bucket starts full, and ends with its owner. */
export class TokenBuckets<Owner extends object> {
  readonly #rate: Rate;
  readonly #buckets = new WeakMap<Owner, TokenBucket>();

  constructor(rate: Rate) {
    this.#rate = rate;
  }

  get(owner: Owner): TokenBucket {
    return getOrCreate(this.#buckets, owner, () => new TokenBucket(0, this.#rate));
  }
}
