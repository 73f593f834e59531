/** What a subscriber has seen. A gap, like the start of the subscription, excuses the messages begun before it. */
export type SubscriberEvent = { readonly message: number } | { readonly excusedUpTo: number };

/**
 * The reference model of a topic: each acknowledged message arrives, or the subscriber learns of a gap after
 * the message was published and before the next message of the same publisher arrives.
 *
 * The messages are numbered in the order in which their `publish` calls began. A publisher is one run of one
 * peer, and must have at most one call in flight.
 */
export class TopicModel<Publisher> {
  /** For each acknowledged message, the preceding one of its publisher. */
  readonly #previous = new Map<number, number | undefined>();
  readonly #last = new Map<Publisher, number>();

  acknowledge(publisher: Publisher, message: number): void {
    this.#previous.set(message, this.#last.get(publisher));
    this.#last.set(publisher, message);
  }

  /**
   * Describes the first message that the subscriber has missed without a gap.
   * @param running the publishers that still run. A peer that has ended may lose its last messages unreported.
   */
  findUnreportedLoss(events: readonly SubscriberEvent[], running: readonly Publisher[]): string | undefined {
    const received = new Set<number>();
    let excusedUpTo = 0;
    const isMissed = (message: number | undefined): boolean =>
      message !== undefined && message > excusedUpTo && !received.has(message);
    for (const event of events) {
      if ('excusedUpTo' in event) {
        excusedUpTo = event.excusedUpTo;
        continue;
      }
      received.add(event.message);
      const previous = this.#previous.get(event.message);
      if (isMissed(previous)) return `got message ${event.message} without ${String(previous)}`;
    }
    const missed = running.map((publisher) => this.#last.get(publisher)).find(isMissed);
    return missed === undefined ? undefined : `lacks message ${missed}, the last of its publisher`;
  }
}
