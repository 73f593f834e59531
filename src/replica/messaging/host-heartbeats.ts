import { getOrCreate } from '../../model/base/collections.js';
import type { PeerSessionId } from '../../model/base/ids.js';
import { getHostPeer } from '../../model/ephemeral-keys.js';
import { encodeMessage } from '../../protocol/codec.js';
import { MAX_HOPS, MAX_SENDERS } from '../../protocol/limits.js';
import { type Link, tryAdmitControl } from '../../protocol/link-state.js';
import type { HostHeartbeat } from '../../protocol/messages.js';
import type { ReplicaCore } from '../core/replica-core.js';
import type { MessageHandlers, InputHandlers, Component } from '../core/component.js';
import type { Turn } from '../core/turn.js';
import type { Flood } from '../sync/flood.js';

/**
 * With a partial view, a peer relays heartbeats in batches, at most this often. Otherwise it would handle about
 * eight messages per second for each host. The delays of all hops stay far below the timeout of a host.
 */
const BATCH_INTERVAL_MS = 250;

interface PendingHeartbeat {
  readonly heartbeat: HostHeartbeat;
  /** The links whose neighbour may still lack the heartbeat. */
  readonly targets: Set<Link>;
}

/**
 * Carries the heartbeats of the hosts of ephemeral keys to all peers. The caller decides which hosts are live.
 */
export class HostHeartbeats implements Component {
  readonly name = 'hosts';
  readonly #core: ReplicaCore;
  readonly #flood: Flood;
  /** The next batch. It has the latest heartbeat of each sender. */
  readonly #pending = new Map<PeerSessionId, PendingHeartbeat>();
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
    const { sender, n, hops, host } = heartbeat;
    const header = { peer: getHostPeer(host), sender, n, hops };
    if (!this.#flood.accept(turn, link, header)) {
      const pending = this.#pending.get(sender);
      if (pending?.heartbeat.n === n) pending.targets.delete(link);
      return;
    }
    turn.deliver({ host, link: link.id });
    if (hops >= MAX_HOPS) return;
    const targets = new Set(this.#flood.listTargets(turn, header, link));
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
