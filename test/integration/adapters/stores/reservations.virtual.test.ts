import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../../src/client/connect.ts';
import type { Database, Peer } from '../../../../src/index.ts';
import { createRateLimitStore } from '../../../../src/integrations/fastify-rate-limit.ts';
import {
  RateLimiter,
  type RateLimitStoreOptions,
  RumeurRateLimitStore,
} from '../../../../src/integrations/rate-limit.ts';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import fc, { scaleRuns } from '../../../tools/properties.ts';
import { SEED } from './comparison.ts';
import { useMovableClock } from './movable-clock.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const HOUR_MS = 3_600_000;
const FAILURE = new RumeurError('OVERLOADED', 'planted');
const clock = useMovableClock();
const fixture = new PeerFixture();
let peer: Peer;
let client: Database;
beforeAll(async () => {
  peer = await fixture.openWith({ storage: 'memory' }, { clock: clock.now });
  await peer.createBucket('counter', { policy: 'counter' });
  await peer.createBucket('sharded', { policy: 'counter', shards: 2 });
  await peer.createBucket('leader', { policy: 'leader' });
  client = fixture.track(await connect(peer.url));
});
afterAll(() => fixture.close());

/** By default, the limit is 100. */
function createStore(
  options: RateLimitStoreOptions & { limit?: number } = {},
  source = peer.bucket('counter'),
) {
  const { limit = 100, prefix = randomUUID(), ...others } = options;
  const writes = jest.fn(source.incr.bind(source));
  const store = new RumeurRateLimitStore({ ...source, incr: writes }, { prefix, ...others });
  store.init({ limit, windowMs: HOUR_MS });
  /** Sends requests one after another, and returns the last total. */
  async function send(requests = 1): Promise<number> {
    let total = 0;
    for (let i = 0; i < requests; i++) total = (await store.increment('ada')).totalHits;
    return total;
  }
  return { store, writes, send, readStored: () => source.get(`${prefix}ada`) };
}

describe.each([
  ['embedded', () => peer],
  ['remote', () => client],
])('%s', (_name, getDb) => {
  test.each([
    ['counter', { limit: 119 }, [1, 2, 4]],
    ['sharded', { limit: 20 }, [1, 2, 2, 2]],
    ['counter', { limit: 19 }, [1, 1, 1, 1, 1, 1, 1]],
    ['counter', { syncIntervalMs: 0 }, [1, 1, 1, 1, 1, 1, 1]],
    ['leader', {}, [1, 1, 1, 1, 1, 1, 1]],
  ])('a %s bucket with %j gets the writes %j', async (bucket, options, amounts) => {
    const { send, writes } = createStore(options, getDb().bucket(bucket));
    for (let total = 1; total <= 7; total++) expect(await send()).toBe(total);
    expect(writes.mock.calls.map(([, amount]) => amount)).toEqual(amounts);
  });
});

test.each([1, 30])('with %d callers, few requests under a large limit write', async (callers) => {
  const { send, writes } = createStore({ limit: 5000 });
  await Promise.all(Array.from({ length: callers }, () => send(3000 / callers)));
  expect(writes.mock.calls.length).toBeLessThan(60);
  expect(await send()).toBe(3001);
});

test('a key that is used less than once in an interval reserves nothing', async () => {
  const { send, readStored } = createStore({ syncIntervalMs: 100 });
  for (let total = 1; total <= 5; total++) {
    await send();
    expect(await readStored()).toBe(total);
    await sleep(150);
  }
});

test('requests that are refunded at once stop writing', async () => {
  const { store, send, writes } = createStore();
  for (let i = 0; i < 50; i++) {
    expect(await send()).toBe(1);
    await store.decrement('ada');
  }
  expect(writes.mock.calls.length).toBeLessThan(5);
});

test('the refund of a rejected request admits no further one', async () => {
  const { store, send } = createStore();
  await send(100);
  for (let i = 0; i < 10; i++) {
    expect(await send()).toBe(101);
    await store.decrement('ada');
  }
});

test('reserved counts end with their window', async () => {
  const { send, readStored } = createStore();
  await send(8);
  expect(await readStored()).toBeGreaterThan(8);
  clock.advance(2 * HOUR_MS);
  expect(await send()).toBe(1);
  expect(await readStored()).toBe(1);
});

test.each([1, 2, 5, 20, 50])(
  'a client that leaves a process after %d requests loses little',
  async (sent) => {
    const first = createStore();
    await first.send(sent);
    const second = createStore({ prefix: first.store.prefix });
    let admitted = sent;
    while ((await second.send()) <= 100) admitted++;
    expect(admitted).toBeLessThanOrEqual(100);
    expect(100 - admitted).toBeLessThanOrEqual(Math.min(5, sent - 1));
  },
);

