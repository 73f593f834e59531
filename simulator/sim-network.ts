import type { LinkId } from '../src/model/base/ids.ts';
import type { Random } from '../src/model/base/random.ts';
import { pairs } from '../src/model/base/intervals.ts';
import { createDialFailure } from '../src/model/links/dial-failures.ts';
import { decodeMessage } from '../src/protocol/codec.ts';
import { collectEntries } from '../src/protocol/frame/frame-builder.ts';
import { listFrames } from '../src/protocol/push-message-codec.ts';
import { FRAME_KIND } from '../src/protocol/frame/layout.ts';
import type { PeerMessage } from '../src/protocol/messages.ts';
import { type LinkEnd, LinkTable, type SimLink } from './link-table.ts';
import type { ReplicaInput } from '../src/replica/core/inputs-and-effects.ts';
import type { PeerIdentity } from '../src/protocol/authenticated-peer-identity.ts';

/** The part of a simulated peer that the network uses. */
interface NetworkPeer {
  readonly url: string;
  readonly incarnation: number;
  readonly running: boolean;
  bytesSent: number;
  take(input: ReplicaInput): void;
}

export interface NetworkObserver<Peer> {
  /**
   * Called when the same write is sent twice in push messages over the same link, unless the receiver
   * requested the write again.
   */
  pushedTwice?(from: Peer, to: Peer, dot: string): void;
  /** Called just before the receiver handles a message. */
  delivered?(from: Peer, to: Peer, kind: string, bytes: Uint8Array): void;
}

/** The part of `World` that the network uses. */
interface NetworkHost<Peer> {
  readonly now: number;
  readonly observer: NetworkObserver<Peer>;
  peerAt(url: string): Peer | undefined;
  stream(name: string): Random;
  at(at: number, run: () => void): void;
  after(delayMs: number, run: () => void): void;
}

export interface NetworkOptions {
  /**
   * Minimum and maximum one-way delay, in milliseconds. Each direction of a link gets its own random range
   * within these limits.
   */
  readonly delayMs: readonly [number, number];
  /** Probability (0 to 1) that a push message is delivered twice. */
  readonly duplicates: number;
  /** Probability (0 to 1), by message type, that a message is lost while its link stays open. */
  readonly lost: Readonly<Partial<Record<PeerMessage['type'], number>>>;
  /** Delivers the messages that a peer sends on a link at the same time in one input. */
  readonly coalesces: boolean;
}

/**
 * How a partition affects the traffic from one peer to another.
 * - `drop`: connections break, and both ends are notified.
 * - `lose`: messages are lost silently, and the connection breaks when the partition heals.
 * - `hold`: messages are delayed until the partition heals.
 */
export const PARTITION_MODES = ['drop', 'lose', 'hold'] as const;
export type PartitionMode = (typeof PARTITION_MODES)[number];

/**
 * Lets a test alter a message in flight. Returns the bytes to deliver, or `undefined` to drop the message.
 */
export type Tamper<Peer> = (from: Peer, to: Peer, bytes: Uint8Array) => Uint8Array | undefined;

type GetIdentity<Peer> = (peer: Peer) => PeerIdentity;
type Handshake<Peer> = (from: Peer, to: Peer) => GetIdentity<Peer> | undefined;

/** A dial that gets no response fails after this many milliseconds. */
const DIAL_TIMEOUT_MS = 3000;
/** The payload of a TCP segment on Ethernet. */
const SEGMENT_BYTES = 1448;
const DEFAULT_OPTIONS: NetworkOptions = { delayMs: [1, 40], duplicates: 0, lost: {}, coalesces: false };

