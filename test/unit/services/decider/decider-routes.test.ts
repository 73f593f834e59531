import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { DeciderRoutes } from '../../../../src/services/decider/decider-routes.ts';

let now: number;
let dials: number;
let routes: DeciderRoutes;

/** In a partial view, the only other holder is alive, and no dial reaches it. */
beforeEach(() => {
  now = 0;
  dials = 0;
  jest.spyOn(performance, 'now').mockImplementation(() => now);
  const engine = {
    peerId: 'self',
    enqueue: () => dials++,
    placement: {
      version: 1,
      getCopyState: () => 'serving',
      getLabels: () => ({}),
      listCopies: () => [{ peer: 'shop', url: 'http://127.0.0.1:1', state: 'serving' }],
    },
    inspector: {
      relayLinks: { listVoting: () => [] },
      canDialOnDemand: () => true,
      findWriteError: () => undefined,
    },
  };
  routes = new DeciderRoutes(
    { engine, catchUp: { isPending: false }, config: { temporary: false } },
    'default',
  );
});
afterEach(() => jest.restoreAllMocks());

/** Returns how long a condition waits for its route. */
function measureWait(): number {
  const startedAt = now;
  for (;;) {
    routes.refresh();
    const route = routes.choose();
    if (!('awaited' in route)) return now - startedAt;
    routes.dial(route.awaited);
    now += 100;
  }
}

test('conditions wait for only two dials to a holder that stays out of reach, and the dials go on', () => {
  const waits = [];
  for (let i = 0; i < 4; i++) {
    waits.push(measureWait());
    now += 300_000;
  }
  expect(waits).toEqual([2_000, 2_000, 0, 0]);
  expect(dials).toBe(4);
});

test('a claim that is running when the next dial is due does not wait for that dial', () => {
  measureWait();
  now += 300_000;
  expect(routes.findRival()).toBe(routes.self);
});
