import type { BroadcastComparison } from '../../simulator/flood-vs-tree/compare.js';
import type { WriteCopy, WriteSpread } from '../../simulator/flood-vs-tree/write-tracer.js';
import { MAX_NAMED_PEERS } from '../visualization/peer-map.js';
import type { WriteArrival, MapLink, MapPeer } from '../visualization/types.js';
import { layOutByHops, layOutHalves, type GraphLayout } from '../visualization/graph-layout.js';

export interface StrategyView {
  readonly arrivals: readonly WriteArrival[];
  readonly needless: readonly WriteArrival[];
}

/** A comparison, in the terms of the picture. */
interface View {
  readonly peers: readonly MapPeer[];
  readonly linksWhile: (isCut: boolean) => MapLink[];
  /** The same in both maps, so that the eye can go from one to the other. */
  readonly places: GraphLayout | undefined;
  /** Where the handle stops: at each copy, and at the healing. */
  readonly moments: readonly number[];
  readonly healedMs: number;
  readonly flood: StrategyView;
  readonly tree: StrategyView;
}

export const formatCopies = (count: number): string => `${count} ${count === 1 ? 'copy' : 'copies'}`;

const formatPeerName = (place: number): string => `peer${place + 1}`;
const toArrival = ({ from, to, ...rest }: WriteCopy): WriteArrival => ({
  ...rest,
  from: formatPeerName(from),
  peer: formatPeerName(to),
});
const buildStrategyView = ({ needed, needless }: WriteSpread): StrategyView => ({
  arrivals: [{ peer: formatPeerName(0), from: null, hops: 0, ms: 0 }, ...needed.map(toArrival)],
  needless: needless.map(toArrival),
});

export function buildViewModel({ scenario, links, half, flood, tree }: BroadcastComparison): View {
  const ids = Array.from({ length: scenario.peers }, (_, place) => formatPeerName(place));
  const sides = { flood: buildStrategyView(flood), tree: buildStrategyView(tree) };
  const healedMs = 1000 * scenario.cut;
  const all = [flood, tree].flatMap(({ needed, needless }) => [...needed, ...needless]);
  // Rings of hops would be true of one map only.
  const crowd =
    healedMs > 0 ? layOutHalves(ids, half) : { ...layOutByHops(ids, sides.tree.arrivals), rings: [] };
  return {
    ...sides,
    peers: ids.map((id) => ({ id, name: id, state: 'sync' })),
    linksWhile: (isCut) =>
      links.map(([a, b]) => ({
        ends: [formatPeerName(a), formatPeerName(b)],
        state: isCut && a < half && b >= half ? 'cut' : 'up',
      })),
    places: ids.length > MAX_NAMED_PEERS ? crowd : undefined,
    moments: [healedMs, ...all.map(({ ms }) => ms)],
    healedMs,
  };
}