test('one process reports the same totals with and without reservations', async () => {
  const calls = ['increment', 'increment', 'increment', 'decrement', 'resetKey', 'resetAll', 'wait'] as const;
  const steps = fc.array(fc.tuple(fc.constantFrom(...calls), fc.integer({ min: 1, max: 4 })), {
    minLength: 30,
  });
  const property = fc.property(steps, async (scenario) => {
    const local = createStore().store;
    const direct = createStore({ syncIntervalMs: 0 }).store;
    for (const [call, cost] of scenario) {
      if (call === 'wait') {
        clock.advance(0.7 * HOUR_MS);
      } else if (call === 'increment') {
        const { totalHits } = await direct.increment('ada', cost);
        expect(await local.increment('ada', cost)).toMatchObject({ totalHits });
      } else {
        for (const store of [local, direct]) await store[call]('ada', cost);
      }
      const expected = await direct.get('ada');
      expect((await local.get('ada'))?.totalHits).toBe(expected?.totalHits);
    }
  });
  await fc.assert(property, { seed: SEED, numRuns: scaleRuns(10) });
});

test('a reset in another process unblocks a key at once', async () => {
  const { store, send } = createStore();
  await send(102);
  await createStore({ prefix: store.prefix }).store.resetKey('ada');
  expect(await send()).toBe(1);
});

test('three processes never exceed the limit, however writes are delayed, reordered, refused or unanswered', async () => {
  const runs = fc.record({
    callers: fc.integer({ min: 1, max: 8 }),
    costs: fc.array(fc.constantFrom(1, 1, 2, 3, 7), { minLength: 1 }),
    refuseEvery: fc.integer({ min: 2, max: 30 }),
    dropEvery: fc.constantFrom(7, Infinity),
  });
  const property = fc.property(fc.scheduler(), runs, async (scheduler, run) => {
    const expiresAt = Date.now() + HOUR_MS;
    const stores = Array.from({ length: 3 }, () => createStore({ limit: 400 }));
    let value = 0;
    let calls = 0;
    let admitted = 0;
    for (const { writes } of stores) {
      writes.mockImplementation(async (_key, amount = 1) => {
        await scheduler.schedule(Promise.resolve());
        calls++;
        if (calls % run.refuseEvery === 0) throw FAILURE;
        value += amount;
        if (calls % run.dropEvery === 0) throw new RumeurError('OUTCOME_UNKNOWN', 'planted');
        return scheduler.schedule(Promise.resolve({ value, expiresAt, version: '', timestamp: '' }));
      });
    }
    async function sendUntilRejected(store: RumeurRateLimitStore): Promise<void> {
      for (let i = 0; ; i++) {
        const cost = run.costs[i % run.costs.length] ?? 1;
        const usage = await store.increment('ada', cost).catch(() => undefined);
        if (!usage) continue;
        if (usage.totalHits > 400) return;
        admitted += cost;
      }
    }
    const callers = stores.flatMap(({ store }) =>
      Array.from({ length: run.callers }, () => sendUntilRejected(store)),
    );
    await scheduler.waitFor(Promise.all(callers));
    expect(admitted).toBeLessThanOrEqual(400);
    // A count whose reply is lost admits no request.
    if (run.dropEvery === Infinity && Math.max(...run.costs) === 1) expect(admitted).toBe(400);
  });
  await fc.assert(property, { seed: SEED, numRuns: scaleRuns(40) });
});

test('a failed increment fails the requests that wait for it, and admits no later one', async () => {
  const { send, writes, readStored } = createStore();
  await send(3);
  writes.mockRejectedValueOnce(FAILURE);
  const outcomes = await Promise.allSettled([send(), send()]);
  expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'rejected']);
  expect(await send()).toBe(4);
  expect(await readStored()).toBe(4);
});

test.each([
  ['the default handler', undefined],
  [
    'a handler that throws',
    (error: Error) => {
      throw error;
    },
  ],
])('a store that cannot read the policy warns with %s, and writes every request', async (_name, onError) => {
  using warned = jest.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  const source = { ...peer.bucket('counter'), explain: () => Promise.reject(FAILURE) };
  const { send, writes } = createStore({ onError }, source);
  await send(7);
  expect(writes).toHaveBeenCalledTimes(7);
  expect(String(warned.mock.calls[0]?.[0])).toContain('planted');
});

test.each([
  { syncIntervalMs: -1 },
  { syncIntervalMs: '1' },
  { syncIntervalMs: 2 ** 31 },
  { onError: 1 },
  { prefix: 1 },
])('refuses %j by name', (options: object) => {
  const message = expect.stringContaining(Object.keys(options).join());
  const invalid = expect.objectContaining({ code: 'ARGUMENT_INVALID', message });
  expect(() => new RumeurRateLimitStore(peer, options)).toThrow(invalid);
  expect(() => createRateLimitStore(peer, options)).toThrow(invalid);
  expect(() => new RateLimiter(peer, { limit: 1, windowMs: 1, ...options })).toThrow(invalid);
});
