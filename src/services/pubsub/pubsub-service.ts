import { PatternIndex } from '../../model/base/pattern-index.ts';
import type { TopicMessage } from '../../contract/types/watch-and-topic-events.ts';
import type { RumeurError } from '../../model/base/errors.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import type { Delivery } from '../../replica/core/inputs-and-effects.ts';
import type { Engine, EngineListener } from '../../runtime/engine.ts';
import { checkWatchCount, MAX_WATCHES } from '../watch/watchers.ts';
import type { Backlog } from '../../plumbing/async/stream-buffer.ts';
import { SubscriberStalls } from './subscriber-stalls.ts';

interface TopicListener {
  /** Returns `undefined` if no publisher may wait for this subscriber, as for a JWT, which may be hostile. */
  readonly getReader: () => Backlog | undefined;
  /** All subscribers get the same object. */
  readonly onMessage: (message: TopicMessage) => void;
  /** This peer has missed messages. Their topics are unknown, so they may not match the subscription. */
  readonly onGap: () => void;
  /** Called if this peer ends the subscription. */
  readonly onEnd: (error: RumeurError) => void;
}

interface Subscriber extends TopicListener {
  readonly pattern: string;
  /** A `performance.now()` value. */
  readonly startedAt: number;
}

/**
 * Broadcasts messages to the current subscribers at all peers. Delivery is at most once, and nothing is
 * stored.
 */
export class PubSubService implements EngineListener {
  /** How often this peer has missed messages while it had a subscriber. */
  gaps = 0;
  readonly #engine: Engine;
  readonly #subscribers = new Set<Subscriber>();
  #byPattern = new PatternIndex<Subscriber>();
  readonly #stalls = new SubscriberStalls();
  #refusal: RumeurError | undefined;

  constructor(engine: Engine, tables: TableRegistry) {
    this.#engine = engine;
    tables.register('subscriptions', MAX_WATCHES, () => this.#subscribers.size);
  }

  /**
   * Resolves when the links to the other peers have taken the message, and its local subscribers have room.
   * @param message the message, encoded like a stored value
   * @throws the engine's failure, such as `DISK_FAILED`; `READ_ONLY` at a peer that leaves the cluster
   */
  async publish(topic: string, message: string): Promise<void> {
    const error = this.#engine.failure ?? this.#engine.writeRefusal;
    if (error) throw error;
    await this.#engine.publish(topic, message);
    if (this.#stalls.isEmpty) return;
    const subscribers = [...this.#byPattern.match(topic)];
    const readers = subscribers.flatMap(({ getReader }) => getReader() ?? []);
    await Promise.all(readers.flatMap((reader) => this.#stalls.find(reader) ?? []));
  }

  /**
   * @param pattern a topic, in which `*` matches any characters
   * @returns a function that unsubscribes
   * @throws RumeurError `OVERLOADED`; `READ_ONLY` at a decommissioned peer
   */
  subscribe(pattern: string, listener: TopicListener): () => void {
    if (this.#refusal) throw this.#refusal;
    checkWatchCount(this.#subscribers.size);
    const subscriber = { ...listener, pattern, startedAt: performance.now() };
    this.#subscribers.add(subscriber);
    this.#byPattern.add(subscriber);
    return () => {
      this.#subscribers.delete(subscriber);
      this.#byPattern.delete(subscriber);
    };
  }

  /** Ends all subscriptions with `error`, and refuses new ones. */
  refuseStreams(error: RumeurError): void {
    this.#refusal = error;
    for (const { onEnd } of this.#subscribers) onEnd(error);
    this.#subscribers.clear();
    this.#byPattern = new PatternIndex();
  }

  #reportGap(lostAt: number): void {
    const affected = [...this.#subscribers].filter(({ startedAt }) => startedAt <= lostAt);
    if (affected.length > 0) this.gaps++;
    for (const { onGap } of affected) onGap();
  }

  onDelivery(delivery: Delivery): void {
    if ('lostAt' in delivery) this.#reportGap(delivery.lostAt);
    if (!('topic' in delivery)) return;
    const { topic, message, from } = delivery;
    let event: TopicMessage | undefined;
    for (const { getReader, onMessage } of this.#byPattern.match(topic)) {
      event ??= { topic, message, from: this.#engine.inspector.identifyPeer(from) };
      onMessage(event);
      const reader = getReader();
      if (reader) this.#stalls.update(reader);
    }
  }
}
