import { describe, expect, test } from '@jest/globals';
import type { SimPeer } from '../../simulator/sim-peer.ts';
import { World } from '../../simulator/world.ts';
import { activeLinks } from '../../src/replica/core/replica-core.ts';

/** Enough for a few round trips and the first backoff. The backoff after a refusal is at least 3,750 ms. */
const RELINK_MS = 1500;
const SEEDS = [1, 2, 3, 4, 5];
const ROUNDS = 10;
const SIDES = [{ sides: ['dialler'] }, { sides: ['listener'] }, { sides: ['dialler', 'listener'] }] as const;

const TARGETS: [string, (peer: SimPeer) => string][] = [
  ['address', ({ url }) => url],
  ['id', ({ replica }) => replica.core.self.peer],
];

function startPair(seed: number) {
  const world = new World(seed);
  const listener = world.addPeer();
  const dialler = world.addPeer({ peers: [listener.url] });
  world.run(world.now + 5000);
  return { world, listener, dialler };
}

const countLinks = ({ replica }: SimPeer): number => activeLinks(replica.core).length;

describe.each(TARGETS)('addPeer by %s directly after removePeer', (_what, toTarget) => {
  test.each(SIDES)('relinks at once at the $sides', ({ sides }) => {
    for (const seed of SEEDS) {
      const pair = startPair(seed);
      const { world, listener, dialler } = pair;
      const findOther = (peer: SimPeer): SimPeer => (peer === dialler ? listener : dialler);
      const peers = sides.map((side) => pair[side]);
      for (let round = 0; round < ROUNDS; round++) {
        for (const peer of peers) peer.request({ kind: 'removePeer', target: toTarget(findOther(peer)) });
        // The old link may close before, during or after the new dial.
        world.run(world.now + round * round);
        for (const peer of peers) peer.request({ kind: 'addPeer', url: toTarget(findOther(peer)) });
        world.run(world.now + RELINK_MS);
        expect(countLinks(dialler)).toBe(1);
        expect(countLinks(listener)).toBe(1);
      }
    }
  });
});

test.each(['dialler', 'listener'] as const)('a removal at the %s alone keeps both sides apart', (side) => {
  const pair = startPair(1);
  const other = side === 'dialler' ? pair.listener : pair.dialler;
  pair[side].request({ kind: 'removePeer', target: other.url });
  const isLinked = (): boolean => countLinks(pair[side]) > 0;
  expect(pair.world.run(pair.world.now + 120_000, isLinked)).toBe(false);
});
