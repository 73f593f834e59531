import QuickLRU from 'quick-lru';
import type { PeerSessionId } from '../../model/base/ids.js';
import { MAX_SENDERS } from '../../protocol/limits.js';
import type { Topic, TopicSeqs } from '../../protocol/messages.js';
import type { Turn } from '../core/turn.js';
import { getOrCreate } from '../../model/base/collections.js';

/** How long an announced message may take on another path, after the last message of its publisher. */
const GRACE_MS = 2_000;
/** A peer announces only the publishers that were active most recently. */
const MAX_ANNOUNCED_PUBLISHERS = 256;

interface Publisher {
  /** The last message that this peer has delivered. */
  deliveredSeq: number;
  /** Each message up to this one was delivered, or reported as lost. */
  settledSeq: number;
  /** The last message that is known to exist, and roughly when it was published. */
  lastSeq: number;
  lastAt: number;
}

/**
 * Keeps the topic messages of each publishing peer in order, and reports the missing ones. A later message
 * reveals a gap. If none follows, a neighbour's `topicSeqs` does.
 */
export class TopicGaps {
  readonly #publishers = new QuickLRU<PeerSessionId, Publisher>({ maxSize: MAX_SENDERS });
  /** The publishers with announced messages that have not arrived, and when to report those. */
  readonly #awaited = new Map<Publisher, number>();

  #getOrAdd(sender: PeerSessionId): Publisher {
    return getOrCreate(this.#publishers, sender, () => ({
      deliveredSeq: 0,
      settledSeq: 0,
      lastSeq: 0,
      lastAt: 0,
    }));
  }

  /** Records a message, and reports any gap before it. Returns `false` if a later message has overtaken it. */
  accept(turn: Turn, { sender, seq }: Topic): boolean {
    const publisher = this.#getOrAdd(sender);
    if (seq <= publisher.deliveredSeq) return false;
    const previousSeq = seq - 1;
    if (previousSeq > publisher.settledSeq) {
      turn.deliver({ lostAt: previousSeq <= publisher.lastSeq ? publisher.lastAt : turn.now });
    }
    publisher.deliveredSeq = seq;
    publisher.settledSeq = seq;
    if (seq < publisher.lastSeq) {
      this.#awaited.set(publisher, turn.now + GRACE_MS);
      return true;
    }
    publisher.lastSeq = seq;
    publisher.lastAt = turn.now;
    this.#awaited.delete(publisher);
    return true;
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
    const rows = [...this.#publishers].map(([sender, { lastSeq, lastAt }]) => ({
      sender,
      seq: lastSeq,
      ageMs: Math.floor(now - lastAt),
    }));
    return rows.sort((a, b) => a.ageMs - b.ageMs).slice(0, MAX_ANNOUNCED_PUBLISHERS);
  }

  /** Reports the announced messages that have not arrived. Returns whether there were any. */
  reportOverdue(turn: Turn): boolean {
    let lostAt = -Infinity;
    for (const [publisher, dueAt] of this.#awaited) {
      if (turn.now < dueAt) continue;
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
