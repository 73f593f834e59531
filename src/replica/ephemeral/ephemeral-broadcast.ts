import type { SessionId } from '../../model/base/ids.js';
import { add, has, type Intervals, NO_INTERVALS } from '../../model/vector/intervals.js';
import { encodeMessage } from '../../protocol/codec.js';
import { MAX_HOPS } from '../../protocol/limits.js';
import { canPush, type Link } from '../../protocol/link.js';
import type { Message, EphemeralHeader } from '../../protocol/messages.js';
import { activeLinks, type ReplicaCore, isFullMesh } from '../core/shared-state.js';
import type { MessageHandlers, EventListeners, Component } from '../core/component.js';
import { trySpend } from '../core/rate-limits.js';
import type { Turn } from '../core/turn-context.js';

/**
 * Senders that are remembered. Nobody is forgotten while something that they sent may be under way, or it would be news once more, and go round for
 * ever: where there is no room for another one it is not heard.
 */
const MAX_TRACKED_SENDERS = 4_096;
const SENDER_TTL_MS = 60_000;
/** Gaps in what was heard of one sender: what lies below the latest ones counts as heard. */
const MAX_GAPS = 64;
/** So often one neighbour is told what was heard, while there is anything to hear, milliseconds. */
const COMPARE_MS = 500;
/** Who has sent nothing for so long is not compared any more. */
const QUIET_MS = 5_000;
/** Senders in one comparison. */
const MAX_COMPARED = 256;

/** What was heard of one run of a peer, and the place here of the tree that its messages go down. */
interface Sender {
  numbers: Intervals;
  /** The highest number, and what that was when neighbours were last told. */
  last: number;
  settled: number;
  at: number;
  /** Over which link its messages come, and how many they have crossed then. */
  parent: Link | undefined;
  level: number;
  /** Links that were told to send none of them. */
  readonly pruned: Set<Link>;
  /** What the other sides of links have said: whether they want them. */
  readonly wanted: Map<Link, boolean>;
}

const createSender = (at: number): Sender => ({
  numbers: NO_INTERVALS,
  last: 0,
  settled: 0,
  at,
  parent: undefined,
  level: Infinity,
  pruned: new Set(),
  wanted: new Map(),
});

/**
 * Broadcasts messages that are not stored. The first messages of a sender flood all links. A peer that gets
 * duplicates keeps the shortest path and prunes the others. A parent is always closer to the sender than its
 * child, so the tree has no cycles. Lost messages are not resent, but a peer that learns that a neighbour has
 * received more subscribes to that neighbour.
 */
export class EphemeralBroadcast implements Component {
  readonly name = 'ephemeral';
  readonly #core: ReplicaCore;
  readonly #senders = new Map<SessionId, Sender>();
  #sent = 0;
  #compareAt = Infinity;
  #forgetAt = 0;
  #turn = 0;
  readonly handlers: MessageHandlers;
  readonly on: EventListeners;