/** Delivers messages between peers, in order within each link, and injects network faults on request. */
export class SimNetwork<Peer extends NetworkPeer> {
  readonly #world: NetworkHost<Peer>;
  readonly #random: Random;
  readonly #options: NetworkOptions;
  readonly #links = new LinkTable<Peer>();
  /** The partition mode of each blocked direction, keyed by the string `<from> <to>`. */
  readonly #partitions = new Map<string, PartitionMode>();
  /** One side of a two-way split. These peers are partitioned from all others in `drop` mode. */
  #half: ReadonlySet<Peer> | undefined;
  tamper: Tamper<Peer> | undefined;
  /** Set it in a test that forges messages. Otherwise a malformed message is a bug, and `close` throws. */
  allowsMalformed = false;
  /** Returns a one-way delay that is added to each message, such as the distance between two zones. */
  getDistanceMs: ((from: Peer, to: Peer) => number) | undefined;
  /** Returns the bandwidth of one direction of a link. By default it is unlimited. */
  getBytesPerMs: ((from: Peer, to: Peer) => number) | undefined;
  /**
   * Simulates a secure handshake. If the handshake succeeds, returns a function that gives each peer's
   * verified identity. If the handshake is rejected, returns `undefined`.
   */
  authenticate: Handshake<Peer> | undefined;
  /** Messages sent so far, by type. */
  readonly sent = new Map<string, number>();
  /** Bytes sent so far, by message type. */
  readonly sentBytes = new Map<string, number>();
  dials = 0;

  constructor(world: NetworkHost<Peer>, options: Partial<NetworkOptions>) {
    this.#world = world;
    this.#random = world.stream('network');
    this.#options = { ...DEFAULT_OPTIONS, ...options };
  }

  get size(): number {
    return this.#links.size;
  }

