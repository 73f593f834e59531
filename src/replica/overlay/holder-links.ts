import type { PeerId } from '../../model/base/ids.js';
import type { AnnouncedCopy } from '../../model/placement/placement-view.js';
import type { ReplicaCore } from '../core/replica-core.js';

/** Each holder links to the holders at these distances on a ring. The long distances keep paths short. */
const RING_OFFSETS = [1, 2, 8, 32];
/** The minimum interval between two updates, because every announcement changes the placement's version. */
const UPDATE_MS = 500;
/** Replaces the placement's version while no links need to be pinned. */
const INACTIVE = -1;

/**
 * Keeps the holders of each placed bucket connected in a partial view, where random links rarely join two of
 * them. The holders form a ring in the order of their ids, and pin the links to their ring neighbours.
 */
export class HolderLinks {
  readonly #core: ReplicaCore;
  #version = INACTIVE;
  #dueAt = 0;

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  get #currentVersion(): number {
    const { isPartialView, placement } = this.#core;
    const hasCatalog = placement.catalog.version > 0;
    return isPartialView && hasCatalog ? placement.version : INACTIVE;
  }

  nextWakeAt(): number {
    return this.#version === this.#currentVersion ? Infinity : this.#dueAt;
  }

  wake(now: number): void {
    if (now < this.nextWakeAt()) return;
    const { addresses, buckets, isPartialView, placement, self } = this.#core;
    this.#version = this.#currentVersion;
    this.#dueAt = now + UPDATE_MS;
    const pinned = new Map<PeerId, AnnouncedCopy>();
    for (const name of buckets.keys()) {
      if (!isPartialView || !placement.isPlaced(name)) continue;
      const holders = placement.listCopies(name).filter((copy) => !copy.isDown);
      for (const holder of selectRingNeighbours(holders, self.peer)) pinned.set(holder.peer, holder);
    }
    addresses.pin('@holders', [...pinned.values()]);
  }
}

/**
 * Returns the holders that `self` dials, and those that dial `self`. Both ends must pin a link, or one of
 * them would close it as surplus. A holder that cannot be dialled links to the ring, but is not a part of it.
 * @param holders sorted by id
 */
export function selectRingNeighbours<H extends Pick<AnnouncedCopy, 'peer' | 'url'>>(
  holders: readonly H[],
  self: PeerId,
): H[] {
  const ring = holders.filter(({ url }) => url !== null);
  const offsets = RING_OFFSETS.filter((offset) => offset <= ring.length);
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