  constructor(core: ReplicaCore) {
    this.#core = core;
    this.handlers = {
      seenSeqs: (turn, link, { senders }) =>
        this.#follow(
          turn,
          link,
          senders.filter(([id, last]) => last > (this.#senders.get(id)?.last ?? 0)).map(([id]) => id),
          true,
        ),
      subscribeSender: (_turn, link, { senders, wanted }) => {
        for (const id of senders) this.#senders.get(id)?.wanted.set(link, wanted);
      },
    };
    this.on = { unlinked: (turn, { link }) => this.#onLinkDown(turn, link) };
    core.tables.register('message_senders', MAX_TRACKED_SENDERS, () => this.#senders.size);
  }

  /** `undefined`: there is no room for another one. */
  #get(turn: Turn, id: SessionId): Sender | undefined {
    let sender = this.#senders.get(id);
    if (sender) return sender;
    if (this.#senders.size >= MAX_TRACKED_SENDERS) this.#forgetQuiet(turn);
    if (this.#senders.size >= MAX_TRACKED_SENDERS) return undefined;
    this.#senders.set(id, (sender = createSender(turn.now)));
    return sender;
  }

  #forgetQuiet({ now }: Turn): void {
    if (now < this.#forgetAt) return;
    this.#forgetAt = now + COMPARE_MS;
    for (const [id, { at }] of this.#senders) if (now - at > SENDER_TTL_MS) this.#senders.delete(id);
  }

  /** Names the next one that we send. */
  next(): EphemeralHeader {
    const { peer, session } = this.#core.self;
    return { peer, sender: session, n: ++this.#sent, hops: 1 };
  }

  /** @returns whether it is heard for the first time */
  accept(turn: Turn, link: Link, { sender: id, n, hops }: EphemeralHeader): boolean {
    if (id === this.#core.self.session) return false;
    const sender = this.#get(turn, id);
    if (!sender) return false;
    const accept = !has(sender.numbers, n);
    if (hops < sender.level || sender.parent?.closing !== false) {
      const former = sender.parent;
      [sender.parent, sender.level] = [link, hops];
      // What it was told last may still be on its way.
      if (sender.pruned.has(link)) this.#follow(turn, link, [id], true);
      if (former && former !== link) this.#prune(turn, former, id, sender);
    } else if (!accept && link !== sender.parent) this.#prune(turn, link, id, sender);
    if (!accept) return false;
    sender.numbers = add(sender.numbers, n, n);
    if (sender.numbers.length > 2 * MAX_GAPS) sender.numbers = [1, ...sender.numbers.slice(3)];
    sender.last = Math.max(sender.last, n);
    sender.at = turn.now;
    this.#compareAt = Math.min(this.#compareAt, turn.now + COMPARE_MS);
    return true;
  }

  /** Once: what is under way comes all the same. */
  #prune(turn: Turn, link: Link, id: SessionId, { pruned }: Sender): void {
    if (pruned.has(link)) return;
    pruned.add(link);
    turn.send(link, { type: 'subscribeSender', senders: [id], wanted: false });
  }

  #follow(turn: Turn, link: Link, senders: readonly SessionId[], wanted: true): void {
    if (senders.length === 0) return;
    for (const id of senders) this.#senders.get(id)?.pruned.delete(link);
    turn.send(link, { type: 'subscribeSender', senders, wanted });
  }

  /** What came over it is to come from all others, until it is known who is nearest. */
  #onLinkDown(turn: Turn, link: Link): void {
    const orphans: SessionId[] = [];
    for (const [id, sender] of this.#senders) {
      sender.wanted.delete(link);
      sender.pruned.delete(link);
      if (sender.parent !== link) continue;
      [sender.parent, sender.level] = [undefined, Infinity];
      if (turn.now - sender.at <= QUIET_MS && orphans.length < MAX_COMPARED) orphans.push(id);
    }
    for (const other of activeLinks(this.#core)) this.#follow(turn, other, orphans, true);
  }

  /** Passes a message on, or sends one of ours. @param from over which link it came */
  forward(turn: Turn, message: Extract<Message, EphemeralHeader>, from?: Link): void {
    const wanted = this.#get(turn, message.sender)?.wanted;
    // Where all are linked to each other everybody gets it from the sender.
    const isForAll = !from || message.hops > 1 || this.#core.isPartialView || !isFullMesh(this.#core);
    const hops = message.hops + (from ? 1 : 0);
    if (hops > MAX_HOPS) return;
    let bytes: Uint8Array | undefined;
    for (const link of activeLinks(this.#core)) {
      if (link === from || !(wanted?.get(link) ?? isForAll) || !canPush(link)) continue;
      if (from && message.type === 'ackRequest' && !trySpend(link.quotas.relayed, turn.now, 1)) continue;
      turn.sendBytes(link, (bytes ??= encodeMessage({ ...message, hops })));
    }
  }

  /** Answers whoever sends messages to everybody, over the way that they come. */
  sendBack(turn: Turn, to: SessionId, answer: Message): void {
    const route = this.#senders.get(to)?.parent;
    if (route && !route.closing && trySpend(route.quotas.relayed, turn.now, 1)) turn.send(route, answer);
  }

  /** One neighbour after the other is told up to where we had heard each sender at the last comparison. */
  wake(turn: Turn): void {
    if (turn.now < this.#compareAt) return;
    const links = activeLinks(this.#core);
    const link = links[this.#turn++ % Math.max(1, links.length)];
    const senders: [SessionId, number][] = [];
    let isActive = false;
    for (const [id, sender] of this.#senders) {
      if (turn.now - sender.at > QUIET_MS || sender.last === 0) continue;
      isActive = true;
      if (sender.settled > 0 && senders.length < MAX_COMPARED) senders.push([id, sender.settled]);
      sender.settled = sender.last;
    }
    if (link && senders.length > 0) turn.send(link, { type: 'seenSeqs', senders });
    this.#compareAt = isActive ? turn.now + COMPARE_MS : Infinity;
  }

  nextWakeAt(): number {
    return this.#compareAt;
  }
}
