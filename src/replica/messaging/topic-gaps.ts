import QuickLRU from 'quick-lru';
import type { PeerSessionId } from '../../model/base/ids.ts';
import { MAX_SENDERS } from '../../protocol/limits.ts';
import type { Topic, TopicSeqs } from '../../protocol/messages.ts';
import { gossipLinks, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { getOrCreate } from '../../model/base/collections.ts';
import { measureMessage } from './topic-queue.ts';

/** How long a missing message may take on another path, after the last message of its publisher. */
const GRACE_MS = 2_000;
/** A peer announces only the publishers that were active most recently. */
const MAX_ANNOUNCED_PUBLISHERS = 256;
/** Beyond this size of all early messages, a gap is reported without a wait. */
const MAX_EARLY_MESSAGE_BYTES = 16 * 2 ** 20;

interface Publisher {
  /** The last message that this peer has delivered. */
  deliveredSeq: number;
  /** Each message up to this one was delivered, or reported as lost. */
  settledSeq: number;
  /** The last message that was delivered or announced, and roughly when it was published. */
  lastSeq: number;
  lastAt: number;
  /** The number of links that the last delivered message has crossed. */
  hops?: number;
  /** The messages that wait for an earlier one, by `seq`. */
  readonly early: Map<number, Topic>;
}

/** Finds the last message that is known to exist. A message in `early` arrived recently, so its age is 0. */
function findLastMessage({ lastSeq, lastAt, early }: Publisher, now: number): { seq: number; ageMs: number } {
  let seq = lastSeq;
  for (const earlySeq of early.keys()) seq = Math.max(seq, earlySeq);
  return { seq, ageMs: seq > lastSeq ? 0 : Math.floor(now - lastAt) };
}

/**
 * Keeps the topic messages of each publishing peer in order, and reports the missing ones. A later message
 * reveals a gap. If none follows, a neighbour's `topicSeqs` does.
 *
 * A new link can be a shortcut, on which a message overtakes earlier ones. Such an early message waits for them.
 */
export class TopicGaps {
  readonly #core: ReplicaCore;
  readonly #publishers = new QuickLRU<PeerSessionId, Publisher>({ maxSize: MAX_SENDERS });
  /** The publishers with messages that have not arrived, and when to report those. */
  readonly #awaited = new Map<Publisher, number>();
  #earlyBytes = 0;

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  #getOrAdd(sender: PeerSessionId): Publisher {
    return getOrCreate(this.#publishers, sender, () => ({
      deliveredSeq: 0,
      settledSeq: 0,
      lastSeq: 0,
      lastAt: 0,
      early: new Map<number, Topic>(),
    }));
  }

  /** Passes a message to the subscribers, now or after the messages that it has overtaken. */
  deliver(turn: Turn, message: Topic): void {
    const publisher = this.#getOrAdd(message.sender);
    const { early } = publisher;
    if (message.seq <= publisher.deliveredSeq || early.has(message.seq)) return;
    if (publisher.deliveredSeq === 0) this.#releaseFormerProcess(turn, message);
    if (message.seq <= publisher.settledSeq + 1) {
      let next: Topic | undefined = message;
      while (next) {
        this.#deliverNow(turn, publisher, next);
        next = early.get(next.seq + 1);
      }
      return;
    }
    early.set(message.seq, message);
    this.#earlyBytes += measureMessage(message);
    if (!this.#shouldWait(turn, publisher, message)) this.#releaseEarly(turn, publisher);
    else if (!this.#awaited.has(publisher)) this.#awaited.set(publisher, turn.now + GRACE_MS);
  }

  #shouldWait({ now }: Turn, publisher: Publisher, message: Topic): boolean {
    if (this.#earlyBytes > MAX_EARLY_MESSAGE_BYTES) return false;
    // The missing messages were sent before this peer joined.
    const hasJustJoined = gossipLinks(this.#core).every(({ openedAt }) => now - openedAt < GRACE_MS);
    if (hasJustJoined && publisher.deliveredSeq === 0) return false;
    // Without relays, the missing messages have no other path.
    return this.#core.isPartialView || (publisher.hops ?? message.hops) > 1;
  }

  /** The first message after the restart of a publisher must not overtake its waiting ones. */
  #releaseFormerProcess(turn: Turn, { peer, sender }: Topic): void {
    for (const publisher of this.#awaited.keys()) {
      const [waiting] = publisher.early.values();
      if (waiting?.peer === peer && waiting.sender !== sender) this.#releaseEarly(turn, publisher);
    }
  }

  #releaseEarly(turn: Turn, publisher: Publisher): void {
    const messages = [...publisher.early.values()].sort((a, b) => a.seq - b.seq);
    for (const message of messages) this.#deliverNow(turn, publisher, message);
  }

  /** Delivers a message, and reports any gap before it. */
  #deliverNow(turn: Turn, publisher: Publisher, message: Topic): void {
    const { seq } = message;
    if (publisher.early.delete(seq)) this.#earlyBytes -= measureMessage(message);
    const previousSeq = seq - 1;
    if (previousSeq > publisher.settledSeq) {
      turn.deliver({ lostAt: previousSeq <= publisher.lastSeq ? publisher.lastAt : turn.now });
    }
    turn.deliver({ topic: message.topic, message: message.message, from: message.peer });
    publisher.deliveredSeq = seq;
    publisher.settledSeq = seq;
    publisher.hops = message.hops;
    if (seq >= publisher.lastSeq) {
      publisher.lastSeq = seq;
      publisher.lastAt = turn.now;
    }
    const expectsMore = seq < publisher.lastSeq || publisher.early.size > 0;
    if (expectsMore) this.#awaited.set(publisher, turn.now + GRACE_MS);
    else this.#awaited.delete(publisher);
  }

  onAnnouncement({ now }: Turn, { senders }: TopicSeqs): void {
    for (const { sender, seq, ageMs } of senders) {
      const publisher = this.#getOrAdd(sender);
      if (seq <= publisher.lastSeq) continue;
      publisher.lastSeq = seq;
      publisher.lastAt = now - ageMs;
      if (!this.#awaited.has(publisher)) this.#awaited.set(publisher, now + GRACE_MS);
    }
  }

  listLastMessages({ now }: Turn): TopicSeqs['senders'] {
    const rows = [...this.#publishers].map(([sender, publisher]) => ({
      sender,
      ...findLastMessage(publisher, now),
    }));
    return rows.sort((a, b) => a.ageMs - b.ageMs).slice(0, MAX_ANNOUNCED_PUBLISHERS);
  }

  /** Reports the messages that have not arrived. Returns whether a publisher's last ones are among them. */
  reportOverdue(turn: Turn): boolean {
    let lostAt = -Infinity;
    for (const [publisher, dueAt] of this.#awaited) {
      if (turn.now < dueAt) continue;
      if (publisher.early.size > 0) {
        this.#releaseEarly(turn, publisher);
        continue;
      }
      this.#awaited.delete(publisher);
      publisher.settledSeq = publisher.lastSeq;
      lostAt = Math.max(lostAt, publisher.lastAt);
    }
    if (lostAt === -Infinity) return false;
    turn.deliver({ lostAt });
    return true;
  }

  nextWakeAt(): number {
    let first = Infinity;
    for (const dueAt of this.#awaited.values()) first = Math.min(first, dueAt);
    return first;
  }
}
