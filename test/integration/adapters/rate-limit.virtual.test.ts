import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import { connect } from '../../../src/client/connect.ts';
import type { Database, Peer } from '../../../src/index.ts';
import { RateLimiter, RumeurRateLimitStore } from '../../../src/integrations/rate-limit.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { openVoters, waitForLeader } from '../../tools/voters.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { listen } from './express-server.ts';
import { openPair } from './peer-pair.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const HOUR_MS = 3_600_000;
const LIMIT = { limit: 2, windowMs: HOUR_MS };

async function countAllowed(limiters: readonly RateLimiter[], requestsEach: number): Promise<number> {
  const requests = limiters.flatMap((limiter) =>
    Array.from({ length: requestsEach }, () => limiter.consume('ada')),
  );
  const results = await Promise.all(requests);
  return results.filter(({ allowed }) => allowed).length;
}

const fixture = new PeerFixture();
afterAll(() => fixture.close());

describe.each([
  ['embedded', 'counter'],
  ['embedded', 'leader'],
  ['remote', 'counter'],
  ['remote', 'leader'],
] as const)('the %s database with a %s bucket', (implementation, policy) => {
  let aheadMs = 0;
  let peer: Peer;
  let db: Database;
  beforeAll(async () => {
    const [port = 0] = await findFreePorts(1);
    const buckets = { limits: policy === 'leader' ? { policy, voters: [port] } : { policy } };
    const config = { port, storage: 'memory', buckets } as const;
    peer = await fixture.openWith(config, { clock: () => Date.now() + aheadMs });
    await peer.whenReady();
    db = implementation === 'remote' ? await connect(peer.url) : peer;
  });
  afterAll(async () => {
    await db.close();
    await peer.close();
  });

  test('limits requests through express-rate-limit', async () => {
    const store = new RumeurRateLimitStore(db.bucket('limits'), { prefix: 'http:' });
    const limiter = rateLimit({ ...LIMIT, store, skipSuccessfulRequests: true, keyGenerator: () => 'ada' });
    const app = express().use(limiter);
    app.get('/:status', (request, response) => response.sendStatus(Number(request.params.status)));
    const server = await listen(app);
    const send = (status: number) => fetch(`${server.url}/${status}`);
    try {
      await send(200);
      await eventually('the success is refunded', async () => (await limiter.getKey('ada'))?.totalHits === 0);
      const responses = [await send(401), await send(401), await send(401)];
      expect(responses.map(({ status }) => status)).toEqual([401, 401, 429]);
      expect(responses.map(({ headers }) => headers.get('x-ratelimit-remaining'))).toEqual(['1', '0', '0']);
      const retryAfterSeconds = Number(responses[2]?.headers.get('retry-after'));
      expect(retryAfterSeconds).toBeGreaterThan(3500);
      await db.incr('other', 1, { bucket: 'limits' });
      await store.resetAll();
      expect(await db.keys({ bucket: 'limits' }).toArray()).toEqual(['other']);
      expect((await send(401)).status).toBe(401);
    } finally {
      server.close();
    }
  });

  test('counts costs in a fixed window, which a reset or its expiry ends', async () => {
    const limiter = new RateLimiter(db.bucket('limits'), { ...LIMIT, limit: 5 });
    const { resetTime, ...first } = await limiter.consume('cost', 4);
    expect(first).toEqual({ allowed: true, remaining: 1, totalHits: 4 });
    expect(await limiter.consume('cost', 2)).toEqual({
      allowed: false,
      remaining: 0,
      totalHits: 6,
      resetTime,
    });
    await limiter.refund('cost', 100);
    expect(await limiter.consume('cost', 5)).toMatchObject({ allowed: true, totalHits: 5, resetTime });
    await limiter.reset('cost');
    expect(await limiter.consume('cost', 3)).toMatchObject({ totalHits: 3 });
    aheadMs += 2 * HOUR_MS;
    expect(await limiter.consume('cost')).toMatchObject({ totalHits: 1 });
  });

  test.each(['before', 'during'])('ignores a refund if the window ends %s it', async (when) => {
    const bucket = db.bucket('limits');
    const limiter = new RateLimiter(bucket, LIMIT);
    await limiter.consume(when);
    const incr = bucket.incr.bind(bucket);
    if (when === 'before') {
      aheadMs += 2 * HOUR_MS;
    } else {
      jest.spyOn(bucket, 'incr').mockImplementationOnce((...args) => {
        aheadMs += 2 * HOUR_MS;
        return incr(...args);
      });
    }
    await limiter.refund(when);
    expect(await bucket.get(`rate-limit:2/${HOUR_MS}:${when}`)).toBeUndefined();
  });

  test('counts long and odd keys separately', async () => {
    const limiter = new RateLimiter(db.bucket('limits'), { ...LIMIT, prefix: '' });
    const long = 'é'.repeat(100_000);
    const keys = ['', '\0', '\ud83d', '\ud83e', '#', '::/56', '\u{10ffff}\u{10ffff}', `${long}a`, `${long}b`];
    for (const totalHits of [1, 2]) {
      for (const key of keys) expect(await limiter.consume(key)).toMatchObject({ totalHits });
    }
  });

  test('rejects bad arguments and a wrong policy by name', async () => {
    const invalid = { code: 'ARGUMENT_INVALID' };
    for (const options of [undefined, { limit: 1 }, { ...LIMIT, limit: -1 }, { ...LIMIT, max: 1 }]) {
      expect(() => new RateLimiter(db, options as never)).toThrow(expect.objectContaining(invalid));
    }
    const limiter = new RateLimiter(db, LIMIT);
    await expect(limiter.consume('a', -1)).rejects.toMatchObject(invalid);
    await expect(limiter.consume(undefined as never)).rejects.toMatchObject(invalid);
    await expect(limiter.consume('a')).rejects.toMatchObject({
      code: 'UNSUPPORTED_BY_POLICY',
      hint: expect.stringContaining('bucket create limits --policy counter'),
    });
  });
});

