import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import type { Engine } from '../../../../src/runtime/engine.ts';
import { catchUpAfterLag } from '../../../../src/services/lag/catch-up-after-lag.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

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
