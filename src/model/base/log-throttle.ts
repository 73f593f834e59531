import QuickLRU from 'quick-lru';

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
