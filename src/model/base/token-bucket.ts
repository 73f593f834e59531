/** How much may be used: `most` units at once, and what was used comes back at `perMs` units a millisecond. */
export interface Rate {
  readonly burst: number;
  readonly perMs: number;
}

/**
 * Keeps somebody to a rate. Something may be done while a unit is left, and what it costs may be known only afterwards:
 * then the debt is paid off before the next one.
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
    return Math.min(this.#rate.burst, this.#tokens + (now - this.#updatedAt) * this.#rate.perMs);
  }

  /** The first moment, not before `now`, at which a unit is left. */
  readyAt(now: number): number {
    if (this.#countTokens(now) >= 1) return now;
    return Math.ceil(this.#updatedAt + (1 - this.#tokens) / this.#rate.perMs);
  }

  /** Whether nothing of what was used counts any more. */
  isFull(now: number): boolean {
    return this.#countTokens(now) >= this.#rate.burst;
  }

  /** @returns whether a unit is left after that */
  spend(now: number, units: number): boolean {
    this.#tokens = this.#countTokens(now) - units;
    this.#updatedAt = now;
    return this.#tokens >= 1;
  }
}
