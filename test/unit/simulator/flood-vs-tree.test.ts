import { expect, test } from '@jest/globals';
import { compareBroadcasts } from '../../../simulator/flood-vs-tree/compare.js';
import { type PeerGraph, buildRandomGraph } from '../../../simulator/flood-vs-tree/random-graph.js';
import { parseScenario, DEFAULT_SCENARIO } from '../../../simulator/flood-vs-tree/scenario.js';

const SMALL = { ...DEFAULT_SCENARIO, peers: 8, links: 3 };

function reachedFrom(start: number, links: PeerGraph['links']): number {
  const reached = new Set([start]);
  for (const peer of reached) for (const [a, b] of links) if (a === peer || b === peer) reached.add(a).add(b);
  return reached.size;
}

test.each([
  [{}, {}],
  [{ peers: 'many', links: '', seed: 'NaN' }, {}],
  [
    { peers: '1e9', links: '0', loss: 'Infinity', cut: '-3', seed: '6.7' },
    { peers: 100, links: 2, loss: 90, seed: 7 },
  ],
  [
    { peers: '0', links: '8' },
    { peers: 2, links: 1 },
  ],
])('of %j the nearest scenario is made', (texts, unusual) => {
  expect(parseScenario(texts)).toEqual({ ...DEFAULT_SCENARIO, ...unusual });
});

test('a graph has the links that were asked for, and is connected, as is each of its halves', () => {
  for (let seed = 0; seed < 300; seed++) {
    const scenario = parseScenario({
      seed: `${seed}`,
      peers: `${2 + (seed % 41)}`,
      links: `${2 + (seed % 7)}`,
    });
    const { peers } = scenario;
    const { links, half } = buildRandomGraph(scenario);
    const uncut = links.filter(([a, b]) => b < half || a >= half);
    expect({
      seed,
      links: new Set(links.map(String)).size,
      parts: [reachedFrom(0, links), reachedFrom(0, uncut), reachedFrom(half, uncut)],
    }).toEqual({
      seed,
      links: Math.round((peers * scenario.links) / 2),
      parts: [peers, Math.ceil(peers / 2), Math.floor(peers / 2)],
    });
  }
});

test('a flood sends two needless copies over each link that a tree spares, trees announce there', () => {
  const { links, flood, tree } = compareBroadcasts(SMALL);
  const spare = links.length - 7;
  expect([flood.needed.length, flood.duplicates.length]).toEqual([7, 2 * spare]);
  expect([tree.needed.length, tree.duplicates.length]).toEqual([7, 0]);
  expect(tree.announcements).toBeGreaterThanOrEqual(spare);
  for (const { from, sentMs, hops, isLate } of tree.needed) {
    const sender = tree.needed.find(({ to }) => to === from) ?? { ms: 0, hops: 0 };
    expect([sentMs, hops, isLate]).toEqual([sender.ms, sender.hops + 1, false]);
  }
});

test('what is lost is asked for, in the same way each time', () => {
  const shares: number[] = [];
  const result = compareBroadcasts({ ...SMALL, loss: 40 }, (share) => shares.push(share));
  expect(result.tree.needed).toHaveLength(7);
  expect(result.tree.needed.some(({ isLate }) => isLate)).toBe(true);
  expect(compareBroadcasts(result.scenario)).toEqual(result);
  expect(shares).toEqual(shares.toSorted((a, b) => a - b));
  expect(shares.at(-1)).toBe(1);
});

test.each([1, 2, 3])(
  "the writer's half has the write during a cut, the other one after it: seed %i",
  (seed) => {
    const { flood, tree } = compareBroadcasts({ ...SMALL, cut: 2, seed });
    for (const { needed } of [flood, tree]) {
      expect(needed.flatMap(({ to, ms }) => (ms < 2000 ? to : [])).sort()).toEqual([1, 2, 3]);
      expect(needed).toHaveLength(7);
    }
  },
);
