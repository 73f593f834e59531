import { TokenBuckets } from '../../model/base/token-bucket.ts';
import type { PeerId, PeerSessionId } from '../../model/base/ids.ts';
import { add, has, highest, type Intervals, NO_INTERVALS } from '../../model/base/intervals.ts';
import { encodeMessage } from '../../protocol/codec.ts';
import { MAX_HOPS } from '../../protocol/limits.ts';
import { canPush, type Link, tryAdmitControl } from '../../protocol/link-state.ts';
import type { PeerMessage, TransientHeader } from '../../protocol/messages.ts';
import { splitVectors } from '../../protocol/vector-parts.ts';
import { activeLinks, findLink, gossipLinks, type ReplicaCore, isFullMesh } from '../core/replica-core.ts';
import type { MessageHandlers, EventListeners, Component } from '../core/component.ts';
import type { Turn } from '../core/turn.ts';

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
/** Limits the requests that this peer relays on one link. See docs/internals/gossip.md#rate-limits. */
const RELAY_RATE = { burst: 2_048, perMs: 2 };

/** The state kept for one sender. A sender is a peer process, from its start to its exit. */
interface Sender {
  numbers: Intervals;
  /** When the last new message arrived. */
  at: number;
  /** The link that was the first to deliver the highest of `numbers`. */
  route: Link | undefined;
  /**
   * The highest number among the messages that are routed by subscription, and when it arrived.
   * `lastAtComparison` is that number when `seenSeqs` was last sent.
   */
  last: number;
  lastAt: number;
  lastAtComparison: number;
  /** The links on which this peer has unsubscribed from the sender's messages. */
  readonly pruned: Set<Link>;
  /**
   * For each neighbour, `true` if it has subscribed to the sender's messages and `false` if it has
   * unsubscribed.
   */
  readonly wanted: Map<Link, boolean>;
}

type TransientMessage = Extract<PeerMessage, TransientHeader>;
type Request = Exclude<TransientMessage, { type: 'topic' }>;
type Response = Extract<PeerMessage, { to: PeerSessionId }>;

/** The requests that ignore the subscriptions, and the links on which they travel. */
const FIXED_TARGETS: Partial<Record<Request['type'], (core: ReplicaCore) => Link[]>> = {
  // A status must include the peers behind a link that has only just failed.
  statusRequest: gossipLinks,
  // A poll waits for every neighbour of every peer, even if only an on-demand link leads there.
  bootstrapQuery: activeLinks,
};

const createSender = (at: number): Sender => ({
  numbers: NO_INTERVALS,
  at,
  route: undefined,
  last: 0,
  lastAt: -Infinity,
  lastAtComparison: 0,
  pruned: new Set(),
  wanted: new Map(),
});

/** Marks all message numbers before the second interval as received. */
function closeOldestGap(numbers: Intervals): Intervals {
  const secondIntervalStart = numbers[2] as number;
  return add(numbers, 1, secondIntervalStart);
}

/**
 * Carries transient messages to all peers, and the responses back to their sender (Chang, "Echo Algorithms",
 * 1982). The messages flood all links, so that no peer depends on a single relay, which may restart or pause.
 * Without a partial view, a neighbour of the sender unsubscribes from the relays.
 *
 * A component sends with `request` and `respond`. Its handlers receive each request once, and only the responses
 * for this peer, because `MessageReceiver` calls `relay` first. Topics and heartbeats wait in queues before they
 * travel on, so their components call `accept` and `listTargets` themselves.
 *
 * Lost messages are not resent. However, if a neighbour reports messages that this peer has missed, this peer
 * subscribes to that neighbour for future messages.
 */
export class Flood implements Component {
  readonly name = 'transient';
  readonly #core: ReplicaCore;
  readonly #senders = new Map<PeerSessionId, Sender>();
  readonly #relayQuotas = new TokenBuckets<Link>(RELAY_RATE);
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

  /**
   * Sends a request to all peers. It must have the header from `nextHeader`.
   * @param from the link that delivered the request, if it is not local
   */
  request(turn: Turn, request: Request, from?: Link): void {
    const fixedTargets = FIXED_TARGETS[request.type]?.(this.#core).filter((link) => link !== from);
    const targets = fixedTargets ?? this.listTargets(turn, request, from);
    // Only relayed requests count towards the quota.
    const affordable = from
      ? targets.filter((link) => this.#relayQuotas.get(link).trySpend(turn.now))
      : targets;
    this.send(turn, request, from, affordable);
  }

  /**
   * Sends a response one link closer to the requester. A route points to the neighbour that first delivered the
   * requester's newest message, so the routes form no cycle while the peers remember the requester. A full or
   * closed link may drop the response.
   */
  respond(turn: Turn, response: Response): void {
    const route = this.#senders.get(response.to)?.route;
    if (!route || route.closing) return;
    const parts = splitVectors(response).map((part) => encodeMessage(part));
    const size = parts.reduce((sum, { length }) => sum + length, 0);
    if (!tryAdmitControl(route, size)) return;
    for (const bytes of parts) turn.sendBytes(route, bytes);
  }

  /** Passes on a received request or response. Returns whether this peer must handle the message. */
  relay(turn: Turn, link: Link, message: PeerMessage): boolean {
    if ('to' in message) {
      if (message.to === this.#core.self.session) return true;
      this.respond(turn, message);
      return false;
    }
    if (!('sender' in message) || message.type === 'topic') return true;
    const hasFixedTargets = message.type in FIXED_TARGETS;
    const isNew = hasFixedTargets ? this.#record(turn, link, message) : this.accept(turn, link, message);
    if (isNew) this.request(turn, message, link);
    return isNew;
  }

  /** Records a received message, and returns whether it is new. */
  #record(turn: Turn, link: Link, { sender: id, n }: TransientHeader): boolean {
    if (id === this.#core.self.session) return false;
    const sender = this.#get(turn, id);
    if (!sender || has(sender.numbers, n)) return false;
    if (n > highest(sender.numbers)) sender.route = link;
    sender.numbers = add(sender.numbers, n, n);
    const intervalCount = sender.numbers.length / 2;
    if (intervalCount > MAX_GAPS) sender.numbers = closeOldestGap(sender.numbers);
    sender.at = turn.now;
    return true;
  }

  /** Records a message that is routed by subscription, and adjusts the subscriptions. Returns whether it is new. */
  accept(turn: Turn, link: Link, header: TransientHeader): boolean {
    const { peer, sender: id, n } = header;
    const isNew = this.#record(turn, link, header);
    const sender = this.#senders.get(id);
    if (!sender || id === this.#core.self.session) return false;
    if (!isNew) {
      if (link !== sender.route && this.#isNeedlessRelay(link, peer)) this.#prune(turn, link, id, sender);
      return false;
    }
    sender.last = Math.max(sender.last, n);
    sender.lastAt = turn.now;
    // A partial view forwards on all links, so a comparison would change nothing.
    if (this.#core.isPartialView || this.#compareAt < Infinity) return true;
    this.#compareAt = turn.now + COMPARE_MS;
    // This component has no handler for the message, so the host would not ask for its new wake time.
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
    let bytes: Uint8Array | undefined;
    for (const link of targets) {
      if (message.type === 'topic' && !canPush(link)) continue;
      bytes ??= encodeMessage({ ...message, hops });
      if (!tryAdmitControl(link, bytes.length)) continue;
      turn.sendBytes(link, bytes);
    }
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
      if (turn.now - sender.lastAt > QUIET_MS) continue;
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
