import { Random } from '../../src/model/base/random.ts';
import type { BroadcastScenario } from './scenario.ts';

type Pair = readonly [earlier: number, later: number];

/** Peers are identified by their index, starting at 0. */
export interface PeerGraph {
  readonly links: readonly Pair[];
  /** A partition separates the first `half` peers from the others. */
  readonly half: number;
}

/**
 * Builds a random graph with a spanning tree in each half, one link between the halves, and additional random
 * links. Each half is therefore connected, and a partition leaves exactly two components. The graph is the
 * same whether or not the scenario has a partition.
 */
export function buildRandomGraph({ peers, links, seed }: BroadcastScenario): PeerGraph {
  const random = Random.fromNumber(seed);
  const half = Math.ceil(peers / 2);
  const treeLinks: Pair[] = [];
  const extraLinks: Pair[] = [];
  for (let later = 1; later < peers; later++) {
    // The first peer of the second half takes its parent from the first half, which joins the two trees.
    const firstCandidate = later > half ? half : 0;
    const parent = random.integer(firstCandidate, later - 1);
    for (let earlier = 0; earlier < later; earlier++) {
      if (earlier === parent) treeLinks.push([earlier, later]);
      else extraLinks.push([earlier, later]);
    }
  }
  random.shuffle(extraLinks);
  const linkCount = Math.round((peers * links) / 2);
  return { links: [...treeLinks, ...extraLinks].slice(0, linkCount), half };
}
