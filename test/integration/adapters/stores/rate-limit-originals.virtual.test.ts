/** Runs the same scenarios against our stores and the built-in stores of the Express and Fastify plugins. */
import fastifyRateLimit, { type RateLimitPluginOptions } from '@fastify/rate-limit';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { MemoryStore, type Options } from 'express-rate-limit';
import Fastify from 'fastify';
import { randomUUID } from 'node:crypto';
import type { Peer } from '../../../../src/index.ts';
import { createRateLimitStore } from '../../../../src/integrations/fastify-rate-limit.ts';
import { type RateLimitUsage, RumeurRateLimitStore } from '../../../../src/integrations/rate-limit.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import fc, { scaleRuns } from '../../../tools/properties.ts';
import { ODD_IDS, SEED, testDifferences } from './comparison.ts';
import { useMovableClock } from './movable-clock.ts';
import { openSharedTwice } from './shared-peer.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const HOUR_MS = 3_600_000;
const WINDOW_MS = 5 * HOUR_MS;
/** No multiple of this step is near the end of a window, so the speed of the test does not matter. */
const STEP_MS = 2 * HOUR_MS;
const clock = useMovableClock();
const fixture = new PeerFixture();
let peer: Peer;
beforeAll(async () => {
  peer = await fixture.openWith({ storage: 'memory' }, { clock: clock.now });
  await peer.createBucket('counter', { policy: 'counter' });
  await peer.createBucket('leader', { policy: 'leader' });
});
afterAll(() => fixture.close());

function createStores(bucket = 'counter') {
  const ours = new RumeurRateLimitStore(peer.bucket(bucket), { prefix: `${randomUUID()}:` });
  const theirs = new MemoryStore();
  for (const store of [ours, theirs]) store.init({ windowMs: WINDOW_MS } as Options);
  // This stops its timer, which only frees memory.
  theirs.shutdown();
  return { ours, theirs };
}

function describeUsage(result: unknown): unknown {
  if (result === undefined) return undefined;
  const { totalHits, resetTime } = result as RateLimitUsage;
  const msLeft = resetTime.getTime() - Date.now();
  return { totalHits, hoursLeft: Math.round(msLeft / HOUR_MS) };
}

const KEYS = [...ODD_IDS, '\ud83d', '\ud83e', 7, NaN, undefined, null, true] as string[];
const scenarios = fc.subarray(KEYS, { minLength: 1, maxLength: 3 }).chain((keys) => {
  const step = fc.record({
    call: fc.constantFrom(
      'increment',
      'increment',
      'increment',
      'decrement',
      'decrement',
      'resetKey',
      'resetAll',
      'wait',
    ),
    key: fc.constantFrom(...keys),
    concurrency: fc.integer({ min: 1, max: 4 }),
  });
  return fc.array(step, { minLength: 20, maxLength: 40 });
});

test.each(['counter', 'leader'])('random scenarios match the MemoryStore in a %s bucket', async (bucket) => {
  const property = fc.property(scenarios, async (steps) => {
    const { ours, theirs } = createStores(bucket);
    for (const { call, key, concurrency } of steps) {
      if (call === 'wait') {
        clock.advance(concurrency * STEP_MS);
        continue;
      }
      // The stores deliberately differ on the decrement of an unknown key.
      if (call === 'decrement' && !(await theirs.get(key))) continue;
      const run = (store: MemoryStore | RumeurRateLimitStore) => {
        const calls = Array.from({ length: concurrency }, () => store[call](key).then(describeUsage));
        return Promise.all(calls);
      };
      expect(await run(ours)).toEqual(await run(theirs));
      const ourUsage = describeUsage(await ours.get(key));
      const theirUsage = describeUsage(await theirs.get(key));
      expect(ourUsage).toEqual(theirUsage);
    }
  });
  await fc.assert(property, { seed: SEED, numRuns: scaleRuns(100), endOnFailure: true });
});

testDifferences('Migrate from the memory store', {
  async '`decrement` of an unknown key'() {
    const { ours, theirs } = createStores();
    for (const store of [ours, theirs]) await store.decrement('a');
    expect(await theirs.get('a')).toMatchObject({ totalHits: 0 });
    expect(await ours.get('a')).toBeUndefined();
  },
  async 'A key that is not a string'() {
    const { ours, theirs } = createStores();
    for (const store of [ours, theirs]) await store.increment(7 as never);
    expect(await theirs.get('7')).toBeUndefined();
    expect(await ours.get('7')).toMatchObject({ totalHits: 1 });
  },
  'A `windowMs` of 0, or above ten years'() {
    const { ours } = createStores();
    for (const windowMs of [0, Infinity]) expect(() => ours.init({ windowMs })).toThrow('"windowMs" must be');
  },
});

