import type { PeerId } from '../../model/base/ids.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { Probed } from '../../protocol/messages.ts';
import { activeLinks, linkedPeers, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { Liveness } from './failure-detector.ts';

/** The rounds of the failure detector start at 1. */
const PROBE_ID = 0;
/** While no neighbour hears a peer, each round asks this many of them again. */
const REPEATED_PROBES = 3;

/**
 * Asks the neighbours about the peers of a full mesh that this peer cannot dial. A peer behind NAT and a
 * stopped peer both fail every dial, and only a neighbour can distinguish them. The answers are stored in
 * `Link.hears`, and affect only the states that this peer reports.
 */
export class UnlinkedProbes {
  readonly #core: ReplicaCore;
  readonly #liveness: Liveness;
  /** When to ask about each peer again. */
  readonly #dueAt = new Map<PeerId, number>();

  constructor(core: ReplicaCore, liveness: Liveness) {
    this.#core = core;
    this.#liveness = liveness;
  }

  /** Sends the probes that are due. It needs no timer, because the heartbeat wakes the overlay. */
  wake(turn: Turn): void {
    const peers = this.#listUndialable();
    for (const peer of this.#dueAt.keys()) {
      if (!peers.includes(peer)) this.#forget(peer);
    }
    for (const peer of peers) {
      if (turn.now < (this.#dueAt.get(peer) ?? 0)) continue;
      this.#dueAt.set(peer, turn.now + this.#core.options.pingMs);
      for (const link of this.#selectLinks(peer)) turn.send(link, { type: 'probe', id: PROBE_ID, peer });
    }
  }

  onProbeResponse(link: Link, { id, peer, heardMsAgo }: Probed): void {
    if (id !== PROBE_ID || !this.#dueAt.has(peer)) return;
    // A live peer sends a message on each link at least once per ping interval.
    const isHeard = heardMsAgo !== null && heardMsAgo < 2 * this.#core.options.pingMs;
    // The neighbour that heard this peer no longer does, so ask all neighbours again.
    if (!isHeard && link.hears.get(peer)) this.#forget(peer);
    else link.hears.set(peer, isHeard);
  }

  #forget(peer: PeerId): void {
    this.#dueAt.delete(peer);
    for (const link of this.#core.links.values()) link.hears.delete(peer);
  }

  #listUndialable(): PeerId[] {
    const { addresses, isPartialView, members, options, self } = this.#core;
    if (isPartialView) return [];
    if (this.#listUnroutedLinks().length === 0) return [];
    const peers = new Set(members.listActive().map(({ peer }) => peer));
    peers.delete(self.peer);
    for (const { record, failures } of addresses.active()) {
      if (record.id === undefined) continue;
      if (failures > 0) peers.add(record.id);
      else peers.delete(record.id);
    }
    const isLinked = linkedPeers(this.#core);
    const hasState = (peer: PeerId): boolean =>
      isLinked(peer) || this.#liveness.isSuspect(peer) || this.#liveness.isDown(peer);
    return [...peers].filter((peer) => !hasState(peer)).slice(0, options.fullMeshMaxPeers);
  }

  /** A neighbour that sends its routes needs no question. */
  #listUnroutedLinks(): Link[] {
    return activeLinks(this.#core).filter(({ routes }) => routes === undefined);
  }

  #selectLinks(peer: PeerId): Link[] {
    const links = this.#listUnroutedLinks();
    const witness = links.find(({ hears }) => hears.get(peer));
    if (witness) return [witness];
    this.#core.random.shuffle(links);
    return links.filter(({ hears }, index) => index < REPEATED_PROBES || !hears.has(peer));
  }
}
