import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import type { Engine } from '../../../../src/runtime/engine.ts';
import { catchUpAfterLag } from '../../../../src/services/lag/catch-up-after-lag.ts';
import { buildVector } from '../../../tools/faulty-peer-fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';
import { writerId } from '../../replica/builders.ts';

useVirtualTime();

const EMPTY_BUCKET = {
  name: 'default',
  copy: 'serving',
  policy: { name: 'lww' },
  vector: new VersionVector(),
};
const buildWrites = (peer: string) => buildVector([writerId(peer), 1, 1]);
const buildNeighbour = (peer: string) => ({
  peer,
  copies: new Map([['default', { policy: 'lww', vector: buildWrites(peer) }]]),
});

/** Returns how often the peer asks its neighbour, while its dial of another peer never ends. */
async function countRequests(roundTripMs: number, isPartialView = false): Promise<number> {
  let requests = 0;
  const engine = {
    inspector: {
      measureCatchUp: () => ({ isWaiting: true }),
      isDistantNeighbour: () => false,
      listBuckets: () => [],
      isPartialView,
    },
    async request() {
      requests++;
      await sleep(roundTripMs);
      return { peers: [{ peer: 'neighbour', vectors: new Map() }], silent: [], isComplete: true };
    },
  } as unknown as Engine;
  await catchUpAfterLag(engine, false, () => undefined);
  return requests;
}

test('the round trips to a busy neighbour count towards the second for further links', async () => {
  expect(await countRequests(185)).toBe(5);
});

test('a pause of the process does not use that second up', async () => {
  expect(await countRequests(10_000)).toBe(4);
});

test('a peer with a partial view and a neighbour waits for no further link', async () => {
  expect(await countRequests(185, true)).toBe(1);
});

test('the wait for a new link does not use up the time for a neighbour that seems far', async () => {
  const linkedAt = performance.now() + 1_900;
  const TRANSFER_MS = 500;
  const neighbour = buildNeighbour('A');
  let isCovered = false;
  const engine = {
    inspector: {
      measureCatchUp: () => ({ isWaiting: false }),
      isDistantNeighbour: () => true,
      listBuckets: () => [EMPTY_BUCKET],
    },
    async request({ kind, withinMs }: { kind: string; withinMs: number }) {
      if (kind === 'fetchVectors') {
        return { peers: performance.now() < linkedAt ? [] : [neighbour], silent: [], isComplete: true };
      }
      await sleep(Math.min(TRANSFER_MS, withinMs));
      isCovered = withinMs >= TRANSFER_MS;
      return { isCovered };
    },
  } as unknown as Engine;
  await catchUpAfterLag(engine, true, () => undefined);
  expect(isCovered).toBe(true);
});

test('a near neighbour is still awaited if its link turns slow during the wait for a far one', async () => {
  const slow = new Set(['A']);
  const peers = ['A', 'B'].map(buildNeighbour);
  const awaited: VersionVector[] = [];
  const engine = {
    inspector: {
      measureCatchUp: () => ({ isWaiting: false }),
      isDistantNeighbour: (peer: string) => slow.has(peer),
      listBuckets: () => [EMPTY_BUCKET],
    },
    request({ kind, target }: { kind: string; target: [[string, VersionVector]] }) {
      if (kind === 'fetchVectors') return Promise.resolve({ peers, silent: [], isComplete: true });
      slow.add('B');
      awaited.push(target[0][1]);
      return Promise.resolve({ isCovered: true });
    },
  } as unknown as Engine;
  await catchUpAfterLag(engine, false, () => undefined);
  expect(awaited).toEqual([buildWrites('A'), buildWrites('B')]);
});