  dial(from: Peer, url: string): void {
    const { incarnation } = from;
    this.dials++;
    this.#world.after(this.#drawDelay(this.#random, this.#options.delayMs), () => {
      if (from.incarnation !== incarnation) return;
      const to = this.#world.peerAt(url);
      if (!to) {
        from.take({ kind: 'dialFailed', url, ...createDialFailure('refused') });
        return;
      }
      const mode = this.#getPartitionMode(from, to) ?? this.#getPartitionMode(to, from);
      const reachesClosedPort = mode === undefined && !to.running;
      if (reachesClosedPort || mode === 'drop') {
        from.take({ kind: 'dialFailed', url, ...createDialFailure('refused') });
      } else if (mode !== undefined) {
        this.#world.after(DIAL_TIMEOUT_MS, () => {
          if (from.incarnation === incarnation) from.take({ kind: 'dialFailed', url, reason: 'timeout' });
        });
      } else {
        this.#open(from, to, url);
      }
    });
  }

  #open(from: Peer, to: Peer, url: string): void {
    const getIdentity = this.authenticate?.(from, to);
    if (this.authenticate && !getIdentity) {
      from.take({ kind: 'dialFailed', url, reason: 'no member' });
      return;
    }
    const outbound = this.#createEnd(from);
    const inbound = this.#createEnd(to);
    this.#links.add({ ends: [outbound, inbound] });
    from.take({
      kind: 'linkOpened',
      link: outbound.link,
      direction: 'out',
      remote: url,
      url,
      identity: getIdentity?.(to),
    });
    to.take({
      kind: 'linkOpened',
      link: inbound.link,
      direction: 'in',
      remote: from.url,
      identity: getIdentity?.(from),
    });
  }

  #createEnd(peer: Peer): LinkEnd<Peer> {
    const link = this.#links.nextId();
    const random = this.#world.stream(`link ${link}`);
    const [min, max] = this.#options.delayMs;
    const low = this.#drawDelay(random, [min, max]);
    const high = this.#drawDelay(random, [low, max]);
    return {
      peer,
      incarnation: peer.incarnation,
      link,
      random,
      delayMs: [low, high],
      open: true,
      lastArrival: 0,
      transmittedAt: 0,
      lag: { ms: 0, until: 0 },
      hasLostMessage: false,
      held: [],
      packet: undefined,
      pushed: new Set(),
      graftCounts: new Map(),
    };
  }

  #drawDelay(random: Random, [min, max]: readonly [number, number]): number {
    return min + random.float() * (max - min);
  }

  send(from: Peer, id: LinkId, sent: Uint8Array): void {
    const pair = this.#links.ends(id);
    if (!pair) return;
    const [, to] = pair;
    const kind = getMessageType(sent);
    this.sent.set(kind, (this.sent.get(kind) ?? 0) + 1);
    this.sentBytes.set(kind, (this.sentBytes.get(kind) ?? 0) + sent.length);
    from.bytesSent += sent.length;
    if (kind === 'push') this.#watchPush(from, to, sent);
    const copies = this.#drawCopyCount(kind, to);
    const bytes = this.tamper ? this.tamper(from, to.peer, sent) : sent;
    if (bytes) {
      for (let i = 0; i < copies; i++) this.#transmit(from, to, bytes);
    }
  }

  /** Decides at random whether a message is lost (0), delivered once (1) or duplicated (2). */
  #drawCopyCount(kind: PeerMessage['type'], { random }: LinkEnd<Peer>): 0 | 1 | 2 {
    const { lost, duplicates } = this.#options;
    const share = lost[kind] ?? 0;
    if (share > 0 && random.float() < share) return 0;
    const mayDuplicate = kind === 'push' && duplicates > 0;
    if (mayDuplicate && random.float() < duplicates) return 2;
    return 1;
  }

  #watchPush(from: Peer, to: LinkEnd<Peer>, bytes: Uint8Array): void {
    const { observer } = this.#world;
    if (!observer.pushedTwice) return;
    const message = decodeMessage(bytes);
    if (message.type !== 'push') return;
    for (const { writerId, seq } of collectEntries(listFrames(message))) {
      const dot = `${message.frame.bucket} ${writerId}.${seq}`;
      const openGrafts = to.graftCounts.get(dot) ?? 0;
      if (to.pushed.has(dot)) {
        // Each graft permits one repeated push.
        if (openGrafts === 0) observer.pushedTwice(from, to.peer, dot);
        to.graftCounts.set(dot, openGrafts - 1);
      }
      to.pushed.add(dot);
    }
  }

  /**
   * Records the writes that a `graft` message requests. If those writes are then sent again in a push
   * message, the simulator does not report them as duplicates.
   */
  #watchGraft(asked: LinkEnd<Peer>, bytes: Uint8Array): void {
    const [, asker] = this.#links.ends(asked.link) ?? [];
    if (!asker || !this.#world.observer.pushedTwice) return;
    const message = decodeMessage(bytes);
    if (message.type !== 'graft') return;
    for (const [bucket, vector] of message.buckets) {
      for (const [writerId, set] of vector.entries()) {
        for (const [lo, hi] of pairs(set)) {
          for (let seq = lo; seq <= hi; seq++) {
            const dot = `${bucket} ${writerId}.${seq}`;
            asker.graftCounts.set(dot, (asker.graftCounts.get(dot) ?? 0) + 1);
          }
        }
      }
    }
  }

  #transmit(from: Peer, to: LinkEnd<Peer>, bytes: Uint8Array): void {
    const mode = this.#getPartitionMode(from, to.peer);
    if (mode === 'hold') {
      to.held.push(() => this.#transmit(from, to, bytes));
      return;
    }
    if (mode !== undefined || to.hasLostMessage) {
      to.hasLostMessage = true;
      return;
    }
    const { now } = this.#world;
    const message = { link: to.link, bytes };
    // With `coalesces`, a message joins the packet that was sent at the same instant.
    if (to.packet?.sentAt === now) {
      to.packet.messages.push(message);
      return;
    }
    const messages = [message];
    if (this.#options.coalesces) to.packet = { sentAt: now, messages };
    const distanceMs = this.getDistanceMs?.(from, to.peer) ?? 0;
    const transmissionMs = this.#transmitSegments(from, to, bytes.length, distanceMs);
    this.#arrive(to, distanceMs + transmissionMs, () => {
      // No further message may join a packet that has arrived.
      const isLatestPacket = to.packet?.messages === messages;
      if (isLatestPacket) to.packet = undefined;
      if (!to.open || to.peer.incarnation !== to.incarnation) return;
      for (const { bytes: arrived } of messages) {
        const kind = getMessageType(arrived);
        if (kind === 'graft') this.#watchGraft(to, arrived);
        this.#world.observer.delivered?.(from, to.peer, kind, arrived);
      }
      to.peer.take({ kind: 'received', messages });
    });
  }

  /** Reports the progress of a message to its receiver. Returns the delay that the bandwidth causes. */
  #transmitSegments(from: Peer, to: LinkEnd<Peer>, size: number, distanceMs: number): number {
    const bytesPerMs = this.getBytesPerMs?.(from, to.peer) ?? Infinity;
    if (bytesPerMs === Infinity) return 0;
    const { now } = this.#world;
    const queuedMs = Math.max(0, to.transmittedAt - now);
    for (let sent = SEGMENT_BYTES; sent < size; sent += SEGMENT_BYTES) {
      this.#arrive(to, distanceMs + queuedMs + sent / bytesPerMs, () => {
        if (to.open && to.peer.incarnation === to.incarnation) {
          to.peer.take({ kind: 'receiving', link: to.link });
        }
      });
    }
    to.transmittedAt = now + queuedMs + size / bytesPerMs;
    return to.transmittedAt - now;
  }

  /** Schedules `run` to be called once all messages in flight to this end of the link have arrived. */
  #arrive(to: LinkEnd<Peer>, extraMs: number, run: () => void): void {
    const { now } = this.#world;
    const lag = now < to.lag.until ? to.lag.ms : 0;
    const delay = this.#drawDelay(to.random, to.delayMs) + lag + extraMs;
    to.lastArrival = Math.max(to.lastArrival, now + delay);
    this.#world.at(to.lastArrival, run);
  }

  /** Closes a link from one end. Messages already sent arrive first, as over TCP. */
  close(from: Peer, id: LinkId, reason: string): void {
    if (reason.startsWith('malformed message') && !this.allowsMalformed) {
      throw new Error(`${from.url} has received a ${reason}`);
    }
    const pair = this.#links.ends(id);
    if (!pair) return;
    const [here, there] = pair;
    this.#notifyClosed(here, reason);
    const notify = (): void => this.#notifyClosed(there, reason);
    const mode = this.#getPartitionMode(from, there.peer);
    if (mode === 'hold') there.held.push(notify);
    // If the remote peer is not notified here, it detects the closed link when its pings time out.
    else if (mode === undefined && !there.hasLostMessage) this.#arrive(there, 1, notify);
  }

  #notifyClosed(end: LinkEnd<Peer>, reason: string): void {
    if (!end.open) return;
    end.open = false;
    this.#links.remove(end);
    this.#world.after(1, () => {
      if (end.peer.incarnation === end.incarnation) {
        end.peer.take({ kind: 'linkClosed', link: end.link, reason });
      }
    });
  }

  #drop({ ends }: SimLink<Peer>, reason: string): void {
    for (const end of ends) this.#notifyClosed(end, reason);
  }

  /**
   * Breaks the links of a crashed process and drops the messages in flight.
   * @param silent the whole machine failed, so the neighbours are not notified
   */
  sever(peer: Peer, silent: boolean): void {
    for (const { ends } of this.#links.listByPeer(peer)) {
      for (const end of ends) {
        if (end.peer === peer) {
          this.#notifyClosed(end, 'broken');
          continue;
        }
        const isReachable = this.#getPartitionMode(peer, end.peer) === undefined;
        if (isReachable && !silent) this.#notifyClosed(end, 'broken');
      }
    }
  }

  /**
   * Closes the links of a process that exited cleanly. Each link closes after the messages that the process
   * sent on it have arrived.
   */
  hangUp(peer: Peer): void {
    for (const { ends } of this.#links.listByPeer(peer)) {
      const own = ends.find((end) => end.peer === peer);
      if (own) this.close(peer, own.link, 'closed');
    }
  }

  /** Returns whether the link delivers messages in both directions. */
  isHealthy(id: LinkId): boolean {
    const ends = this.#links.ends(id);
    if (!ends) return false;
    return ends.every((end) => end.open && !end.hasLostMessage && end.incarnation === end.peer.incarnation);
  }

  /** Breaks the n-th link and drops its messages in flight. Returns false if there are no links. */
  breakLink(n: number): boolean {
    const link = this.#links.nth(n);
    if (link) this.#drop(link, 'broken');
    return link !== undefined;
  }

  /** Closes one end of the n-th link. The other end stays open until its pings time out. */
  halfOpen(n: number, side: 0 | 1 = 0): boolean {
    const end = this.#links.nth(n)?.ends[side];
    if (end) this.#notifyClosed(end, 'broken');
    return end !== undefined;
  }

  /**
   * Adds a delay of `ms` milliseconds to all messages on the n-th link, preserving their order. The extra
   * delay ends after `forMs`.
   */
  lag(n: number, ms: number, forMs: number): boolean {
    const link = this.#links.nth(n);
    for (const end of link?.ends ?? []) end.lag = { ms, until: this.#world.now + forMs };
    return link !== undefined;
  }

  /** Whether any link may still deliver a message that `lag` has delayed. `heal` does not end such a delay. */
  get isLagging(): boolean {
    const { now } = this.#world;
    return [...this.#links.all].some(({ ends }) => ends.some(({ lag }) => now < lag.until + lag.ms));
  }

  /** Like `lag`, for every link between two peers. */
  lagBetween(a: Peer, b: Peer, ms: number, forMs: number): void {
    for (const { ends } of this.#links.listByPeer(a)) {
      if (!ends.some(({ peer }) => peer === b)) continue;
      for (const end of ends) end.lag = { ms, until: this.#world.now + forMs };
    }
  }

  /**
   * Partitions the traffic from one peer to another, in that direction only. Messages in flight still arrive,
   * except in `drop` mode.
   */
  partitionOneWay(from: Peer, to: Peer, mode: PartitionMode): void {
    this.#partitions.set(getRouteKey(from, to), mode);
    if (mode !== 'drop') return;
    for (const link of this.#links.listByPeer(from)) {
      if (link.ends.some(({ peer }) => peer === to)) this.#drop(link, 'cut');
    }
  }

  /** Partitions two peers from each other, in both directions. */
  partition(a: Peer, b: Peer, mode: PartitionMode = 'drop'): void {
    this.partitionOneWay(a, b, mode);
    this.partitionOneWay(b, a, mode);
  }

  /** Partitions `half` from the other peers, in both directions, until `heal` is called. */
  split(half: ReadonlySet<Peer>): void {
    this.#half = half;
    for (const link of this.#links.all) {
      const [a, b] = link.ends;
      if (half.has(a.peer) !== half.has(b.peer)) this.#drop(link, 'cut');
    }
  }

  heal(): void {
    this.#partitions.clear();
    this.#half = undefined;
    for (const link of this.#links.all) {
      if (link.ends.some(({ hasLostMessage }) => hasLostMessage)) this.#drop(link, 'broken');
      for (const end of link.ends) {
        for (const arrive of end.held.splice(0)) arrive();
      }
    }
  }

  #getPartitionMode(from: Peer, to: Peer): PartitionMode | undefined {
    const crossesSplit = this.#half !== undefined && this.#half.has(from) !== this.#half.has(to);
    if (crossesSplit) return 'drop';
    return this.#partitions.size === 0 ? undefined : this.#partitions.get(getRouteKey(from, to));
  }

  /** Opens an extra connection, as happens when two peers dial each other at the same time. */
  dialTwice(from: Peer, url: string): boolean {
    if (!from.running) return false;
    this.dial(from, url);
    return true;
  }
}

const getRouteKey = (from: NetworkPeer, to: NetworkPeer): string => `${from.url} ${to.url}`;

/** Cache of message types by type number. */
const kinds: PeerMessage['type'][] = [];

/**
 * Returns a message's type. A push message consists only of an encoded frame of writes, and has no type
 * number. All other messages have their type number in byte 1.
 */
export function getMessageType(bytes: Uint8Array): PeerMessage['type'] {
  if (bytes[0] === FRAME_KIND) return 'push';
  const typeNumber = bytes[1] ?? 0;
  kinds[typeNumber] ??= decodeMessage(bytes).type;
  return kinds[typeNumber];
}
