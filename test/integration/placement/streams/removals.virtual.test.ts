import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import type { Database, FeedOptions, Peer } from '../../../../src/index.ts';
import { newId } from '../../../../src/runtime/new-id.ts';
import { compactStore } from '../../../tools/compact-store.ts';
import { eventually } from '../../../tools/eventually.ts';
import { type PlacementFixture, Recorder, withPeers } from './fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const MINUTE_MS = 60_000;

/** The test advances the peer's clock through `time`. */
async function start(fixture: PlacementFixture, name: string, time = { aheadMs: 0 }): Promise<Peer> {
  const config = fixture.configure(name, {
    buckets: { counts: { policy: 'counter' } },
    gossip: { durableWatermarkIntervalMs: 100 },
  });
  const peer = await fixture.openWith(config, { clock: () => Date.now() + time.aheadMs });
  return fixture.track(peer);
}

/** Reads a feed until it is up to date. A deleted key has a leading `-`. */
async function read(db: Database, options: FeedOptions) {
  const pages: string[][] = [[]];
  for await (const { key, deleted, upToDate, cursor } of db.changes(options)) {
    if (upToDate) return { keys: pages.flat().sort(), pages, cursor };
    pages.at(-1)?.push(deleted ? `-${key}` : key);
    if (cursor !== undefined) pages.push([]);
  }
  throw new Error('the feed has ended');
}

const waitForCollection = (peer: Peer): Promise<boolean> =>
  eventually(
    'the tombstones are collected',
    async () => (await peer.status()).buckets['default']?.tombstones === 0,
  );

/** Returns a peer that has collected a delete and an expired value, and a cursor from before both. */
async function collectRemovals(fixture: PlacementFixture) {
  const first = await start(fixture, 'a');
  await first.set('deleted', 1);
  await first.set('expired', 1, { ttlMs: 5 * MINUTE_MS });
  const { cursor: since } = await read(first, { since: 'start' });
  await first.delete('deleted');
  await first.close();
  const time = { aheadMs: 10 * MINUTE_MS };
  const peer = await start(fixture, 'a', time);
  await waitForCollection(peer);
  return { peer, since, time };
}

const buildEntries = (prefix: string): [string, number][] =>
  Array.from({ length: 1000 }, (_, i) => [`${prefix}${i}`, i]);

describe('a resumed feed', () => {
  test(
    'reports a value that expired while the reader was away',
    withPeers(async (fixture) => {
      const first = await start(fixture, 'a');
      await first.set('k', 1, { ttlMs: 5 * MINUTE_MS });
      const { cursor: since } = await read(first, { since: 'start' });
      await first.close();
      const peer = await start(fixture, 'a', { aheadMs: 5 * MINUTE_MS });
      const resumed = await read(peer, { since });
      expect(resumed.keys).toEqual(['-k']);
      expect((await read(peer, { since: resumed.cursor })).keys).toEqual([]);
    }),
  );

  test(
    'reports collected removals after a restart, and after compaction',
    withPeers(async (fixture) => {
      const { peer, since, time } = await collectRemovals(fixture);
      await peer.close();
      const restarted = await start(fixture, 'a', time);
      expect((await read(restarted, { since })).keys).toEqual(['-deleted', '-expired']);
      await restarted.close();
      await compactStore(join(fixture.folder, 'a'), newId);
      const compacted = await start(fixture, 'a', time);
      expect((await read(compacted, { since })).keys).toEqual(['-deleted', '-expired']);
    }),
  );

  test(
    'reports collected removals at a peer that joined later',
    withPeers(async (fixture) => {
      const { peer, since, time } = await collectRemovals(fixture);
      await peer.set('last', 1);
      const joined = await start(fixture, 'b', time);
      await joined.addPeer(peer.url);
      await eventually('the peer has the data', () => joined.has('last'));
      expect((await read(joined, { since })).keys).toEqual(['-deleted', '-expired', 'last']);
    }),
  );

  test(
    'shows a renewed key in the same page as the rest of its batch',
    withPeers(async (fixture) => {
      const peer = await start(fixture, 'a');
      await peer.batch(['x', 'y'].map((key) => ({ key, value: 1, ttlMs: 5 * MINUTE_MS })));
      await peer.setMany(buildEntries('other'));
      await peer.touch('x', { ttlMs: 10 * MINUTE_MS });
      const { pages } = await read(peer, { since: 'start' });
      expect(pages.find((keys) => keys.includes('x'))).toContain('y');
    }),
  );
});

