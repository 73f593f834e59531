import type { BroadcastComparison } from '../../simulator/flood-vs-tree/compare.ts';
import type { WriteCopy, WriteSpread } from '../../simulator/flood-vs-tree/write-tracer.ts';
import { MAX_NAMED_PEERS } from '../visualization/peer-map.tsx';
import type { MapArrival, MapLink, MapPeer } from '../visualization/types.ts';
import { layOutByHops, layOutHalves, type GraphLayout } from '../visualization/graph-layout.ts';

export interface StrategyView {
  readonly arrivals: readonly MapArrival[];
  readonly duplicates: readonly MapArrival[];
}

/** The results of comparing broadcast strategies, in the form that the map and the timeline display. */
interface View {
  readonly peers: readonly MapPeer[];
  readonly linksWhile: (isCut: boolean) => MapLink[];
  /** The peer positions. Both maps use the same layout, so that they are easy to compare. */
  readonly layout: GraphLayout | undefined;
  /**
   * The times that the playhead can step to: each time at which a copy of the write arrived, and the time at
   * which the partition ended.
   */
  readonly moments: readonly number[];
  readonly healedMs: number;
  readonly flood: StrategyView;
  readonly tree: StrategyView;
}

export const formatCopies = (count: number): string => `${count} ${count === 1 ? 'copy' : 'copies'}`;

const formatPeerName = (index: number): string => `peer${index + 1}`;
const toArrival = ({ from, to, ...rest }: WriteCopy): MapArrival => ({
  ...rest,
  from: formatPeerName(from),
  peer: formatPeerName(to),
});
const buildStrategyView = ({ needed, duplicates }: WriteSpread): StrategyView => ({
  arrivals: [{ peer: formatPeerName(0), from: null, hops: 0, ms: 0 }, ...needed.map(toArrival)],
  duplicates: duplicates.map(toArrival),
});

export function buildViewModel({ scenario, links, half, flood, tree }: BroadcastComparison): View {
  const ids = Array.from({ length: scenario.peers }, (_, index) => formatPeerName(index));
  const sides = { flood: buildStrategyView(flood), tree: buildStrategyView(tree) };
  const healedMs = 1000 * scenario.cut;
  const all = [flood, tree].flatMap(({ needed, duplicates }) => [...needed, ...duplicates]);
  // Omit the rings that show hop counts, because the counts differ between the two maps.
  const largeLayout =
    healedMs > 0 ? layOutHalves(ids, half) : { ...layOutByHops(ids, sides.tree.arrivals), rings: [] };
  return {
    ...sides,
    peers: ids.map((id) => ({ id, name: id, state: 'sync' })),
    linksWhile: (isCut) =>
      links.map(([earlier, later]) => {
        const joinsHalves = earlier < half && later >= half;
        return {
          ends: [formatPeerName(earlier), formatPeerName(later)],
          state: isCut && joinsHalves ? 'cut' : 'up',
        };
      }),
    layout: ids.length > MAX_NAMED_PEERS ? largeLayout : undefined,
    moments: [healedMs, ...all.map(({ ms }) => ms)],
    healedMs,
  };
}
