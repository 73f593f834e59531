import type { PeerId, PeerSessionId } from '../../model/base/ids.js';
import { add, has, type Intervals, NO_INTERVALS } from '../../model/base/intervals.js';
import { encodeMessage } from '../../protocol/codec.js';
import { MAX_HOPS } from '../../protocol/limits.js';
import { canPush, type Link, tryAdmitControl } from '../../protocol/link-state.js';
import type { PeerMessage, TransientHeader } from '../../protocol/messages.js';
import { findLink, gossipLinks, type ReplicaCore, isFullMesh } from '../core/replica-core.js';
import type { MessageHandlers, EventListeners, Component } from '../core/component.js';
import { trySpend } from '../core/rate-limits.js';
import type { Turn } from '../core/turn.js';

/**
 * The maximum number of senders tracked. When the table is full, messages from new senders are dropped. An
 * active sender is never evicted to make room, because its messages in transit would then look new and
 * circulate forever.
 */
const MAX_TRACKED_SENDERS = 4_096;
const SENDER_TTL_MS = 60_000;
/**
 * The maximum number of ranges of missing message numbers tracked per sender. Beyond this limit, the oldest
 * missing messages are treated as received.
 */
const MAX_GAPS = 64;
/**
 * The interval at which this peer reports to one neighbour which message numbers it has received. Reports are
 * sent only while some sender is active.
 */
const COMPARE_MS = 500;
/** A sender that has been idle for this long is left out of `seenSeqs` messages. */
const QUIET_MS = 5_000;
/** The maximum number of senders listed in one `seenSeqs` message. */
const MAX_COMPARED = 256;

/** The state kept for one sender. A sender is a peer process, from its start to its exit. */
interface Sender {
  numbers: Intervals;
  /** The highest message number received. `lastAtComparison` is its value when `seenSeqs` was last sent. */
  last: number;
  lastAtComparison: number;
  /** When the last new message arrived. */
  at: number;
  /** The link that was the first to deliver message `last`. */
  route: Link | undefined;
  /** The links on which this peer has unsubscribed from the sender's messages. */
  readonly pruned: Set<Link>;
  /**
   * For each neighbour, `true` if it has subscribed to the sender's messages and `false` if it has
   * unsubscribed.
   */
  readonly wanted: Map<Link, boolean>;
}

type TransientMessage = Extract<PeerMessage, TransientHeader>;

const createSender = (at: number): Sender => ({
  numbers: NO_INTERVALS,
  last: 0,
  lastAtComparison: 0,
  at,
  route: undefined,
  pruned: new Set(),
  wanted: new Map(),
});

/** Marks all message numbers before the second interval as received. */
function closeOldestGap(numbers: Intervals): Intervals {
  const secondIntervalStart = numbers[2] as number;
  return add(numbers, 1, secondIntervalStart);
}

/**
 * Broadcasts messages that are not stored. They flood all links, so that no peer depends on a single relay,
 * which may restart or pause. Without a partial view, a neighbour of the sender unsubscribes from the relays.
 *
 * Lost messages are not resent. However, if a neighbour reports messages that this peer has missed, this peer
 * subscribes to that neighbour for future messages.
 */
export class TransientBroadcast implements Component {
  readonly name = 'transient';
  readonly #core: ReplicaCore;
  readonly #senders = new Map<PeerSessionId, Sender>();
  #sent = 0;
  #compareAt = Infinity;
  #forgetAt = 0;
  #nextLinkIndex = 0;
  readonly handlers: MessageHandlers;
  readonly on: EventListeners;

