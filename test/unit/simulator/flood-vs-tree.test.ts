import { expect, test } from '@jest/globals';
import { compareBroadcasts } from '../../../simulator/flood-vs-tree/compare.ts';
import { type PeerGraph, buildRandomGraph } from '../../../simulator/flood-vs-tree/random-graph.ts';
import { parseScenario, DEFAULT_SCENARIO } from '../../../simulator/flood-vs-tree/scenario.ts';

const SMALL = { ...DEFAULT_SCENARIO, peers: 8, links: 3 };

function countReachable(start: number, links: PeerGraph['links']): number {
  const reached = new Set([start]);
  // Breadth-first search: the loop also visits the peers that it adds.
  for (const peer of reached) {
    for (const [a, b] of links) {
      if (a === peer || b === peer) reached.add(a).add(b);
    }
  }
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
])('clamps %j to the nearest valid scenario', (texts, expected) => {
  expect(parseScenario(texts)).toEqual({ ...DEFAULT_SCENARIO, ...expected });
});

test('builds a connected graph with connected halves and the requested number of links', () => {
  for (let seed = 0; seed < 300; seed++) {
    const scenario = parseScenario({
      seed: `${seed}`,
      peers: `${2 + (seed % 41)}`,
      links: `${2 + (seed % 7)}`,
    });
    const { peers } = scenario;
    const { links, half } = buildRandomGraph(scenario);
    // A link lists its lower peer first. Keep the links with both ends on the same side of `half`.
    const withinHalves = links.filter(([a, b]) => b < half || a >= half);
    const measured = {
      seed,
      links: new Set(links.map(String)).size,
      connected: countReachable(0, links),
      firstHalf: countReachable(0, withinHalves),
      secondHalf: countReachable(half, withinHalves),
    };
    expect(measured).toEqual({
      seed,
      links: Math.round((peers * scenario.links) / 2),
      connected: peers,
      firstHalf: Math.ceil(peers / 2),
      secondHalf: Math.floor(peers / 2),
    });
  }
});

test('flooding sends two duplicates over each non-tree link, whereas a tree sends only announcements there', () => {
  const { links, flood, tree } = compareBroadcasts(SMALL);
  const treeLinks = SMALL.peers - 1;
  const spare = links.length - treeLinks;
  expect(flood.needed.length).toBe(treeLinks);
  expect(flood.duplicates.length).toEqual(2 * spare);
  expect(tree.needed.length).toBe(treeLinks);
  expect(tree.duplicates.length).toBe(0);
  expect(tree.announcements).toBeGreaterThanOrEqual(spare);
  for (const { from, sentMs, hops, isLate } of tree.needed) {
    const sender = tree.needed.find(({ to }) => to === from) ?? { ms: 0, hops: 0 };
    expect(sentMs).toEqual(sender.ms);
    expect(hops).toEqual(sender.hops + 1);
    expect(isLate).toBe(false);
  }
});

test('recovers lost messages on request, deterministically', () => {
  const shares: number[] = [];
  const result = compareBroadcasts({ ...SMALL, loss: 40 }, (share) => shares.push(share));
  expect(result.tree.needed).toHaveLength(7);
  expect(result.tree.needed.some(({ isLate }) => isLate)).toBe(true);
  expect(compareBroadcasts(result.scenario)).toEqual(result);
  expect(shares).toEqual(shares.toSorted((a, b) => a - b));
  expect(shares.at(-1)).toBe(1);
});

test.each([1, 2, 3])(
  "the write reaches the writer's half during a partition and the other half afterwards (seed %i)",
  (seed) => {
    const { flood, tree } = compareBroadcasts({ ...SMALL, cut: 2, seed });
    for (const { needed } of [flood, tree]) {
      const duringPartition = needed.filter(({ ms }) => ms < 2000);
      expect(duringPartition.map(({ to }) => to).sort()).toEqual([1, 2, 3]);
      expect(needed).toHaveLength(7);
    }
  },
);
