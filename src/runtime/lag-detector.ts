/**
 * Notices that this peer was late in handling the messages of its neighbours. A message waits in the socket until
 * the event loop runs, and then in the inbox. A visible write skips a holder after a second, so the limits of both
 * waits add up to less than that: `RUN_INTERVAL_MS` plus twice `LAG_MS`.
 */

/** While the peer has links, its loop runs at least this often. A longer gap reveals a pause of the process. */
const RUN_INTERVAL_MS = 400;
/** A longer delay is a lag. */
const LAG_MS = 200;
/** A longer delay is also a stall. After a gap of the loop, a whole second has then passed. */
const STALL_MS = 600;
/** A process keeps pausing if its loop has this many gaps within the window. */
const REPEATED_PAUSES = 5;
const PAUSE_WINDOW_MS = 10_000;

/** The last times at which the peer was late, as values of `performance.now()`. */
export interface LagTimes {
  readonly laggedAt: number;
  readonly stalledAt: number;
  /** The last stall that was long enough for the neighbours to close their links. */
  readonly timedOutAt: number;
  /** Unlike the others, it lies ahead: until then, the process counts as one that keeps pausing. */
  readonly keepsPausingUntil: number;
}

export const NO_LAG: LagTimes = {
  laggedAt: -Infinity,
  stalledAt: -Infinity,
  timedOutAt: -Infinity,
  keepsPausingUntil: -Infinity,
};

export class LagDetector {
  readonly #linkTimeoutMs: number;
  #times = NO_LAG;
  #dueAt = Infinity;
  /** Since when the inbox has had received messages without a break. */
  #backlogSince = Infinity;
  /** The ends of the latest pauses, oldest first. */
  #pauses: number[] = [];

  /** @param linkTimeoutMs the shortest silence after which a neighbour may close its link */
  constructor(linkTimeoutMs: number) {
    this.#linkTimeoutMs = linkTimeoutMs;
  }

  /** When the loop must run next, even if it has no work. */
  get dueAt(): number {
    return this.#dueAt;
  }

  /** Includes a lag that still lasts, because a call may run before the loop does. */
  get times(): LagTimes {
    // A peer without links saves each read the cost of the clock.
    return this.#dueAt === Infinity ? this.#times : this.read(performance.now());
  }

  read(now: number): LagTimes {
    const delayMs = now - Math.min(this.#dueAt, this.#backlogSince);
    if (delayMs <= LAG_MS) return this.#times;
    const { stalledAt, timedOutAt, keepsPausingUntil } = this.#times;
    const hasStalled = delayMs > STALL_MS;
    const hasTimedOut = hasStalled && delayMs + RUN_INTERVAL_MS > this.#linkTimeoutMs;
    return {
      laggedAt: now,
      stalledAt: hasStalled ? now : stalledAt,
      timedOutAt: hasTimedOut ? now : timedOutAt,
      keepsPausingUntil,
    };
  }

  onReceived(): void {
    if (this.#backlogSince === Infinity) this.#backlogSince = performance.now();
  }

  /**
   * Call it before and after each run of the loop.
   * @returns whether the peer has just stalled
   */
  update(now: number, hasLinks: boolean, hasBacklog: boolean): boolean {
    this.#times = this.read(now);
    if (now - this.#dueAt > LAG_MS) this.#recordPause(now);
    this.#dueAt = hasLinks ? now + RUN_INTERVAL_MS : Infinity;
    if (!hasBacklog) this.#backlogSince = Infinity;
    return this.#times.stalledAt === now;
  }

  #recordPause(now: number): void {
    const recent = this.#pauses.filter((at) => now - at < PAUSE_WINDOW_MS);
    this.#pauses = [...recent, now];
    if (this.#pauses.length < REPEATED_PAUSES) return;
    this.#times = { ...this.#times, keepsPausingUntil: now + PAUSE_WINDOW_MS };
  }
}
