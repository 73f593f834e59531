import { type BucketName, isSystemBucket, type PeerId } from '../../model/base/ids.ts';
import { isDown, type MemberRecord } from '../../protocol/member-records.ts';
import { getOrCreate } from '../../model/base/collections.ts';
import { type ReplicaCore, ZONE_PINS } from '../core/replica-core.ts';

/** Each holder links to the holders at these distances on a ring. The long distances keep paths short. */
const HOLDER_OFFSETS = [1, 2, 8, 32];
/** A zone needs fewer links, because the partial view adds random ones. */
const ZONE_OFFSETS = [1, 3];
/** The minimum interval between two updates, because members often join or fail together. */
const UPDATE_MS = 500;
/** Replaces the placement's version while no links need to be pinned. */
const INACTIVE = -1;

type RingPeer = Pick<MemberRecord, 'peer' | 'name' | 'url'>;

/**
 * Keeps groups of members connected in a partial view, where random links rarely join two of them. These groups
 * are the holders of a bucket, and the members of a zone. Each group forms a ring in the order of its ids, and
 * its members pin the links to their ring neighbours.
 */
export class RingLinks {
  readonly #core: ReplicaCore;
  #version = INACTIVE;
  #dueAt = 0;

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  get #currentVersion(): number {
    const { isPartialView, placement } = this.#core;
    return isPartialView ? placement.newsVersion : INACTIVE;
  }

  nextWakeAt(): number {
    return this.#version === this.#currentVersion ? Infinity : this.#dueAt;
  }

  update(now: number): void {
    const core = this.#core;
    this.#version = this.#currentVersion;
    this.#dueAt = now + UPDATE_MS;
    const members = core.isPartialView ? core.members.listActive() : [];
    const names = core.isPartialView ? [...core.buckets.keys()] : [];
    core.sparseBuckets = new Set(names.filter((name) => this.#isSparse(name, members.length)));

    const live = members.filter((member) => !isDown(member));
    live.sort((a, b) => (a.peer < b.peer ? -1 : 1));
    const { ring, gateways } = this.#selectZoneLinks(live);
    const others = [...gateways];
    for (const name of core.sparseBuckets) {
      const holders = core.placement.listCopies(name).filter((copy) => !copy.isDown);
      const zoneLinks = this.#selectZoneLinks(holders);
      others.push(...selectRingNeighbours(holders, core.self.peer), ...zoneLinks.ring, ...zoneLinks.gateways);
    }
    const distinct = new Map(others.map((other) => [other.peer, other]));
    core.addresses.pin(ZONE_PINS, ring);
    core.addresses.pin('@holders', [...distinct.values()]);
  }

  /** Whether a bucket is placed, or is in the configs of only some members. */
  #isSparse(name: BucketName, memberCount: number): boolean {
    const { placement } = this.#core;
    if (placement.isPlaced(name)) return true;
    if (isSystemBucket(name) || placement.catalog.findOwner(name)) return false;
    return placement.listCopies(name).length < memberCount;
  }

  /**
   * Returns the ring neighbours in the local zone, and one gateway in each other zone.
   * @param group sorted by id
   */
  #selectZoneLinks(group: readonly RingPeer[]): { ring: RingPeer[]; gateways: RingPeer[] } {
    const { placement, self } = this.#core;
    const ownZone = placement.getLabels(self.peer)['zone'];
    if (ownZone === undefined) return { ring: [], gateways: [] };
    const otherZones = new Map<string, RingPeer[]>();
    const local: RingPeer[] = [];
    for (const member of group) {
      const { zone } = placement.getLabels(member.peer);
      if (zone === ownZone) local.push(member);
      else if (zone !== undefined) getOrCreate(otherZones, zone, () => []).push(member);
    }
    if (otherZones.size === 0) return { ring: [], gateways: [] };
    const gateways = [...otherZones.values()].flatMap((members) => {
      const dialable = members.filter(({ url }) => url !== null);
      // Each peer takes its successor, which spreads the load over the zone.
      return dialable.find(({ peer }) => peer > self.peer) ?? dialable.slice(0, 1);
    });
    return { ring: selectRingNeighbours(local, self.peer, ZONE_OFFSETS), gateways };
  }
}

/**
 * Returns the holders that `self` dials, and those that dial `self`. Both ends must pin a link, or one of
 * them would close it as surplus. A holder that cannot be dialled links to the ring, but is not a part of it.
 * @param holders sorted by id
 */
export function selectRingNeighbours<H extends Pick<RingPeer, 'peer' | 'url'>>(
  holders: readonly H[],
  self: PeerId,
  distances = HOLDER_OFFSETS,
): H[] {
  const ring = holders.filter(({ url }) => url !== null);
  const offsets = distances.filter((offset) => offset <= ring.length);
  // Lists the holders that the peer at a position of the ring dials. A peer outside the ring uses the
  // position of the last ring holder before it, or -1 if there is none.
  const listTargets = (position: number): H[] =>
    offsets.map((offset) => ring[(position + offset) % ring.length] as H);
  const ownPosition = ring.findLastIndex(({ peer }) => peer <= self);
  const neighbours = listTargets(ownPosition);
  let holderPosition = -1;
  for (const holder of holders) {
    const isOnRing = holder.url !== null;
    if (isOnRing) holderPosition++;
    const dialsSelf = listTargets(holderPosition).some(({ peer }) => peer === self);
    if (dialsSelf) neighbours.push(holder);
  }
  return neighbours.filter(({ peer }) => peer !== self);
}
