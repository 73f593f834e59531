import { describe, expect, test } from '@jest/globals';
import { EPHEMERAL, readTableSize } from '../../ephemeral/fixture.ts';
import { eventually } from '../../../tools/eventually.ts';
import { Recorder, waitForBucket, waitForHolders, withPeers } from './fixture.ts';
import { setSessionWait } from '../../../tools/set-session-wait.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

setSessionWait(1_000);

const UNKNOWN = { code: 'BUCKET_UNKNOWN' };

describe('a bucket that is created and deleted at run time', () => {
  test(
    "streams show the user's name, and end with BUCKET_UNKNOWN at every peer",
    withPeers(async (fixture) => {
      const one = await fixture.start('one');
      const two = await fixture.start('two', one);
      await one.createBucket('orders');
      await waitForBucket(two, 'orders');
      const { db } = await fixture.connect(two);
      const streams = [one, db].flatMap((reader) => [
        new Recorder(reader.bucket('orders').watch()),
        new Recorder(reader.bucket('orders').changes({ since: 'start' })),
      ]);
      await eventually('both watches and both feeds have started', async () => {
        await one.bucket('orders').set('a', 1);
        return streams.every(({ values }) => values.has('a'));
      });
      for (const { items } of streams) expect(items.find(({ key }) => key)?.bucket).toBe('orders');

      const [, feed] = streams as [Recorder, Recorder];
      expect(encodeURIComponent(feed.cursor)).toBe(feed.cursor);

      await one.deleteBucket('orders');
      for (const stream of streams) expect(await stream.waitForError()).toMatchObject(UNKNOWN);

      await one.createBucket('orders');
      const resumed = async (): Promise<unknown> => {
        const changes = one.bucket('orders').changes({ since: feed.cursor });
        return new Recorder(changes).waitForError();
      };
      expect(await resumed().catch((error: unknown) => error)).toMatchObject({ code: 'CURSOR_EXPIRED' });
    }),
  );

  test(
    'the services free their tables',
    withPeers(async (fixture) => {
      const peer = await fixture.start('one');
      await peer.createBucket('cache');
      const cache = peer.bucket('cache');
      const watch = new Recorder(cache.watch());
      for (const value of [1, 2]) await cache.set('page', value, { tags: ['kept'], ttlMs: 3_600_000 });
      await cache.set('presence', 1, EPHEMERAL);
      await cache.invalidate({ tag: 'other' });
      const tables = [
        'watches',
        'ephemeral_keys',
        'tag_index_bytes',
        'invalidation_rules_bytes',
        'history_keys',
        'history_arrivals',
      ];
      const readSizes = (): Promise<number[]> =>
        Promise.all(tables.map((table) => readTableSize(peer, table)));
      const sizes = await readSizes();
      expect(Math.min(...sizes)).toBeGreaterThan(0);

      await peer.deleteBucket('cache');
      await watch.waitForError();
      expect(await readSizes()).toEqual(tables.map(() => 0));
    }),
  );

  test(
    'a snapshot reads neither a deleted bucket nor a newer one',
    withPeers(async (fixture) => {
      const peer = await fixture.start('one');
      await peer.createBucket('orders');
      await peer.bucket('orders').set('a', 1);
      const snapshot = await peer.snapshot();
      expect(await snapshot.get('a', { bucket: 'orders' })).toBe(1);
      await peer.deleteBucket('orders');
      await expect(snapshot.get('a', { bucket: 'orders' })).rejects.toMatchObject(UNKNOWN);
      await peer.createBucket('orders');
      await expect(snapshot.get('a', { bucket: 'orders' })).rejects.toMatchObject(UNKNOWN);
    }),
  );

  test(
    'a session has its guarantees in the bucket, and outlives it',
    withPeers(async (fixture) => {
      const gossip = { discovery: false };
      const one = await fixture.start('one', undefined, { gossip });
      const { peer: two, proxy } = await fixture.openBehindProxy(one, fixture.configure('two', { gossip }));
      await one.createBucket('orders');
      await waitForBucket(two, 'orders');
      // Until its own copy serves, the peer forwards reads.
      await waitForHolders(two, 'orders', ['one', 'two']);
      proxy.partition();
      const session = one.session();
      await session.bucket('orders').set('a', 1);
      const later = two.session(session.sessionToken());
      await expect(later.bucket('orders').get('a')).rejects.toMatchObject({ code: 'SESSION_BEHIND' });

      await one.deleteBucket('orders');
      await one.createBucket('orders');
      expect(await session.bucket('orders').get('a')).toBeUndefined();
    }),
  );
});
