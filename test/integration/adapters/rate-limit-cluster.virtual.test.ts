/** One limit in a `counter` bucket, shared by two processes at each of three peers. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../src/client/connect.ts';
import type { Database, Peer } from '../../../src/index.ts';
import { RateLimiter } from '../../../src/integrations/rate-limit.ts';
import { eventually } from '../../tools/eventually.ts';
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

test('no two requests get the same total while each peer restarts, and another one joins', async () => {
  await using cluster = new PeerFixture({ buckets: { default: { policy: 'counter' } } });
  const ports = await findFreePorts(4);
  const limiters = new Map<number, { peer: Peer; limiter: RateLimiter }>();
  async function start(port: number): Promise<Peer> {
    const peer = await cluster.open(`peer${port}`, { port, peers: ports.slice(0, 3) });
    // With this interval, most requests write. Under a large limit, those writes wait for no other peer.
    const options = { limit: 1_000_000, windowMs: 3_600_000, syncIntervalMs: 1 };
    limiters.set(port, { peer, limiter: new RateLimiter(peer, options) });
    return peer;
  }
  const first = await Promise.all(ports.slice(0, 3).map(start));
  await Promise.all(first.map((peer) => peer.whenReady()));

  const totals: number[] = [];
  let isChanging = true;
  async function send(port: number): Promise<void> {
    while (isChanging) {
      const usage = await limiters.get(port)?.limiter.consume('ada');
      if (usage) totals.push(usage.totalHits);
      await sleep(3);
    }
  }
  async function waitForRequests(): Promise<void> {
    const wanted = totals.length + 30;
    await eventually('requests are counted', () => totals.length >= wanted);
  }
  async function change(): Promise<void> {
    for (const port of ports) {
      const running = limiters.get(port);
      limiters.delete(port);
      await running?.peer.close();
      await waitForRequests();
      await (await start(port)).whenReady();
      await waitForRequests();
    }
  }
  const changed = change().finally(() => {
    isChanging = false;
  });
  await Promise.all([changed, ...ports.map(send)]);
  expect(totals).toHaveLength(new Set(totals).size);
});
