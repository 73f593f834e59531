import { Random } from '../../src/model/base/random.js';
import type { BroadcastScenario } from './scenario.js';

type Pair = readonly [earlier: number, later: number];

/** Peers are named by their places, counted from 0. */
export interface PeerGraph {
  readonly links: readonly Pair[];
  /** A cut parts the first so many peers from the others. */
  readonly half: number;
}

/**
 * A random graph whose halves are each connected, so that a cut leaves two networks and no crumbs: a tree in each half,
 * one link between them, and the rest anywhere. It is the same with and without a cut.
 */
export function buildRandomGraph({ peers, links, seed }: BroadcastScenario): PeerGraph {
  const random = Random.fromNumber(seed);
  const half = Math.ceil(peers / 2);
  const needed: Pair[] = [];
  const others: Pair[] = [];
  for (let later = 1; later < peers; later++) {
    const parent = random.integer(later > half ? half : 0, later - 1);
    for (let earlier = 0; earlier < later; earlier++)
      (earlier === parent ? needed : others).push([earlier, later]);
  }
  random.shuffle(others);
  return { links: [...needed, ...others].slice(0, Math.round((peers * links) / 2)), half };
}
