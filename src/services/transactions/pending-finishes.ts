import { waitAtMost } from '../../contract/abort.js';

/** How long a closing peer waits, in milliseconds. Recovery finishes the transactions that take longer. */
const MAX_DRAIN_MS = 3_000;

/**
 * The unanswered `finish` steps of transactions whose callers already have their replies. The limits of the
 * proposal queues and of the router bound their number.
 */
export class PendingFinishes {
  readonly #rounds = new Set<Promise<unknown>>();

  /** @param round must not reject */
  add(round: Promise<unknown>): void {
    this.#rounds.add(round);
    void round.then(() => this.#rounds.delete(round));
  }

  /** Waits for the steps, so that a closing peer leaves no acknowledged transaction half applied. */
  async drain(): Promise<void> {
    if (this.#rounds.size > 0) await waitAtMost(Promise.all(this.#rounds), MAX_DRAIN_MS);
  }
}
