/** One limit in a `counter` bucket, shared by two processes at each of three peers. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { connect } from '../../../src/client/connect.ts';
import type { Database } from '../../../src/index.ts';
import { RateLimiter } from '../../../src/integrations/rate-limit.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const buckets = {
  plain: { policy: 'counter' },
  placed: { policy: 'counter', on: ['rack=0'] },
  sharded: { policy: 'counter', shards: 4, replicas: 2 },
} as const;
const fixture = new PeerFixture({ storage: 'memory' });
const databases: Database[] = [];
beforeAll(async () => {
  const ports = await findFreePorts(3);
  const peers = await Promise.all(
    ports.map((port, index) => fixture.openWith({ port, peers: ports, labels: { rack: String(index % 2) } })),
  );
  await Promise.all(peers.map((peer) => peer.whenReady()));
  for (const [name, options] of Object.entries(buckets)) await peers[0]?.createBucket(name, options);
  for (const peer of peers) {
    await peer.whenSynced();
    databases.push(peer, fixture.track(await connect(peer.url)));
  }
});
afterAll(() => fixture.close());

describe.each(Object.keys(buckets))('a %s bucket', (bucket) => {
  function createLimiters(limit: number): RateLimiter[] {
    const options = { bucket, limit, windowMs: 3_600_000, prefix: randomUUID() };
    return databases.map((db) => new RateLimiter(db, options));
  }

  test.each([5, 100, 1000])('admits exactly %d requests of concurrent callers', async (limit) => {
    let admitted = 0;
    async function sendUntilRejected(limiter: RateLimiter): Promise<void> {
      while ((await limiter.consume('ada')).allowed) admitted++;
    }
    const callers = createLimiters(limit).flatMap((limiter) => [limiter, limiter, limiter]);
    await Promise.all(callers.map(sendUntilRejected));
    expect(admitted).toBe(limit);
  });

  test.each([
    [5, 5],
    [100, 95],
    [1000, 950],
  ])('with a limit of %d, admits the first %d requests in turn', async (limit, least) => {
    const limiters = createLimiters(limit);
    const outcomes = [];
    while (outcomes.length < 1.2 * limit) {
      for (const limiter of limiters) outcomes.push((await limiter.consume('ada')).allowed);
    }
    expect(outcomes.indexOf(false)).toBeGreaterThanOrEqual(least);
    expect(outcomes.filter(Boolean)).toHaveLength(limit);
  });

  test('a reset or a refund at another peer removes the logins that were just counted', async () => {
    const limiters = createLimiters(5);
    for (const [index, limiter] of limiters.entries()) {
      const other = limiters[(index + 2) % limiters.length] as RateLimiter;
      expect(await limiter.consume('ada')).toMatchObject({ totalHits: 1 });
      await other.refund('ada');
      expect(await limiter.consume('ada', 5)).toMatchObject({ totalHits: 5 });
      await other.reset('ada');
    }
  });
});
