import { getOrCreate } from '../../src/model/base/collections.ts';
import type { MapArrival, Point } from './types.ts';

/**
 * The positions of the peers within the unit circle. When peers are arranged by hop count, `rings` contains
 * the radius of the ring for each hop count.
 */
export interface GraphLayout {
  readonly at: ReadonlyMap<string, Point>;
  readonly rings: readonly number[];
}

/** The ellipse of one half of a partitioned cluster: its distance from the centre, and its radii. */
const HALF = { offset: 0.6, rx: 0.4, ry: 0.9 };
/** An exponent below 1 gives the inner rings more room. */
const RING_EXPONENT = 0.8;
/** The gap on each side of the ring labels, in turns. */
const LABEL_GAP = 0.03;

const polar = (turns: number, radius: number): Point => [
  radius * Math.sin(2 * Math.PI * turns),
  -radius * Math.cos(2 * Math.PI * turns),
];

/** Places peers on a ring. Their positions do not depend on their links. */
export function layOutRing(ids: readonly string[]): GraphLayout {
  const radius = ids.length > 1 ? 1 : 0;
  const at = new Map(ids.map((id, i) => [id, polar(i / ids.length, radius)]));
  return { at, rings: [] };
}

/** Places the first `half` peers on a ring at the left, and the others on a ring at the right. */
export function layOutHalves(ids: readonly string[], half: number): GraphLayout {
  const at = new Map<string, Point>();
  const placeRing = (side: readonly string[], centreX: number): void => {
    for (const [id, [x, y]] of layOutRing(side).at) at.set(id, [centreX + HALF.rx * x, HALF.ry * y]);
  };
  placeRing(ids.slice(0, half), -HALF.offset);
  placeRing(ids.slice(half), HALF.offset);
  return { at, rings: [] };
}

/**
 * Places the writer in the centre, with one ring per hop. Each branch of the write's broadcast tree gets a
 * wedge whose angle is proportional to the number of leaves in the branch. Peers outside the tree go on the
 * outer ring.
 */
export function layOutByHops(ids: readonly string[], arrivals: readonly MapArrival[]): GraphLayout {
  const root = arrivals.find(({ hops }) => hops === 0);
  if (!root) return layOutRing(ids);
  const children = new Map<string | null, string[]>();
  const inTree = arrivals.filter(({ hops }) => hops !== null);
  for (const { peer, from } of inTree) getOrCreate(children, from, () => []).push(peer);
  const countLeaves = (id: string): number => {
    const branches = children.get(id);
    if (!branches) return 1;
    return branches.reduce((sum, child) => sum + countLeaves(child), 0);
  };
  const deepest = Math.max(...inTree.map(({ hops }) => hops ?? 0));
  const hasPeersOutsideTree = inTree.length < ids.length;
  const ringCount = hasPeersOutsideTree ? deepest + 1 : deepest;
  const radius = (hops: number): number => (hops / Math.max(1, ringCount)) ** RING_EXPONENT;
  const at = new Map<string, Point>();
  // Angles are in turns. A peer is in the middle of its wedge, and its children divide that wedge.
  const placeBranch = (id: string, hops: number, startAngle: number, angle: number): void => {
    at.set(id, polar(startAngle + angle / 2, radius(hops)));
    let childStart = startAngle;
    for (const child of children.get(id) ?? []) {
      const childAngle = (angle * countLeaves(child)) / countLeaves(id);
      placeBranch(child, hops + 1, childStart, childAngle);
      childStart += childAngle;
    }
  };
  // Leave a gap at the top for the ring labels.
  placeBranch(root.peer, 0, LABEL_GAP, 1 - 2 * LABEL_GAP);
  const others = ids.filter((id) => !at.has(id));
  const wedge = 1 / others.length;
  for (const [i, id] of others.entries()) at.set(id, polar(i * wedge + wedge / 2, 1));
  return { at, rings: Array.from({ length: deepest }, (_, i) => radius(i + 1)) };
}

/** Whether the line segment from `a` to `b` crosses the segment from `c` to `d`. */
export function segmentsIntersect(a: Point, b: Point, c: Point, d: Point): boolean {
  // The sign of the cross product shows on which side of a line the third point lies.
  const side = ([x0, y0]: Point, [x1, y1]: Point, [x, y]: Point): number =>
    Math.sign((x1 - x0) * (y - y0) - (y1 - y0) * (x - x0));
  return side(a, b, c) !== side(a, b, d) && side(c, d, a) !== side(c, d, b);
}
