import { isJson } from '../../model/base/is-json.ts';
import { MalformedMessage } from '../../protocol/codec/fields.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { Topic } from '../../protocol/messages.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import type { MessageHandlers, InputHandlers, Component, EventListeners } from '../core/component.ts';
import type { SubmittedMessage } from '../core/inputs-and-effects.ts';
import type { Turn } from '../core/turn.ts';
import { TopicGaps } from './topic-gaps.ts';
import { TopicQueue } from './topic-queue.ts';
import type { Flood } from '../sync/flood.ts';

/**
 * Delivers topic messages to the current subscribers on all peers, at most once and without storing them. The
 * messages of one peer arrive in order, or their loss is reported. See docs/internals/gossip.md.
 */
export class PubSub implements Component {
  readonly name = 'pubsub';
  readonly #core: ReplicaCore;
  readonly #flood: Flood;
  readonly #queue: TopicQueue;
  readonly #gaps: TopicGaps;
  #lastSeq = 0;
  /** Whether the queue has refused a received message, which the neighbours do not know yet. */
  #hasDropped = false;

  readonly handlers: MessageHandlers = {
    topic: (turn, link, message) => this.#receive(turn, link, message),
    topicSeqs: (turn, _link, message) => this.#gaps.onAnnouncement(turn, message),
    // A neighbour subscribes when it has lost its path to a sender.
    subscribeSender: (turn, link, { wanted }) => {
      if (wanted) this.#announce(turn, [link]);
    },
  };

  readonly inputs: InputHandlers = {
    publish: (turn, { messages }) => {
      for (const message of messages) this.#publish(turn, message);
    },
  };

  readonly on: EventListeners = {
    linked: (turn, { link }) => this.#announce(turn, [link]),
    resumed: (turn, { link }) => this.#announce(turn, [link]),
  };

  constructor(core: ReplicaCore, flood: Flood) {
    this.#core = core;
    this.#flood = flood;
    this.#gaps = new TopicGaps(core);
    this.#queue = new TopicQueue(core, flood);
  }

  #publish(turn: Turn, { request, topic, message: text }: SubmittedMessage): void {
    const { refusal } = this.#queue;
    if (refusal) {
      turn.reply(request, refusal);
      return;
    }
    this.#lastSeq++;
    const { peer, session } = this.#core.self;
    // The queue sets `n` when it sends the message.
    const header = { peer, sender: session, n: 0, hops: 1 };
    const message: Topic = { type: 'topic', ...header, seq: this.#lastSeq, topic, message: text };
    this.#gaps.deliver(turn, message);
    this.#queue.add(message, request);
  }

  #receive(turn: Turn, link: Link, message: Topic): void {
    if (!this.#flood.accept(turn, link, message)) return;
    if (!isJson(message.message)) throw new MalformedMessage('topic message is not valid JSON');
    this.#gaps.deliver(turn, message);
    if (this.#queue.refusal) this.#hasDropped = true;
    else this.#queue.add(message, link);
  }

  /** Lets neighbours that may have missed messages find out which. */
  #announce(turn: Turn, links: readonly Link[]): void {
    if (links.length === 0) return;
    const senders = this.#gaps.listLastMessages(turn);
    if (senders.length === 0) return;
    for (const link of links) {
      if (!link.closing) turn.send(link, { type: 'topicSeqs', senders });
    }
  }

  wake(turn: Turn): void {
    this.#queue.wake(turn);
    const hasLostMessages = this.#gaps.reportOverdue(turn);
    // The peers that get their messages through this one have missed them too.
    if (hasLostMessages) this.#announce(turn, activeLinks(this.#core));
  }

  end(turn: Turn): void {
    this.#announce(turn, this.#queue.takeRecoveredLinks());
    this.#queue.send(turn);
    if (!this.#hasDropped || this.#queue.refusal) return;
    this.#hasDropped = false;
    this.#announce(turn, activeLinks(this.#core));
  }

  get isBusy(): boolean {
    return this.#hasDropped || this.#queue.isBusy;
  }

  nextWakeAt(): number {
    return Math.min(this.#queue.nextWakeAt(), this.#gaps.nextWakeAt());
  }
}