describe('a connected reader', () => {
  test(
    'learns of a delete that was collected while its peer was evicted',
    withPeers(async (fixture) => {
      const [a, b] = await Promise.all([start(fixture, 'a'), start(fixture, 'b')]);
      await a.addPeer(b.url);
      const feed = new Recorder(b.changes());
      await a.set('deleted', 1);
      await feed.waitForKeys('deleted');
      await eventually('the peer is evicted', () => a.removePeer(b.id, { evict: true }).then(() => true));
      await a.delete('deleted');
      await waitForCollection(a);
      await a.set('later', 1);
      await a.addPeer(b.url);
      await feed.waitForKeys('later');
    }),
    60_000,
  );

  test(
    'outlives more deletes of other keys than a peer remembers',
    withPeers(async (fixture) => {
      const peer = await start(fixture, 'a');
      const prefix = 'quiet/';
      const { cursor: since } = await read(peer, { prefix });
      const feed = new Recorder(peer.changes({ prefix, since }));
      for (let round = 0; round < 11; round++) {
        await peer.setMany(buildEntries(`job/${round}/`));
        await peer.clear({ prefix: 'job/' });
        await waitForCollection(peer);
      }
      await peer.set('quiet/k', 1);
      await feed.waitForKeys('quiet/k');
      await peer.close();
      const restarted = await start(fixture, 'a');
      await expect(read(restarted, { prefix, since })).rejects.toMatchObject({ code: 'CURSOR_EXPIRED' });
    }),
    60_000,
  );

  test(
    'outlives more deletes of absent keys than a peer remembers',
    withPeers(async (fixture) => {
      const peer = await start(fixture, 'a');
      const feed = new Recorder(peer.changes({ prefix: 'quiet/', since: 'start' }));
      await peer.set('quiet/a', 1);
      await feed.waitForKeys('quiet/a');
      for (let round = 0; round < 11; round++) {
        const deletes = buildEntries(`absent/${round}/`).map(([key]) => ({ key, deleted: true as const }));
        await peer.batch(deletes);
      }
      await waitForCollection(peer);
      await peer.set('quiet/b', 1);
      await feed.waitForKeys('quiet/a', 'quiet/b');
    }),
    60_000,
  );

  test(
    'learns of a delete that arrives before the timer of an expired value',
    withPeers(async (fixture) => {
      const time = { aheadMs: 0 };
      const [a, b] = await Promise.all([start(fixture, 'a', time), start(fixture, 'b')]);
      await a.addPeer(b.url);
      const watch = new Recorder(a.watch());
      await b.set('k', 1, { ttlMs: 30_000 });
      await watch.waitForKeys('k');
      time.aheadMs = 30_000;
      await b.delete('k');
      await b.set('later', 1);
      await eventually('the later write arrives', () => watch.values.has('later'));
      expect(watch.values.has('k')).toBe(false);
    }),
  );

  test(
    'learns that the earlier window of a counter has expired',
    withPeers(async (fixture) => {
      const [a, b] = await Promise.all([start(fixture, 'a'), start(fixture, 'b')]);
      const bucket = 'counts';
      const readers = [new Recorder(a.watch({ bucket })), new Recorder(a.changes({ bucket }))];
      await a.incr('k', 1, { bucket, ttlMs: 1500 });
      await b.incr('k', 10, { bucket, ttlMs: 5 * MINUTE_MS });
      await a.addPeer(b.url);
      for (const { values } of readers) {
        await eventually('only one window counts', () => values.get('k') === 10);
      }
    }),
  );
});
