import { waitAtMost } from '../../plumbing/async/abort.ts';
import type { Backlog } from '../../plumbing/async/stream-buffer.ts';

/** Publishers wait when a reader's backlog exceeds this size, until the backlog falls to half of this size. */
const CONGESTED_BYTES = 4 * 2 ** 20;
const MAX_SUBSCRIBER_STALL_MS = 900;
/** No stall starts while this many have timed out in the period, because a client can keep reconnecting. */
const TIMEOUT_BUDGET = { count: 3, periodMs: 60_000 };

const hasCaughtUp = ({ bytes }: Backlog): boolean => bytes <= CONGESTED_BYTES / 2;

/**
 * Makes the publishers of this peer wait for a congested subscriber. One that does not catch up in time is slow,
 * and delays no publisher again until it has caught up. `TopicQueue` treats links in the same way.
 */
export class SubscriberStalls {
  readonly #stalls = new Map<Backlog, Promise<void>>();
  readonly #slowReaders = new WeakSet<Backlog>();
  /** When the last stalls timed out, oldest first. */
  #timeouts: number[] = [];

  get isEmpty(): boolean {
    return this.#stalls.size === 0;
  }

  /** Returns a promise for the end of the reader's stall, if it has one. */
  find(reader: Backlog): Promise<void> | undefined {
    return this.#stalls.get(reader);
  }

  /** Call it for each message that the reader receives. */
  update(reader: Backlog): void {
    if (hasCaughtUp(reader)) this.#slowReaders.delete(reader);
    if (reader.bytes <= CONGESTED_BYTES) return;
    if (this.#stalls.has(reader) || this.#slowReaders.has(reader)) return;
    const budgetStart = this.#timeouts.at(-TIMEOUT_BUDGET.count) ?? -Infinity;
    if (performance.now() - budgetStart < TIMEOUT_BUDGET.periodMs) return;
    this.#stalls.set(reader, this.#stall(reader));
  }

  async #stall(reader: Backlog): Promise<void> {
    const deadline = performance.now() + MAX_SUBSCRIBER_STALL_MS;
    do {
      await waitAtMost(reader.whenDrained(), deadline - performance.now());
    } while (!hasCaughtUp(reader) && performance.now() < deadline);
    this.#stalls.delete(reader);
    if (hasCaughtUp(reader)) return;
    this.#slowReaders.add(reader);
    this.#timeouts = [...this.#timeouts, deadline].slice(-TIMEOUT_BUDGET.count);
  }
}
