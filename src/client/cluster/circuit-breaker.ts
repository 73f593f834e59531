/** The circuit breaker of one endpoint (Nygard, "Release It!", 2007). Times are values of `performance.now()`. */
import { addJitter } from '../../plumbing/async/retry.ts';
import { getBackoffMs } from '../../model/base/backoff.ts';
import { MAX_FAILURES } from '../client-limits.ts';

/** How long an open circuit waits before each probe. */
const HALF_OPEN_BACKOFF = { firstMs: 500, maxMs: 2_000 };

export class CircuitBreaker {
  #failures = 0;
  #halfOpenAt = 0;

  get isClosed(): boolean {
    return this.#failures < MAX_FAILURES;
  }

  allowsProbe(now: number): boolean {
    return this.isClosed || now >= this.#halfOpenAt;
  }

  recordSuccess(): void {
    this.#failures = 0;
  }

  recordFailure(now: number): void {
    this.#failures++;
    if (this.isClosed) return;
    const openings = this.#failures - MAX_FAILURES + 1;
    this.#halfOpenAt = now + addJitter(getBackoffMs(HALF_OPEN_BACKOFF, openings));
  }
}
