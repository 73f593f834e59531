import type { PeerSummary } from '../../contract/schemas/diagnostics.js';

const MAX_THROTTLED_CALLERS = 16;
/** A caller that is at its limit for a shorter time has only made a burst. */
const MIN_DURATION_MS = 1_000;
const RECOVERY_MS = 10_000;

type ThrottledCaller = NonNullable<PeerSummary['throttled']>[number];

/** The callers that a quota currently delays or rejects. */
export class ThrottledCallers {
  readonly #periods = new Map<string, { caller: ThrottledCaller; since: number; until: number }>();

  /** Call it for each request of a caller that is at a limit. A full table keeps its earlier callers. */
  add(caller: ThrottledCaller): void {
    const now = performance.now();
    for (const [key, { until }] of this.#periods) {
      if (now - until >= RECOVERY_MS) this.#periods.delete(key);
    }
    const key = `${caller.limit} ${caller.token}`;
    const period = this.#periods.get(key);
    if (period) {
      period.until = now;
    } else if (this.#periods.size < MAX_THROTTLED_CALLERS) {
      this.#periods.set(key, { caller, since: now, until: now });
    }
  }

  list(): ThrottledCaller[] {
    const now = performance.now();
    return [...this.#periods.values()]
      .filter(({ since, until }) => until - since >= MIN_DURATION_MS && now - until < RECOVERY_MS)
      .map(({ caller }) => caller);
  }
}
