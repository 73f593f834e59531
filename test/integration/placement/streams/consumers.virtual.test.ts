import { describe, expect, test } from '@jest/globals';
import type { Database, FeedOptions, Peer } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';
import { type PlacementFixture, waitForBucket, withPeers } from './fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;

/** Opens the same peer each time, with a clock that is `aheadMs` ahead. */
async function start(fixture: PlacementFixture, aheadMs = 0): Promise<Peer> {
  const gossip = { durableWatermarkIntervalMs: 100 };
  const config = fixture.configure('a', {
    buckets: { other: {} },
    gossip,
  });
  const peer = await fixture.openWith(config, { clock: () => Date.now() + aheadMs });
  return fixture.track(peer);
}

/** Reads a feed until it is up to date, or to the first cursor. A deleted key has a leading `-`. */
async function read(db: Database, options: FeedOptions, { isOnePage = false } = {}) {
  const keys: string[] = [];
  for await (const { key, deleted, upToDate, cursor } of db.changes(options)) {
    if (key !== undefined) keys.push(deleted ? `-${key}` : key);
    if (cursor === undefined) continue;
    const isDone = isOnePage || upToDate;
    if (isDone) return { keys: keys.sort(), cursor, upToDate };
  }
  throw new Error('the feed has ended');
}

/** Registers a consumer, copies the bucket, and returns the cursor. */
async function copy(db: Database, ttlMs = HOUR_MS): Promise<string> {
  const first = await db.retainChanges('c', { since: 'start', ttlMs });
  const { cursor } = await read(db, { since: first.cursor });
  return (await db.retainChanges('c', { since: cursor, ttlMs })).cursor;
}

const waitForCollection = (peer: Peer, bucket: string): Promise<boolean> =>
  eventually(
    'the tombstones are collected',
    async () => (await peer.status()).buckets[bucket]?.tombstones === 0,
  );

/** Waits until the peer has examined the current tombstones of all its buckets. */
async function runCollection(peer: Peer): Promise<void> {
  await peer.bucket('other').set('k', 1);
  await peer.bucket('other').delete('k');
  await waitForCollection(peer, 'other');
}

describe('a durable consumer', () => {
  test(
    'receives the deletes and expiries that it missed during restarts',
    withPeers(async (fixture) => {
      let peer = await start(fixture);
      await peer.set('deleted', 1);
      await peer.set('expired', 1, { ttlMs: 5 * MINUTE_MS });
      await peer.set('kept', 1, { ttlMs: HOUR_MS });
      const since = await copy(peer);
      await peer.delete('deleted');
      for (let i = 0; i < 2; i++) {
        await peer.close();
        peer = await start(fixture, 10 * MINUTE_MS);
        await runCollection(peer);
      }
      const { db } = await fixture.connect(peer);
      const { keys, cursor } = await read(db, { since });
      expect(keys).toEqual(['-deleted', '-expired']);
      expect((await read(db, { since: cursor })).keys).toEqual([]);
    }),
  );

  test(
    'cannot extend its hold with an old cursor, and still learns of an expired value that is gone',
    withPeers(async (fixture) => {
      const first = await start(fixture);
      await first.set('expired', 1, { ttlMs: 2 * MINUTE_MS });
      const since = await copy(first, 5 * MINUTE_MS);
      await first.close();
      const peer = await start(fixture, 10 * MINUTE_MS);
      const { expiresAt } = await peer.retainChanges('c', { since, ttlMs: 5 * MINUTE_MS });
      expect(expiresAt).toBeLessThanOrEqual(Date.now() + 5 * MINUTE_MS);
      await waitForCollection(peer, 'default');
      await peer.retainChanges('c', { since, ttlMs: HOUR_MS });
      expect((await read(peer, { since })).keys).toEqual(['-expired']);
    }),
  );

  test(
    'resumes in the middle of the missed expiries',
    withPeers(async (fixture) => {
      const first = await start(fixture);
      const keys = Array.from({ length: 2_500 }, (_, i) => `k${i}`);
      await Promise.all(keys.map((key) => first.set(key, 1, { ttlMs: 5 * MINUTE_MS })));
      let since = await copy(first);
      await first.close();
      const peer = await start(fixture, 10 * MINUTE_MS);
      const received: string[] = [];
      for (let pages = 0; pages < 3; pages++) {
        const page = await read(peer, { since }, { isOnePage: true });
        received.push(...page.keys);
        since = page.cursor;
      }
      expect(received.sort()).toEqual(keys.map((key) => `-${key}`).sort());
    }),
  );

  test(
    'is one of at most 64 in a bucket, and can release its hold',
    withPeers(async (fixture) => {
      const peer = await start(fixture);
      await peer.set('k', 1);
      const names = Array.from({ length: 64 }, (_, i) => `c${i}`);
      await Promise.all(names.map((name) => peer.retainChanges(name)));
      await expect(peer.retainChanges('more')).rejects.toMatchObject({ code: 'LIMIT_REACHED' });
      await peer.delete('k');
      await runCollection(peer);
      expect((await peer.status()).buckets['default']?.tombstones).toBe(1);
      await Promise.all(names.map((name) => peer.retainChanges(name, { ttlMs: 0 })));
      await waitForCollection(peer, 'default');
    }),
  );

  test(
    'follows a sharded bucket through a peer that holds no shard',
    withPeers(async (fixture) => {
      const holder = await fixture.start('a', undefined, { labels: { role: 'store' } });
      const peer = await fixture.start('b', holder);
      await holder.createBucket('events', { shards: 3, replicas: 1, on: ['role=store'] });
      await waitForBucket(peer, 'events');
      const bucket = 'events';
      const first = await peer.retainChanges('c', { bucket });
      const keys = ['a', 'b', 'c', 'd', 'e'];
      for (const key of keys) await holder.set(key, 1, { bucket });
      const { cursor: since } = await read(peer, { bucket, since: first.cursor });
      await peer.retainChanges('c', { bucket, since });
      for (const key of keys) await holder.set(key, 1, { bucket, ttlMs: 1 });
      await eventually('the values expire', async () => !(await holder.has('e', { bucket })));
      const resumed = await read(peer, { bucket, since });
      const deletes = new Set(resumed.keys);
      expect([...deletes]).toEqual(keys.map((key) => `-${key}`));
      const late = await peer.retainChanges('c', { bucket, since, ttlMs: 0 });
      expect(late.expiresAt).toBeLessThanOrEqual(Date.now() + MINUTE_MS);
    }),
  );
});
