import type { PeerSummary } from '../../contract/schemas/diagnostics.ts';
import { SECOND_MS } from '../../model/base/time-units.ts';

const MAX_THROTTLED_CALLERS = 16;
/** A caller that reaches its limit in fewer separate seconds has only made a burst or two. */
const MIN_SECONDS = 3;
const RECOVERY_MS = 10_000;

type ThrottledCaller = NonNullable<PeerSummary['throttled']>[number];

interface Period {
  readonly caller: ThrottledCaller;
  /** The number of separate seconds in which the caller has reached its limit. */
  seconds: number;
  /** When the last of those seconds began. */
  lastAt: number;
}

/** The callers that a quota currently delays or rejects. */
export class ThrottledCallers {
  readonly #periods = new Map<string, Period>();

  /** Call it for each request of a caller that is at a limit. A full table keeps its earlier callers. */
  add(caller: ThrottledCaller): void {
    const now = performance.now();
    for (const [key, { lastAt }] of this.#periods) {
      if (now - lastAt >= RECOVERY_MS) this.#periods.delete(key);
    }
    const key = `${caller.limit} ${caller.token}`;
    const period = this.#periods.get(key);
    if (!period) {
      const hasRoom = this.#periods.size < MAX_THROTTLED_CALLERS;
      if (hasRoom) this.#periods.set(key, { caller, seconds: 1, lastAt: now });
      return;
    }
    if (now - period.lastAt < SECOND_MS) return;
    period.seconds++;
    period.lastAt = now;
  }

  list(): ThrottledCaller[] {
    const now = performance.now();
    return [...this.#periods.values()]
      .filter(({ seconds, lastAt }) => seconds >= MIN_SECONDS && now - lastAt < RECOVERY_MS)
      .map(({ caller }) => caller);
  }
}
