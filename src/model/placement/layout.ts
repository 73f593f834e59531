/** Assigns the shards of a bucket to peers. See "Layout" in docs/internals/placement.md. */
import type { PeerId } from '../base/ids.ts';
import { Random } from '../base/random.ts';

export interface ShardCandidate {
  readonly peer: PeerId;
  /** A peer without a zone shares its zone with no other peer. */
  readonly zone: string | undefined;
}

export interface LayoutRequest {
  /** For each shard, the peers of the previous layout. */
  readonly previous: readonly (readonly PeerId[])[];
  /** Sorted by id. */
  readonly candidates: readonly ShardCandidate[];
  readonly replicas: number;
  /** Breaks ties, so that the layouts of different buckets differ. */
  readonly seed: number;
}

interface Holder extends ShardCandidate {
  readonly shards: Set<Shard>;
}

interface Shard {
  readonly holders: Set<Holder>;
  readonly previous: readonly PeerId[];
  /** All candidates, in a pseudorandom order that is specific to this shard. */
  readonly order: readonly Holder[];
}

/**
 * Returns the peers of each shard, sorted by id. It changes the previous layout only to reach the number of
 * replicas, to spread a shard over more zones, or to even out the load, in this order of priority. Applying
 * it to its own result changes nothing.
 */
export function computeLayout({ previous, candidates, replicas, seed }: LayoutRequest): PeerId[][] {
  const peers = candidates.map((candidate): Holder => ({ ...candidate, shards: new Set() }));
  const random = Random.fromNumber(seed);
  const shards = previous.map((ids): Shard => {
    const shard = { holders: new Set<Holder>(), previous: ids, order: [...peers] };
    random.shuffle(shard.order);
    for (const holder of peers) {
      if (ids.includes(holder.peer)) assign(shard, holder);
    }
    return shard;
  });
  for (const shard of shards) spread(shard, Math.min(replicas, peers.length));
  let mayImprove = true;
  while (mayImprove) mayImprove = balanceOnce(peers);
  return shards.map(listHolderIds);
}

const listHolderIds = ({ holders }: Shard): PeerId[] => Array.from(holders, ({ peer }) => peer).sort();

function assign(shard: Shard, holder: Holder): void {
  shard.holders.add(holder);
  holder.shards.add(shard);
}

function unassign(shard: Shard, holder: Holder): void {
  shard.holders.delete(holder);
  holder.shards.delete(shard);
}

/** Counts the other holders of a shard that are in the zone of `holder`, apart from `replaced`. */
function countZoneMates({ holders }: Shard, holder: Holder, replaced?: Holder): number {
  let count = 0;
  if (holder.zone !== undefined) {
    for (const other of holders) {
      if (other === holder || other === replaced) continue;
      if (other.zone === holder.zone) count++;
    }
  }
  return count;
}

/** Sorts the best holders of a shard first: those with the fewest zone mates, then those with the least load. */
function rankPeers(shard: Shard, peers: readonly Holder[], replaced?: Holder): Holder[] {
  return peers.toSorted((a, b) => {
    const byZoneMates = countZoneMates(shard, a, replaced) - countZoneMates(shard, b, replaced);
    return byZoneMates || a.shards.size - b.shards.size;
  });
}

/** Whether a move of the shard would leave fewer of its holders in the same zone. */
function improvesZones(shard: Shard, from: Holder, to: Holder): boolean {
  const matesAfter = countZoneMates(shard, to, from);
  const matesBefore = countZoneMates(shard, from);
  return matesAfter < matesBefore;
}

/** Gives a shard `size` holders, in zones that are as distinct as possible. */
function spread(shard: Shard, size: number): void {
  for (;;) {
    const holders = shard.order.filter((peer) => shard.holders.has(peer));
    const spares = shard.order.filter((peer) => !shard.holders.has(peer));
    const worst = rankPeers(shard, holders).at(-1);
    // A shard with enough holders gets another one only in place of its worst.
    const replaced = holders.length === size ? worst : undefined;
    const [best] = rankPeers(shard, spares, replaced);
    if (best && shard.holders.size < size) {
      assign(shard, best);
    } else if (worst && shard.holders.size > size) {
      unassign(shard, worst);
    } else if (worst && best && improvesZones(shard, worst, best)) {
      unassign(shard, worst);
      assign(shard, best);
    } else {
      return;
    }
  }
}

function chooseShardToMove(from: Holder, to: Holder): Shard | undefined {
  const movable = [...from.shards].filter((shard) => {
    if (shard.holders.has(to)) return false;
    // Distinct zones take priority over an even load.
    return countZoneMates(shard, to, from) <= countZoneMates(shard, from);
  });
  movable.sort((a, b) => a.order.indexOf(to) - b.order.indexOf(to));
  // A shard that is about to move anyway costs nothing to redirect.
  const alreadyMoving = movable.find((shard) => !shard.previous.includes(from.peer));
  return alreadyMoving ?? movable[0];
}

/** Moves one shard to a peer that has at least two fewer. Returns whether it found such a move. */
function balanceOnce(peers: readonly Holder[]): boolean {
  const byLoad = peers.toSorted((a, b) => a.shards.size - b.shards.size);
  for (const to of byLoad) {
    for (const from of byLoad.toReversed()) {
      if (from.shards.size < to.shards.size + 2) break;
      const shard = chooseShardToMove(from, to);
      if (!shard) continue;
      unassign(shard, from);
      assign(shard, to);
      return true;
    }
  }
  return false;
}