describe('@fastify/rate-limit', () => {
  const PATHS = [
    '/global',
    '/also-global',
    '/own',
    '/also-own',
    '/count',
    '/read',
    '/refund',
    '/other-limiter',
  ];
  const createStore = (bucket: string) =>
    createRateLimitStore(peer.bucket(bucket), { prefix: `${randomUUID()}:` });

  async function serve(options: RateLimitPluginOptions) {
    const app = Fastify();
    await app.register(fastifyRateLimit, { max: 2, timeWindow: WINDOW_MS, ...options });
    for (const path of ['/global', '/also-global']) app.get(path, () => 'ok');
    for (const path of ['/own', '/also-own']) {
      app.get(path, { config: { rateLimit: { max: 1, ban: 1 } } }, () => 'ok');
    }
    const limiter = app.createRateLimit({ max: 3 });
    const addManualRoute = (path: string, limit: typeof limiter, how = {}) =>
      app.get(path, { config: { rateLimit: false } }, async (request) => {
        const result = await limit(request, how);
        return result.isAllowed ? 'ok' : `${result.remaining} for ${Math.round(result.ttl / HOUR_MS)} h`;
      });
    addManualRoute('/count', limiter);
    addManualRoute('/read', limiter, { increment: false });
    addManualRoute('/refund', limiter, { refund: true });
    addManualRoute('/other-limiter', app.createRateLimit({ max: 4 }));
    return async (url: string) => {
      const { statusCode, headers, body } = await app.inject({ url });
      const secondsLeft = Number(headers['x-ratelimit-reset']);
      const hoursLeft = Math.round((secondsLeft * 1000) / HOUR_MS);
      return { statusCode, body, hoursLeft, remaining: headers['x-ratelimit-remaining'] };
    };
  }

  test.each([
    ['counter', {}],
    ['leader', {}],
    ['leader', { continueExceeding: true }],
  ])(
    'two servers with a %s bucket and %j respond like one with the built-in store',
    async (bucket, options) => {
      const store = createStore(bucket);
      const even = await serve({ ...options, store });
      const odd = await serve({ ...options, store });
      const theirs = await serve(options);
      const paths = await fc.sample(fc.constantFrom(...PATHS, 'wait'), { seed: SEED, numRuns: 200 });
      for (const [index, path] of paths.entries()) {
        const ours = index % 2 === 0 ? even : odd;
        if (path === 'wait') clock.advance(STEP_MS);
        else expect(await ours(path)).toEqual(await theirs(path));
      }
    },
  );

  const constant = (value: number) => () => value;

  test.each([
    ['different functions', { max: () => 2 }, { max: () => 1 }],
    ['closures of one function', { timeWindow: constant(HOUR_MS) }, { timeWindow: constant(WINDOW_MS) }],
    ['equal settings', {}, {}],
  ])('limiters with %s have their own counters, which servers share', async (_, first, second) => {
    const store = createStore('counter');
    const a = Fastify();
    const b = Fastify();
    for (const app of [a, b]) {
      await app.register(fastifyRateLimit, { global: false, max: 1, timeWindow: WINDOW_MS, store });
      app.get('/first', { onRequest: app.rateLimit(first) }, () => 'ok');
      app.get('/second', { onRequest: app.rateLimit(second) }, () => 'ok');
    }
    await a.inject('/first');
    expect((await a.inject('/second')).statusCode).toBe(200);
    expect((await b.inject('/second')).statusCode).toBe(429);
  });

  test('two servers share a limit over openShared', async () => {
    const { first, second, close } = await openSharedTwice();
    try {
      // Two servers in one process are two limiters, unless they have one prefix.
      const options = { bucket: 'limits', prefix: 'shared:' };
      const sendToA = await serve({ store: createRateLimitStore(first, options) });
      const sendToB = await serve({ store: createRateLimitStore(second, options) });
      expect(await sendToA('/own')).toMatchObject({ statusCode: 200 });
      expect(await sendToB('/own')).toMatchObject({ statusCode: 429 });
    } finally {
      await close();
    }
  });

  test('exponentialBackoff doubles the window for each further rejection', async () => {
    const send = await serve({ exponentialBackoff: true, store: createStore('leader') });
    // The two allowed requests and the first rejection see the normal window of five hours.
    for (const hoursLeft of [5, 5, 5, 10, 20]) expect(await send('/global')).toMatchObject({ hoursLeft });
    clock.advance(19 * HOUR_MS);
    expect(await send('/global')).toMatchObject({ statusCode: 429 });
  });

  test.each([
    ['default', {}],
    ['counter', { continueExceeding: true }],
    ['counter', { exponentialBackoff: true }],
  ])('the first request refuses the %s bucket with %j', async (bucket, options) => {
    const send = await serve({ ...options, store: createStore(bucket) });
    expect((await send('/global')).body).toContain('UNSUPPORTED_BY_POLICY');
  });
});

test('an error from another copy of the package gets the hint', async () => {
  const foreign = Object.assign(new Error('no leader'), { code: 'NOT_LEADER' });
  const store = new RumeurRateLimitStore({ ...peer.bucket('leader'), incr: () => Promise.reject(foreign) });
  await expect(store.increment('k')).rejects.toHaveProperty('hint', expect.stringContaining('forward'));
});
