import { createMatcher } from '../../contract/wildcard-pattern.js';
import type { TopicMessage } from '../../contract/types/watch-and-topic-events.js';
import type { RumeurError } from '../../model/base/errors.js';
import type { TableRegistry } from '../../model/base/table-registry.js';
import type { Delivery } from '../../replica/core/inputs-and-effects.js';
import type { Engine, EngineListener } from '../../runtime/engine.js';
import { checkWatchCount, MAX_WATCHES } from '../watch/watchers.js';

interface Subscriber {
  readonly matches: (topic: string) => boolean;
  readonly listener: (message: TopicMessage) => void;
  readonly onEnd: (error: RumeurError) => void;
}

/**
 * Broadcasts messages to the current subscribers at all peers. Delivery is at most once, and nothing is
 * stored.
 */
export class PubSubService implements EngineListener {
  readonly #engine: Engine;
  readonly #subscribers = new Set<Subscriber>();
  #refusal: RumeurError | undefined;

  constructor(engine: Engine, tables: TableRegistry) {
    this.#engine = engine;
    tables.register('subscriptions', MAX_WATCHES, () => this.#subscribers.size);
  }

  /**
   * @param message the message, encoded like a stored value
   * @throws the engine's failure, such as `DISK_FAILED`; `READ_ONLY` at a peer that leaves the cluster
   */
  publish(topic: string, message: string): void {
    const error = this.#engine.failure ?? this.#engine.writeRefusal;
    if (error) throw error;
    this.#engine.enqueue({ kind: 'publish', topic, message });
  }

  /**
   * @param pattern a topic, in which `*` matches any characters
   * @param onEnd called if this peer ends the subscription
   * @returns a function that unsubscribes
   * @throws RumeurError `OVERLOADED`; `READ_ONLY` at a decommissioned peer
   */
  subscribe(pattern: string, listener: Subscriber['listener'], onEnd: Subscriber['onEnd']): () => void {
    if (this.#refusal) throw this.#refusal;
    checkWatchCount(this.#subscribers.size);
    const subscriber = { matches: createMatcher(pattern), listener, onEnd };
    this.#subscribers.add(subscriber);
    return () => this.#subscribers.delete(subscriber);
  }

  /** Ends all subscriptions with `error`, and refuses new ones. */
  refuseStreams(error: RumeurError): void {
    this.#refusal = error;
    for (const { onEnd } of this.#subscribers) onEnd(error);
    this.#subscribers.clear();
  }

  onDelivery(delivery: Delivery): void {
    if (!('topic' in delivery)) return;
    for (const { matches, listener } of this.#subscribers) {
      if (matches(delivery.topic)) {
        listener({ ...delivery, from: this.#engine.inspector.identifyPeer(delivery.from) });
      }
    }
  }
}
