import { describe, expect, test } from '@jest/globals';
import type { Database, Peer } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';
import { waitForBucket, waitForHolders, withPeers } from './fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const LEADER = { policy: 'leader' } as const;
const SEATS = { bucket: 'seats' };

const waitForVoters = (peer: Peer, count: number): Promise<boolean> =>
  eventually(`there are ${count} voters`, async () => {
    const { voters, nextVoters } = await peer.voters(SEATS);
    return voters.length === count && !nextVoters;
  });

/** Resolves once the lock `job` is held. It is held until it is lost. */
const holdLock = ({ locks }: Database, options: { bucket?: string }): Promise<void> =>
  new Promise((resolve, reject) => {
    const hold = (): Promise<never> => {
      resolve();
      // This promise never settles, so the lock is never released.
      return new Promise(() => undefined);
    };
    locks.request('job', { ...options, ttlMs: 600_000 }, hold).catch(reject);
  });

describe('a leader bucket that is created at run time', () => {
  test(
    'starts with its initial holder during a partition, grows afterwards, and survives the initial holder',
    withPeers(async (fixture) => {
      const two = await fixture.start('two');
      const three = await fixture.start('three', two);
      const one = await fixture.start('one');
      await one.createBucket('seats', LEADER);
      await eventually('the initial holder commits', () => one.bucket('seats').set('12', 'ada'));
      expect((await one.voters(SEATS)).warning).toContain('only 1 of 3 voters');

      await one.addPeer(two.url);
      for (const peer of [one, two, three]) await waitForVoters(peer, 3);
      await one.close();
      const read = (): Promise<unknown> => three.bucket('seats').get('12', { consistency: 'linearizable' });
      expect(await eventually('a new leader answers', read)).toBe('ada');
    }),
    60_000,
  );

  test(
    'keeps its history across a restart, and fails a waiting lock when it is deleted',
    withPeers(async (fixture) => {
      const first = await fixture.start('one');
      await first.createBucket('seats', { ...LEADER, voters: 1 });
      await eventually('the initial holder commits', () => first.bucket('seats').set('12', 'ada'));
      await first.close();
      const peer = await fixture.start('one');
      await waitForBucket(peer, 'seats');
      await eventually('the initial holder commits again', () => peer.bucket('seats').set('13', 'bob'));
      expect(await peer.bucket('seats').get('12')).toBe('ada');

      const { db } = await fixture.connect(peer);
      await holdLock(db, SEATS);
      const waiting = db.locks.request('job', SEATS, () => 'granted').catch((error: unknown) => error);
      await eventually('the request waits', async () => (await peer.locks.query(SEATS)).pending.length === 1);
      await peer.deleteBucket('seats');
      expect(await waiting).toMatchObject({ code: 'BUCKET_UNKNOWN' });
    }),
    60_000,
  );

  test(
    'moves its votes with its copies, and keeps a lock that a non-holder has acquired',
    withPeers(async (fixture) => {
      const one = await fixture.start('one', undefined, { labels: { site: 'old' } });
      const two = await fixture.start('two', one, { labels: { site: 'new' } });
      const other = await fixture.start('other', one);
      await one.createBucket('seats', { ...LEADER, on: ['site=old'] });
      await waitForHolders(other, 'seats', ['one']);
      await holdLock(other, SEATS);

      await one.updateBucket('seats', { on: ['site=new'] });
      await waitForHolders(other, 'seats', ['two']);
      expect((await two.voters(SEATS)).voters.map(({ name }) => name)).toEqual(['two']);
      const { held } = await eventually('the new voter leads', () => other.locks.query(SEATS));
      expect(held).toHaveLength(1);

      await two.updateBucket('seats', { on: ['site=new', 'site=old'] });
      await waitForVoters(two, 2);
    }),
    60_000,
  );

  test(
    'does not change the default bucket of locks',
    withPeers(async (fixture) => {
      const peer = await fixture.start('one', undefined, { buckets: { jobs: { ...LEADER, voters: 1 } } });
      await holdLock(peer, {});
      await peer.createBucket('locks', LEADER);
      expect((await peer.locks.query()).held).toHaveLength(1);
    }),
    60_000,
  );
});
