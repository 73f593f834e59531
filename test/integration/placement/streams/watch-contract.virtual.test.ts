import { describe, expect, jest, test } from '@jest/globals';
import type { Database } from '../../../../src/index.ts';
import { ConsensusState } from '../../../../src/runtime/inspection/consensus-state.ts';
import { eventually } from '../../../tools/eventually.ts';
import { Recorder, waitForBucket, waitForHolders, withPeers } from './fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const VALUES = Array.from({ length: 200 }, (_, i) => i);

/** Writes `VALUES` to one key in groups of ten, and returns the values that the watch has reported. */
async function writeAndCollect(db: Database, bucket: string, watch: Recorder): Promise<unknown[]> {
  for (let i = 0; i < VALUES.length; i += 10) {
    const group = VALUES.slice(i, i + 10);
    await Promise.all(group.map((value) => db.set('k', value, { bucket })));
  }
  await eventually('the last value arrives', () => watch.values.get('k') === VALUES.at(-1));
  return watch.items.filter(({ key }) => key === 'k').map(({ value }) => value);
}

describe('a watch', () => {
  test(
    'reports every value of a sharded bucket from its start, also at a non-holder',
    withPeers(async (fixture) => {
      const holder = await fixture.start('a', undefined, { labels: { name: 'a' } });
      const other = await fixture.start('b', holder);
      for (const peer of [holder, other]) {
        const bucket = `at-${peer.name}`;
        await holder.createBucket(bucket, { shards: 4, replicas: 1, on: ['name=a'] });
        await eventually('all shards serve', () => peer.keys({ bucket }).toArray());
        const watch = new Recorder(peer.watch({ bucket }));
        expect(await writeAndCollect(peer, bucket, watch)).toEqual(VALUES);
      }
    }),
    60_000,
  );

  test(
    'reports the expiries during a move, and every value after it',
    withPeers(async (fixture) => {
      const a = await fixture.start('a', undefined, { labels: { name: 'a' } });
      await fixture.start('b', a, { labels: { name: 'b' } });
      const bucket = 'sessions';
      await a.createBucket(bucket, { on: ['name=a'] });
      await waitForBucket(a, bucket);
      const watch = new Recorder(a.watch({ bucket }));
      const feed = new Recorder(a.changes({ bucket }));
      const expiring = Array.from({ length: 1000 }, (_, i) => ({
        key: `s${i}`,
        value: 1,
        ttlMs: 100 + 3 * i,
      }));
      await a.batch(expiring, { bucket });
      await a.updateBucket(bucket, { on: ['name=b'] });
      await waitForHolders(a, bucket, ['b']);
      await a.set('moved', 1, { bucket });
      await watch.waitForKeys('moved');
      await feed.waitForKeys('moved');
      expect(await writeAndCollect(a, bucket, watch)).toEqual(VALUES);
    }),
    60_000,
  );

  test(
    'continues after the only holder was down for longer than a call waits',
    withPeers(async (fixture) => {
      const other = await fixture.start('b');
      const config = { labels: { name: 'a' } };
      const holder = await fixture.start('a', other, config);
      const bucket = 'orders';
      await holder.createBucket(bucket, { on: ['name=a'] });
      await waitForBucket(other, bucket);
      const readers = [new Recorder(other.watch({ bucket })), new Recorder(other.changes({ bucket }))];
      await eventually('the streams have started', async () => {
        await holder.set('before', 1, { bucket });
        return readers.every(({ values }) => values.has('before'));
      });
      await holder.close();
      await expect(other.get('before', { bucket })).rejects.toMatchObject({ code: 'BUCKET_UNAVAILABLE' });
      const restarted = await fixture.start('a', other, config);
      await eventually('the holder serves', () => restarted.set('after', 1, { bucket }));
      for (const reader of readers) await reader.waitForKeys('after', 'before');
    }),
    60_000,
  );
});

test(
  'a feed of a leader bucket starts from `now` only once the copy has caught up',
  withPeers(async (fixture) => {
    const peer = await fixture.start('a');
    const bucket = 'seats';
    await peer.createBucket(bucket, { policy: 'leader' });
    await eventually('the bucket has a leader', () => peer.set('first', 1, { bucket }));
    const spies = (['isConsistent', 'isReadable'] as const).map((name) =>
      jest.spyOn(ConsensusState.prototype, name, 'get').mockReturnValue(false),
    );
    const feed = new Recorder(peer.changes({ bucket }));
    await peer.set('catching-up', 1, { bucket });
    for (const spy of spies) spy.mockRestore();
    await eventually('the feed is up to date', () => feed.items.some(({ upToDate }) => upToDate));
    expect(feed.values.size).toBe(0);
  }),
);
