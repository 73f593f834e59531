/** The counts of one rate-limit key that a process has added in one increment, and how many it should add. */
import type { RateLimitUsage } from './window-counters.ts';

/** A process may reserve one count for every 20 of the limit, which is 5%. */
const LIMIT_PER_RESERVED_COUNT = 20;
/** Together, the processes aim to reserve at most this part of what remains of the limit. */
const PART_OF_REMAINDER = 1 / 4;

interface ReservationRequest {
  /** The cost of the request that needs the increment. */
  readonly cost: number;
  /** The counts to add for later requests. */
  readonly ahead: number;
  readonly limit: number;
  /** The last reservation of the key in this window. */
  readonly previous: Reservation | undefined;
}

export const getMaxAhead = (limit: number): number => Math.floor(limit / LIMIT_PER_RESERVED_COUNT);

/** Returns how many counts to reserve beyond `cost`, once `previous` is used up. */
export function chooseAhead(previous: Reservation, cost: number, limit: number, intervalMs: number): number {
  const { size, ownTotal, lastTotal, startedAt } = previous;
  // A client that stops then leaves fewer counts unused than it has used.
  const byHistory = 2 * size - 1;
  const byRate = (size * intervalMs) / (performance.now() - startedAt);
  // Reservations shrink towards the limit, and with the number of processes that serve the key.
  const share = Math.min(1, ownTotal / lastTotal);
  const byShare = (limit - lastTotal - cost) * share * PART_OF_REMAINDER;
  const ahead = Math.min(getMaxAhead(limit), byHistory, byRate, byShare);
  return Math.max(0, Math.floor(ahead));
}

/** Owns the `left` totals up to `lastTotal`. Requests can take them while the increment is still running. */
export class Reservation {
  readonly startedAt = performance.now();
  /** The counts that this reservation had at its start. */
  readonly size: number;
  /** The counts that this process has added in the window. */
  readonly ownTotal: number;
  left: number;
  /** An estimate until the peer replies. */
  lastTotal: number;
  /** When the window ends, in milliseconds since 1970. */
  #endsAt = Infinity;
  /** Refunds can raise `left` to this number. */
  #capacity = 0;
  /** Present until the increment has succeeded. */
  #reply: Promise<RateLimitUsage> | undefined;

  /** Starts the increment. It takes over the counts of `previous` if they are too few for the request. */
  constructor(request: ReservationRequest, write: (amount: number) => Promise<RateLimitUsage>) {
    const { cost, ahead, limit, previous } = request;
    const carried = previous && previous.left < cost ? previous.left : 0;
    const amount = cost + ahead - carried;
    this.size = cost + ahead;
    this.left = this.size;
    this.ownTotal = (previous?.ownTotal ?? 0) + amount;
    this.lastTotal = (previous?.lastTotal ?? 0) + amount;
    // The carried counts are stored only if their own increment succeeds.
    const carriedReply = previous && carried > 0 ? previous.#reply : undefined;
    this.#reply = Promise.all([write(amount), carriedReply]).then(
      ([usage]) => this.#confirm(usage, ahead, limit),
      (error: unknown) => this.#fail(error),
    );
  }

  /** False once the window has ended, or the increment has failed. */
  get isCurrent(): boolean {
    return Date.now() < this.#endsAt;
  }

  belongsTo({ resetTime }: RateLimitUsage): boolean {
    return resetTime.getTime() === this.#endsAt;
  }

  /** Whether the request needs no increment of its own. In Fastify, each request can have another limit. */
  covers(cost: number, limit: number): boolean {
    return cost <= this.left && this.lastTotal - this.left + cost <= limit;
  }

  /** Gives the next total to a request. It rejects if the increment fails. */
  async take(cost: number): Promise<RateLimitUsage> {
    this.left -= cost;
    if (!this.#reply) return this.#getUsage();
    const laterCounts = this.left;
    const { totalHits, resetTime } = await this.#reply;
    return { totalHits: totalHits - laterCounts, resetTime };
  }

  canTakeBack(cost: number): boolean {
    return this.left + cost <= this.#capacity;
  }

  /** Keeps a refund for the next request, instead of subtracting it from the stored total. */
  takeBack(cost: number): RateLimitUsage {
    this.left += cost;
    return this.#getUsage();
  }

  /** Follows a refund that was subtracted from the stored total. */
  lowerTotals(cost: number): void {
    this.lastTotal = Math.max(this.left, this.lastTotal - cost);
    this.#capacity = Math.min(this.#capacity, this.lastTotal);
  }

  #getUsage(): RateLimitUsage {
    return { totalHits: this.lastTotal - this.left, resetTime: new Date(this.#endsAt) };
  }

  #confirm(usage: RateLimitUsage, ahead: number, limit: number): RateLimitUsage {
    // A total above the limit admits no request, so a refund must not return it either.
    const excess = Math.max(0, usage.totalHits - limit);
    this.left = Math.max(0, this.left - excess);
    this.lastTotal = usage.totalHits - excess;
    if (ahead > 0 && excess === 0) this.#capacity = Math.min(this.size, this.lastTotal, getMaxAhead(limit));
    this.#endsAt = usage.resetTime.getTime();
    this.#reply = undefined;
    return usage;
  }

  #fail(error: unknown): never {
    this.#endsAt = -Infinity;
    throw error;
  }
}
