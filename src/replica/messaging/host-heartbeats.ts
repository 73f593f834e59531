import { getOrCreate } from '../../model/base/collections.ts';
import type { LinkId, PeerSessionId } from '../../model/base/ids.ts';
import { MAX_VALUE_TRANSFER_MS } from '../../model/base/supported-links.ts';
import { getHostPeer, HOST_HEARTBEAT_MS } from '../../model/ephemeral-keys.ts';
import { encodeMessage } from '../../protocol/codec.ts';
import { MAX_HOPS, MAX_SENDERS } from '../../protocol/limits.ts';
import { type Link, tryAdmitControl } from '../../protocol/link-state.ts';
import type { HostHeartbeat, TransientHeader } from '../../protocol/messages.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { EventListeners, MessageHandlers, InputHandlers, Component } from '../core/component.ts';
import type { Turn } from '../core/turn.ts';
import type { Flood } from '../sync/flood.ts';

/**
 * With a partial view, a peer relays heartbeats in batches, at most this often. Otherwise it would handle about
 * eight messages per second for each host. The delays of all hops stay far below the timeout of a host.
 */
const BATCH_INTERVAL_MS = 250;
/** The last heartbeats of this many hosts are kept. The host with the oldest one makes room. */
const MAX_KEPT_HEARTBEATS = 4_096;

interface LastHeartbeat {
  readonly heartbeat: HostHeartbeat;
  /** The link that was the first to deliver it. The next one probably comes the same way. */
  readonly link: LinkId;
  readonly receivedAt: number;
  /** When this peer last passed it on. */
  passedAt: number;
}

interface PendingHeartbeat {
  readonly heartbeat: HostHeartbeat;
  /** The links whose neighbour may still lack the heartbeat. */
  readonly targets: Set<Link>;
}

/** A busy link must not keep a dead host alive for ever. */
const isTooOld = ({ receivedAt }: LastHeartbeat, now: number): boolean =>
  now - receivedAt >= MAX_VALUE_TRANSFER_MS;

const toHeader = ({ host, sender, n, hops }: HostHeartbeat): TransientHeader => ({
  peer: getHostPeer(host),
  sender,
  n,
  hops,
});

/**
 * Carries the heartbeats of the hosts of ephemeral keys to all peers. The caller decides which hosts are live.
 *
 * While the heartbeats of a host wait behind a slow message, the receiver of that message repeats the last one.
 * A peer accepts a repetition only from the neighbour that first delivered that heartbeat, and passes it on. So it
 * travels only away from the host, and forms no cycle.
 */
export class HostHeartbeats implements Component {
  readonly name = 'hosts';
  readonly #core: ReplicaCore;
  readonly #flood: Flood;
  /** The next batch. It has the latest heartbeat of each sender. */
  readonly #pending = new Map<PeerSessionId, PendingHeartbeat>();
  /** By host, oldest first. */
  readonly #last = new Map<string, LastHeartbeat>();
  #nextBatchAt = 0;

  readonly handlers: MessageHandlers = {
    hostAlive: (turn, link, { heartbeats }) => {
      for (const heartbeat of heartbeats) this.#receive(turn, link, heartbeat);
      this.wake(turn);
    },
  };

  readonly inputs: InputHandlers = {
    hostAlive: (turn, { host }) => this.#sendOwn(turn, host),
  };

  readonly on: EventListeners = {
    receiving: (turn, { link }) => this.#repeatOverdue(turn, link),
  };

  constructor(core: ReplicaCore, flood: Flood) {
    this.#core = core;
    this.#flood = flood;
  }

  /** The heartbeats of this host are too few to need a limit, even on a full link. */
  #sendOwn(turn: Turn, host: string): void {
    const heartbeat = { ...this.#flood.nextHeader(), host };
    const bytes = encodeMessage({ type: 'hostAlive', heartbeats: [heartbeat] });
    for (const link of this.#flood.listTargets(turn, heartbeat, undefined)) turn.sendBytes(link, bytes);
  }

  #receive(turn: Turn, link: Link, heartbeat: HostHeartbeat): void {
    const { sender, n, host } = heartbeat;
    const last = this.#last.get(host);
    const isRepetition = last?.link === link.id && last.heartbeat.sender === sender && last.heartbeat.n === n;
    if (isRepetition) {
      this.#repeat(turn, link, last);
      return;
    }
    if (!this.#flood.accept(turn, link, toHeader(heartbeat))) {
      const pending = this.#pending.get(sender);
      if (pending?.heartbeat.n === n) pending.targets.delete(link);
      return;
    }
    turn.deliver({ host });
    this.#remember({ heartbeat, link: link.id, receivedAt: turn.now, passedAt: turn.now });
    this.#passOn(turn, link, heartbeat);
  }

  #remember(last: LastHeartbeat): void {
    const { host } = last.heartbeat;
    this.#last.delete(host);
    this.#last.set(host, last);
    const [oldest = last] = this.#last.values();
    const isFull = this.#last.size > MAX_KEPT_HEARTBEATS;
    if (isFull || isTooOld(oldest, last.receivedAt)) this.#last.delete(oldest.heartbeat.host);
  }

  #repeatOverdue(turn: Turn, link: Link): void {
    for (const last of this.#last.values()) {
      if (last.link !== link.id || isTooOld(last, turn.now)) continue;
      if (turn.now - last.passedAt >= HOST_HEARTBEAT_MS) this.#repeat(turn, link, last);
    }
    this.wake(turn);
  }

  #repeat(turn: Turn, link: Link, last: LastHeartbeat): void {
    last.passedAt = turn.now;
    turn.deliver({ host: last.heartbeat.host, isDelayed: true });
    this.#passOn(turn, link, last.heartbeat);
  }

  #passOn(turn: Turn, from: Link, heartbeat: HostHeartbeat): void {
    const { sender, hops } = heartbeat;
    if (hops >= MAX_HOPS) return;
    const targets = new Set(this.#flood.listTargets(turn, toHeader(heartbeat), from));
    this.#pending.set(sender, { heartbeat: { ...heartbeat, hops: hops + 1 }, targets });
    if (this.#pending.size >= MAX_SENDERS) this.#sendBatch(turn);
  }

  #sendBatch(turn: Turn): void {
    const batches = new Map<Link, HostHeartbeat[]>();
    for (const { heartbeat, targets } of this.#pending.values()) {
      for (const link of targets) getOrCreate(batches, link, () => []).push(heartbeat);
    }
    this.#pending.clear();
    if (this.#core.isPartialView) this.#nextBatchAt = turn.now + BATCH_INTERVAL_MS;
    for (const [link, heartbeats] of batches) {
      if (link.closing) continue;
      const bytes = encodeMessage({ type: 'hostAlive', heartbeats });
      // Send even on a full link, because missed heartbeats hide the keys of their hosts.
      if (tryAdmitControl(link, bytes.length)) turn.sendBytes(link, bytes);
    }
  }

  wake(turn: Turn): void {
    if (turn.now >= this.nextWakeAt()) this.#sendBatch(turn);
  }

  nextWakeAt(): number {
    return this.#pending.size > 0 ? this.#nextBatchAt : Infinity;
  }
}
