/** Each client stands for one process of an application. */
import fastifyRateLimit from '@fastify/rate-limit';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { rateLimit } from 'express-rate-limit';
import Fastify from 'fastify';
import { connect } from '../../../../src/client/connect.ts';
import type { Database, Peer } from '../../../../src/index.ts';
import type { BucketSource } from '../../../../src/integrations/arguments.ts';
import { createRateLimitStore } from '../../../../src/integrations/fastify-rate-limit.ts';
import { RateLimiter, RumeurRateLimitStore } from '../../../../src/integrations/rate-limit.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const LIMIT = { limit: 9, windowMs: 60_000 };
const fixture = new PeerFixture({
  buckets: { default: { policy: 'counter' }, other: { policy: 'counter' } },
});
let peer: Peer;
beforeEach(async () => {
  peer = await fixture.openWith();
});
afterEach(() => fixture.close());

const openProcess = async (): Promise<Database> => fixture.track(await connect(peer.url));

/** Counts a request, and returns the total. */
type Count = () => Promise<number>;

const LIMITERS: Record<string, (source: BucketSource, prefix?: string) => Count | Promise<Count>> = {
  RateLimiter(source, prefix) {
    const limiter = new RateLimiter(source, { ...LIMIT, prefix });
    return async () => (await limiter.consume('ada')).totalHits;
  },
  Express(source, prefix) {
    const store = new RumeurRateLimitStore(source, { prefix });
    rateLimit({ ...LIMIT, store });
    return async () => (await store.increment('ada')).totalHits;
  },
  async Fastify(source, prefix) {
    const app = Fastify();
    const store = createRateLimitStore(source, { prefix });
    const settings = { max: LIMIT.limit, timeWindow: LIMIT.windowMs, keyGenerator: () => 'ada' };
    await app.register(fastifyRateLimit, { ...settings, store });
    app.get('/', () => 'ok');
    return async () => LIMIT.limit - Number((await app.inject('/')).headers['x-ratelimit-remaining']);
  },
};

describe.each(Object.entries(LIMITERS))('%s', (_name, create) => {
  test.each<[string, (db: Database) => BucketSource]>([
    ['a database', (db) => db],
    ['handles of a bucket', (db) => db.bucket('default')],
    ['promises', (db) => Promise.resolve(db.bucket('default'))],
    ['sessions', (db) => db.session()],
  ])('equal limiters on %s count separately, and each shares with other processes', async (_, toSource) => {
    async function start() {
      const db = await openProcess();
      return { logins: await create(toSource(db)), signUps: await create(toSource(db)) };
    }
    const first = await start();
    const second = await start();
    expect(await first.logins()).toBe(1);
    expect(await first.logins()).toBe(2);
    expect(await second.signUps()).toBe(1);
    expect(await second.logins()).toBe(3);
    expect(await first.signUps()).toBe(2);
    const keys = await peer.keys().toArray();
    expect(keys).toEqual(['rate-limit:9/60000/2:ada', 'rate-limit:9/60000:ada']);
  });

  test('a limiter that is created for each request keeps its count', async () => {
    for (const total of [1, 2, 3]) expect(await (await create(peer))()).toBe(total);
  });

  test('limiters with one prefix share their counts', async () => {
    const first = await create(peer, 'same:');
    const second = await create(peer, 'same:');
    await first();
    expect(await second()).toBe(2);
  });

  test('limiters with other settings, a prefix or another bucket do not move a limiter', async () => {
    await new RateLimiter(peer, { ...LIMIT, limit: 5 }).consume('ada');
    await new RateLimiter(peer, { ...LIMIT, windowMs: 1000 }).consume('ada');
    await create(peer, 'own:');
    await create(peer.bucket('other'));
    expect(await (await create(peer))()).toBe(1);
    expect(await peer.get('rate-limit:9/60000:ada')).toBe(1);
  });
});

test('a limiter that other code creates later counts separately', async () => {
  const logins = new RateLimiter(peer, LIMIT);
  await logins.consume('ada');
  const signUps = new RateLimiter(peer, LIMIT);
  expect(await signUps.consume('ada')).toMatchObject({ totalHits: 1 });
});

test('resetAll leaves the counts of an equal limiter', async () => {
  const first = new RumeurRateLimitStore(peer);
  const second = new RumeurRateLimitStore(peer);
  for (const store of [first, second]) await store.increment('ada');
  await first.resetAll();
  expect(await second.get('ada')).toMatchObject({ totalHits: 1 });
});
