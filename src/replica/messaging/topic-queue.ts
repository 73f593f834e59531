import { RumeurError } from '../../model/base/errors.ts';
import { Fifo } from '../../model/base/collections.ts';
import { ACK_EVERY_BYTES, PUSH_WINDOW_BYTES } from '../../protocol/limits.ts';
import { canPush, type Link } from '../../protocol/link-state.ts';
import type { Topic } from '../../protocol/messages.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { Flood } from '../sync/flood.ts';

const MAX_QUEUED_MESSAGE_BYTES = 64 * 2 ** 20;
/** The memory of a queued message, besides its topic and its payload. */
const MESSAGE_OVERHEAD_BYTES = 256;
/** A full link may delay the others for this long. In that time, it must take `ACK_EVERY_BYTES`. */
const MAX_LINK_STALL_MS = 900;

interface QueuedMessage {
  readonly message: Topic;
  /** The link that delivered the message, or the number of the request that has published it. */
  readonly source: Link | number;
}

interface Stall {
  /** In awake time, so that a pause of this process does not make a link look slow. */
  readonly endsAt: number;
  /** The link has recovered once it has acknowledged this many bytes in total. */
  readonly targetBytes: number;
}

/** Estimates the memory of a waiting message, in bytes. */
export const measureMessage = ({ topic, message }: Topic): number =>
  MESSAGE_OVERHEAD_BYTES + topic.length + message.length;

/**
 * Sends topic messages in order, and waits while a link is full. A link that stays full is slow. It misses the
 * messages for which it has no room, until it has drained, like a slow consumer in NATS.
 */
export class TopicQueue {
  readonly #core: ReplicaCore;
  readonly #flood: Flood;
  readonly #queue = new Fifo<QueuedMessage>();
  readonly #stalls = new Map<Link, Stall>();
  readonly #slowLinks = new Set<Link>();
  #bytes = 0;

  constructor(core: ReplicaCore, flood: Flood) {
    this.#core = core;
    this.#flood = flood;
  }

  /** The reason why `add` must not be called now. */
  get refusal(): RumeurError | undefined {
    if (this.#bytes < MAX_QUEUED_MESSAGE_BYTES) return undefined;
    return new RumeurError('OVERLOADED', `messages of ${this.#bytes} bytes are waiting for other peers`, {
      hint: 'the message was not published: wait for earlier calls of publish, and retry',
    });
  }

  add(message: Topic, source: QueuedMessage['source']): void {
    this.#queue.push({ message, source });
    this.#bytes += measureMessage(message);
  }

  /** Sends the messages for which the links have room, and answers their requests. */
  send(turn: Turn): void {
    for (let next = this.#queue.peek(); next; next = this.#queue.peek()) {
      const { message, source } = next;
      const from = typeof source === 'number' ? undefined : source;
      const targets = this.#flood.listTargets(turn, message, from);
      for (const link of targets) this.#updateStall(turn, link);
      if (targets.some((link) => this.#stalls.has(link))) return;
      this.#queue.shift();
      this.#bytes -= measureMessage(message);
      // Other transient messages overtake the queue, and a receiver ignores numbers that come far too late.
      const numbered = from ? message : { ...message, ...this.#flood.nextHeader() };
      this.#flood.send(turn, numbered, from, targets);
      if (typeof source === 'number') turn.reply(source, { kind: 'done' });
    }
  }

  #updateStall({ now }: Turn, link: Link): void {
    if (this.#slowLinks.has(link)) return;
    const awake = this.#core.pauses.toAwakeTime(now);
    const { acknowledged } = link.flow;
    const stall = this.#stalls.get(link);
    if (stall && acknowledged < stall.targetBytes) return;
    if (canPush(link)) {
      this.#stalls.delete(link);
    } else {
      this.#stalls.set(link, {
        endsAt: awake + MAX_LINK_STALL_MS,
        targetBytes: acknowledged + ACK_EVERY_BYTES,
      });
    }
  }

  /** Stops waiting for the links that have stayed full. */
  wake({ now }: Turn): void {
    const awake = this.#core.pauses.toAwakeTime(now);
    for (const [link, { endsAt }] of this.#stalls) {
      if (awake < endsAt) continue;
      this.#stalls.delete(link);
      this.#slowLinks.add(link);
    }
  }

  /** Returns the slow links that have drained or closed. They may have missed messages, and are no longer slow. */
  takeRecoveredLinks(): Link[] {
    const recovered: Link[] = [];
    for (const link of this.#slowLinks) {
      const hasDrained = link.flow.sent - link.flow.acknowledged <= PUSH_WINDOW_BYTES / 2;
      if (!hasDrained && !link.closing) continue;
      this.#slowLinks.delete(link);
      recovered.push(link);
    }
    return recovered;
  }

  /** Whether a message waits, or a link has not drained. */
  get isBusy(): boolean {
    return this.#bytes > 0 || this.#stalls.size > 0 || this.#slowLinks.size > 0;
  }

  nextWakeAt(): number {
    let first = Infinity;
    for (const { endsAt } of this.#stalls.values()) first = Math.min(first, endsAt);
    return Math.ceil(this.#core.pauses.toMonotonicTime(first));
  }
}
