import type { Published } from '../replica/step.js';
import { matcherOf } from './pattern.js';

interface Subscriber {
  readonly isWanted: (topic: string) => boolean;
  readonly listener: (delivery: Published) => void;
}

/** Who listens at this peer. */
export class Subscribers {
  readonly #all = new Set<Subscriber>();

  /** @returns the way to stop it */
  add(pattern: string, listener: (delivery: Published) => void): () => void {
    const subscriber = { isWanted: matcherOf(pattern), listener };
    this.#all.add(subscriber);
    return () => this.#all.delete(subscriber);
  }

  tell(delivery: Published): void {
    for (const { isWanted, listener } of this.#all) if (isWanted(delivery.topic)) listener(delivery);
  }
}