  constructor(core: ReplicaCore) {
    this.#core = core;
    this.handlers = {
      seenSeqs: (turn, link, { senders }) => {
        const missed: PeerSessionId[] = [];
        for (const [id, remoteLast] of senders) {
          const localLast = this.#senders.get(id)?.last ?? 0;
          if (remoteLast > localLast) missed.push(id);
        }
        this.#subscribe(turn, link, missed);
      },
      subscribeSender: (_turn, link, { senders, wanted }) => {
        for (const id of senders) this.#senders.get(id)?.wanted.set(link, wanted);
      },
    };
    this.on = { unlinked: (turn, { link }) => this.#onLinkDown(turn, link) };
    core.tables.register('message_senders', MAX_TRACKED_SENDERS, () => this.#senders.size);
  }

  /** Returns the state of a sender, or `undefined` if it is new and the table is full. */
  #get(turn: Turn, id: PeerSessionId): Sender | undefined {
    let sender = this.#senders.get(id);
    if (sender) return sender;
    this.#evictIdleSenders(turn);
    if (this.#senders.size >= MAX_TRACKED_SENDERS) return undefined;
    sender = createSender(turn.now);
    this.#senders.set(id, sender);
    return sender;
  }

  #evictIdleSenders({ now }: Turn): void {
    if (now < this.#forgetAt) return;
    this.#forgetAt = now + COMPARE_MS;
    const { self, options } = this.#core;
    const isFull = this.#senders.size >= MAX_TRACKED_SENDERS;
    // While there is room, an idle sender keeps its subscriptions until its process has probably ended.
    const ttlMs = isFull ? SENDER_TTL_MS : Math.max(SENDER_TTL_MS, options.evictAfterMs);
    for (const [id, { at }] of this.#senders) {
      if (id !== self.session && now - at > ttlMs) this.#senders.delete(id);
    }
  }

  /** Returns the header for the next local message. */
  nextHeader(): TransientHeader {
    const { peer, session } = this.#core.self;
    return { peer, sender: session, n: ++this.#sent, hops: 1 };
  }

  /** Records a received message, and returns whether it is new. */
  accept(turn: Turn, link: Link, { peer, sender: id, n }: TransientHeader): boolean {
    if (id === this.#core.self.session) return false;
    const sender = this.#get(turn, id);
    if (!sender) return false;
    if (has(sender.numbers, n)) {
      if (link !== sender.route && this.#isNeedlessRelay(link, peer)) this.#prune(turn, link, id, sender);
      return false;
    }
    if (n > sender.last) sender.route = link;
    sender.numbers = add(sender.numbers, n, n);
    const intervalCount = sender.numbers.length / 2;
    if (intervalCount > MAX_GAPS) sender.numbers = closeOldestGap(sender.numbers);
    sender.last = Math.max(sender.last, n);
    sender.at = turn.now;
    // A partial view forwards on all links, so a comparison would change nothing.
    if (this.#core.isPartialView || this.#compareAt < Infinity) return true;
    this.#compareAt = turn.now + COMPARE_MS;
    // Another component has handled the message, so this one is idle.
    turn.concernsAll = true;
    return true;
  }

  /** Whether a link relays the messages of a peer that also sends them directly. */
  #isNeedlessRelay(link: Link, origin: PeerId): boolean {
    // A partial view may close the direct link at any time.
    if (this.#core.isPartialView) return false;
    return link.hello?.peer !== origin && findLink(this.#core, origin) !== undefined;
  }

  /**
   * Unsubscribes from a sender's messages on this link. The request is sent only once, although duplicates
   * that are already in transit will keep arriving.
   */
  #prune(turn: Turn, link: Link, id: PeerSessionId, { pruned }: Sender): void {
    if (pruned.has(link)) return;
    pruned.add(link);
    turn.send(link, { type: 'subscribeSender', senders: [id], wanted: false });
  }

  #subscribe(turn: Turn, link: Link, senders: readonly PeerSessionId[]): void {
    if (senders.length === 0) return;
    for (const id of senders) this.#senders.get(id)?.pruned.delete(link);
    turn.send(link, { type: 'subscribeSender', senders, wanted: true });
  }

  #onLinkDown(turn: Turn, link: Link): void {
    for (const sender of this.#senders.values()) {
      sender.wanted.delete(link);
      sender.pruned.delete(link);
    }
    const id = link.hello?.session;
    if (id === undefined || !this.#senders.has(id)) return;
    // The messages of the former neighbour now need relays.
    for (const neighbour of gossipLinks(this.#core)) {
      if (neighbour !== link) this.#subscribe(turn, neighbour, [id]);
    }
  }

  /**
   * Forwards a received message, or sends a local one.
   * @param from the link that delivered the message
   */
  forward(turn: Turn, message: TransientMessage, from?: Link): void {
    this.send(turn, message, from, this.listTargets(turn, message, from));
  }

  /** Lists the links on which a message must travel next. */
  listTargets(turn: Turn, message: TransientHeader, from: Link | undefined): Link[] {
    const wanted = this.#get(turn, message.sender)?.wanted;
    const links = gossipLinks(this.#core).filter((link) => link !== from);
    if (this.#core.isPartialView) return links;
    // In a full mesh, every peer gets the message directly from the sender.
    const hasReachedAll = from !== undefined && message.hops <= 1 && isFullMesh(this.#core);
    // Peers leave their partial views one by one, so the new mesh may still lack links.
    const isWantedByDefault = !hasReachedAll || links.some(({ partialViewPeers }) => partialViewPeers > 0);
    return links.filter((link) => wanted?.get(link) ?? isWantedByDefault);
  }

  /** Sends a message on the links from `listTargets`. On a full link, only a request may pass. */
  send(turn: Turn, message: TransientMessage, from: Link | undefined, targets: readonly Link[]): void {
    const hops = from ? message.hops + 1 : message.hops;
    if (hops > MAX_HOPS) return;
    const isRequest = message.type === 'ackRequest' || message.type === 'vectorQuery';
    let bytes: Uint8Array | undefined;
    for (const link of targets) {
      if (!isRequest && !canPush(link)) continue;
      if (isRequest && from && !trySpend(link.quotas.relayed, turn.now, 1)) continue;
      bytes ??= encodeMessage({ ...message, hops });
      if (!tryAdmitControl(link, bytes.length)) continue;
      turn.sendBytes(link, bytes);
    }
  }

  /**
   * Returns the link for a response to a sender. Each peer on that path has received a later message, or the
   * same message earlier, so the path has no cycle.
   */
  getRoute(sender: PeerSessionId): Link | undefined {
    return this.#senders.get(sender)?.route;
  }

  /**
   * Sends a `seenSeqs` message to the next neighbour in round-robin order. For each sender, the message
   * reports the highest message number that this peer had received when it sent the previous `seenSeqs`
   * message.
   */
  wake(turn: Turn): void {
    if (turn.now < this.#compareAt) return;
    const links = gossipLinks(this.#core);
    const link = links.length > 0 ? links[this.#nextLinkIndex % links.length] : undefined;
    this.#nextLinkIndex++;
    const senders: [PeerSessionId, number][] = [];
    let isActive = false;
    for (const [id, sender] of this.#senders) {
      if (turn.now - sender.at > QUIET_MS || sender.last === 0) continue;
      isActive = true;
      if (sender.lastAtComparison > 0 && senders.length < MAX_COMPARED) {
        senders.push([id, sender.lastAtComparison]);
      }
      sender.lastAtComparison = sender.last;
    }
    if (link && senders.length > 0) turn.send(link, { type: 'seenSeqs', senders });
    this.#compareAt = isActive && !this.#core.isPartialView ? turn.now + COMPARE_MS : Infinity;
  }

  nextWakeAt(): number {
    return this.#compareAt;
  }
}
