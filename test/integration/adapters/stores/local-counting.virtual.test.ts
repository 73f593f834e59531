import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { connect } from '../../../../src/client/connect.ts';
import type { Database, Peer } from '../../../../src/index.ts';
import { createRateLimitStore } from '../../../../src/integrations/fastify-rate-limit.ts';
import {
  RateLimiter,
  type RateLimitStoreOptions,
  RumeurRateLimitStore,
} from '../../../../src/integrations/rate-limit.ts';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import { eventually } from '../../../tools/eventually.ts';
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

/** By default, the limit is 100, and no background write runs during the test. */
function createStore(
  options: RateLimitStoreOptions & { limit?: number } = {},
  source = peer.bucket('counter'),
) {
  const { limit = 100, prefix = randomUUID(), ...others } = options;
  const writes = jest.fn(source.incr.bind(source));
  const store = new RumeurRateLimitStore(
    { ...source, incr: writes },
    { prefix, syncIntervalMs: 240 * HOUR_MS, ...others },
  );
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
    ['counter', { limit: 119 }, [1, 6]],
    ['sharded', { limit: 20 }, [1, 2, 2, 2]],
    ['counter', { limit: 19 }, [1, 1, 1, 1, 1, 1, 1]],
    ['counter', { syncIntervalMs: 0 }, [1, 1, 1, 1, 1, 1, 1]],
    ['leader', {}, [1, 1, 1, 1, 1, 1, 1]],
  ])('a %s bucket with %j gets the writes %j', async (bucket, options, amounts) => {
    const { send, writes } = createStore(options, getDb().bucket(bucket));
    for (let total = 1; total <= 7; total++) expect(await send()).toBe(total);
    expect(writes.mock.calls.map(([, amount]) => amount)).toEqual(amounts);
  });

  test('writes the held counts without a further request', async () => {
    const { send, readStored } = createStore({ syncIntervalMs: 20 }, getDb().bucket('counter'));
    await send(4);
    await eventually('the counts are stored', async () => (await readStored()) === 4);
  });
});

test('one process reports the same totals with and without local counting', async () => {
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

test('three processes admit at most 5% more each, however writes are delayed, reordered or refused', async () => {
  const property = fc.property(
    fc.scheduler(),
    fc.integer({ min: 1, max: 4 }),
    fc.integer({ min: 2, max: 30 }),
    async (scheduler, callers, failEvery) => {
      let value = 0;
      let calls = 0;
      let admitted = 0;
      const stores = [createStore(), createStore(), createStore()];
      for (const { writes } of stores) {
        writes.mockImplementation(async (_key, amount = 1) => {
          await scheduler.schedule(Promise.resolve());
          calls++;
          if (calls % failEvery === 0) throw FAILURE;
          value += amount;
          const reply = { value, expiresAt: Date.now() + HOUR_MS, version: '', timestamp: '' };
          return scheduler.schedule(Promise.resolve(reply));
        });
      }
      async function attack(send: () => Promise<number>): Promise<void> {
        for (let i = 0; i < 150 / callers; i++) {
          const total = await send().catch(() => Infinity);
          if (total <= 100) admitted++;
        }
      }
      const attacks = stores.flatMap(({ send }) => Array.from({ length: callers }, () => attack(send)));
      await scheduler.waitFor(Promise.all(attacks));
      expect(admitted).toBeGreaterThanOrEqual(100);
      expect(admitted).toBeLessThanOrEqual(115);
    },
  );
  await fc.assert(property, { seed: SEED, numRuns: scaleRuns(20) });
});

test('a slow background write counts towards the 5%, and starts no later window', async () => {
  const { send, writes, readStored } = createStore({ syncIntervalMs: 1 });
  const events = new EventEmitter();
  await send();
  writes.mockImplementationOnce(async (...args) => {
    await once(events, 'resume');
    return peer.bucket('counter').incr(...args);
  });
  await send(5);
  await eventually('the background write has started', () => writes.mock.calls.length === 2);
  await send(2);
  expect(writes).toHaveBeenCalledTimes(4);
  clock.advance(2 * HOUR_MS);
  events.emit('resume');
  await writes.mock.results[1]?.value;
  expect(await readStored()).toBeUndefined();
});

test.each([
  ['the default handler', undefined],
  [
    'a handler that throws',
    (error: Error) => {
      throw error;
    },
  ],
])('a failed background write is a warning with %s, and its counts are kept', async (_name, onError) => {
  const warned = jest.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  const { send, writes, readStored } = createStore({ syncIntervalMs: 1, onError });
  await send();
  writes.mockRejectedValueOnce(FAILURE).mockRejectedValueOnce(FAILURE);
  await send(2);
  await eventually('the warning', () => warned.mock.calls.some(([text]) => String(text).includes('planted')));
  warned.mockRestore();
  await expect(send()).rejects.toBe(FAILURE);
  await send();
  expect(await readStored()).toBe(4);
});

test('the held counts of a write that found no peer are kept', async () => {
  const { send, writes, readStored } = createStore();
  await send(6);
  writes.mockRejectedValueOnce(new RumeurError('PEER_UNREACHABLE', 'planted'));
  await expect(send()).rejects.toThrow('planted');
  await send();
  expect(await readStored()).toBe(7);
});

test('the held counts of a write whose reply was lost do not count twice', async () => {
  const { send, writes, readStored } = createStore();
  await send(6);
  writes.mockImplementationOnce(async (key, amount) => {
    await peer.bucket('counter').incr(key, amount);
    throw new RumeurError('OUTCOME_UNKNOWN', 'planted');
  });
  await expect(send()).rejects.toThrow('planted');
  await send();
  expect(await readStored()).toBe(8);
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
