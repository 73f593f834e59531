import type { BroadcastComparison } from '../../simulator/flood-vs-tree/compare.js';
import type { WriteCopy, WriteSpread } from '../../simulator/flood-vs-tree/write-tracer.js';
import { FEW } from '../visualization/peer-map.js';
import type { Arrival, MapLink, MapPeer } from '../visualization/model.js';
import { byHops, inHalves, type Places } from '../visualization/graph-layout.js';

export interface Side {
  readonly arrivals: readonly Arrival[];
  readonly needless: readonly Arrival[];
}

/** A comparison, in the terms of the picture. */
interface View {
  readonly peers: readonly MapPeer[];
  readonly linksWhile: (isCut: boolean) => MapLink[];
  /** The same in both maps, so that the eye can go from one to the other. */
  readonly places: Places | undefined;
  /** Where the handle stops: at each copy, and at the healing. */
  readonly moments: readonly number[];
  readonly healedMs: number;
  readonly flood: Side;
  readonly tree: Side;
}

export const copies = (count: number): string => `${count} ${count === 1 ? 'copy' : 'copies'}`;

const nameOf = (place: number): string => `peer${place + 1}`;
const arrivalOf = ({ from, to, ...rest }: WriteCopy): Arrival => ({
  ...rest,
  from: nameOf(from),
  peer: nameOf(to),
});
const sideOf = ({ needed, needless }: WriteSpread): Side => ({
  arrivals: [{ peer: nameOf(0), from: null, hops: 0, ms: 0 }, ...needed.map(arrivalOf)],
  needless: needless.map(arrivalOf),
});

export function viewOf({ scenario, links, half, flood, tree }: BroadcastComparison): View {
  const ids = Array.from({ length: scenario.peers }, (_, place) => nameOf(place));
  const sides = { flood: sideOf(flood), tree: sideOf(tree) };
  const healedMs = 1000 * scenario.cut;
  const all = [flood, tree].flatMap(({ needed, needless }) => [...needed, ...needless]);
  // Rings of hops would be true of one map only.
  const crowd = healedMs > 0 ? inHalves(ids, half) : { ...byHops(ids, sides.tree.arrivals), rings: [] };
  return {
    ...sides,
    peers: ids.map((id) => ({ id, name: id, state: 'sync' })),
    linksWhile: (isCut) =>
      links.map(([a, b]) => ({
        ends: [nameOf(a), nameOf(b)],
        state: isCut && a < half && b >= half ? 'cut' : 'up',
      })),
    places: ids.length > FEW ? crowd : undefined,
    moments: [healedMs, ...all.map(({ ms }) => ms)],
    healedMs,
  };
}
