import type { Published } from '../../replica/core/step.js';
import { matcherOf } from '../../contract/pattern.js';
import type { TableRegistry } from '../../model/base/table-registry.js';
import { checkWatchCount, MAX_WATCHES } from '../watch/watchers.js';

interface Subscriber {
  readonly isWanted: (topic: string) => boolean;
  readonly listener: (delivery: Published) => void;
}

/** Who listens at this peer. */
export class Subscribers {
  readonly #all = new Set<Subscriber>();

  constructor(tables: TableRegistry) {
    tables.register('subscriptions', MAX_WATCHES, () => this.#all.size);
  }

  /** @returns a function that unsubscribes. @throws RumeurError `OVERLOADED` */
  add(pattern: string, listener: (delivery: Published) => void): () => void {
    checkWatchCount(this.#all.size);
    const subscriber = { isWanted: matcherOf(pattern), listener };
    this.#all.add(subscriber);
    return () => this.#all.delete(subscriber);
  }

  tell(delivery: Published): void {
    for (const { isWanted, listener } of this.#all) if (isWanted(delivery.topic)) listener(delivery);
  }
}