test('in a counter bucket, each side of a partition admits the rest of the limit until it heals', async () => {
  const pair = await openPair({ default: { policy: 'counter' } });
  try {
    const limiters = pair.peers.map((peer) => new RateLimiter(peer, { ...LIMIT, limit: 10 }));
    await Promise.all(pair.peers.map((peer) => peer.whenReady()));
    expect(await countAllowed(limiters, 2)).toBe(4);
    await pair.split();
    expect(await countAllowed(limiters, 15)).toBe(12);
    pair.proxy.heal();
    await pair.sync();
    // Rejected requests count too: 17 at each peer, and this one.
    expect(await limiters[0]?.consume('ada')).toMatchObject({ allowed: false, totalHits: 35 });
  } finally {
    await pair.close();
  }
});

test('in a leader bucket, the limit is exact at the leader, the followers and a client', async () => {
  const peers = await openVoters(fixture);
  const client = await connect(peers[2].url);
  try {
    const limiters = [...peers, client].map((db) => new RateLimiter(db, { ...LIMIT, limit: 10 }));
    expect(await countAllowed(limiters, 15)).toBe(10);
  } finally {
    await client.close();
    await Promise.all(peers.map((peer) => peer.close()));
  }
});

test('a follower that does not forward writes names the setting', async () => {
  const [port = 0] = await findFreePorts(1);
  const buckets = { default: { policy: 'leader', voters: [port] as number[], forward: false } } as const;
  const config = { storage: 'memory', buckets } as const;
  const peers = [
    await fixture.openWith({ ...config, port }),
    await fixture.openWith({ ...config, peers: [port] }),
  ];
  try {
    await waitForLeader(peers);
    const atFollower = new RateLimiter(peers[1] as Peer, LIMIT);
    await expect(atFollower.consume('ada')).rejects.toMatchObject({
      code: 'NOT_LEADER',
      hint: expect.stringContaining('"forward": false'),
    });
  } finally {
    await Promise.all(peers.map((peer) => peer.close()));
  }
});
