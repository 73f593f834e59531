import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { Peer } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { saveBackup } from '../../restore/fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const LOCKS = { policy: 'leader', voters: 1 } as const;

let cluster: PeerFixture;
beforeEach(() => {
  cluster = new PeerFixture(buildFastDefaults());
});
afterEach(() => cluster.close());

const takeToken = (peer: Peer): Promise<number> =>
  eventually('the lock is granted', () =>
    peer.locks.request('job', { bucket: 'jobs', timeoutMs: 5_000 }, (lock) => lock.fencingToken),
  );

test('fencing tokens increase when a bucket is deleted and created again', async () => {
  const peer = await cluster.open('one');
  await peer.createBucket('jobs', LOCKS);
  const before = await takeToken(peer);
  await peer.deleteBucket('jobs');
  await peer.createBucket('jobs', LOCKS);
  expect(await takeToken(peer)).toBeGreaterThan(before);
}, 60_000);

test('a rebuilt bucket that loses its only holder can be recovered, with higher tokens', async () => {
  const labels = { site: 'old' };
  const old = await cluster.open('old', { labels });
  await old.createBucket('jobs', { ...LOCKS, on: ['site=old'] });
  const file = await saveBackup(old, cluster.folder);
  await cluster.closePeers();
  const holder = await cluster.open('holder', { labels }, { restoreFrom: file });
  const survivor = await cluster.open('survivor', { peers: [holder.url] });
  await waitForHolders(survivor, 'jobs', ['holder']);
  const before = await takeToken(holder);
  await holder.close();
  await survivor.removePeer(holder.id, { evict: true });
  await eventually('it recovers', () => survivor.updateBucket('jobs', { everywhere: true, recover: true }));
  expect(await takeToken(survivor)).toBeGreaterThan(before);
}, 90_000);

test('a rebuilt bucket of the config, whose definition names no voters, can be recovered too', async () => {
  const buckets = { jobs: LOCKS };
  const labels = { site: 'old' };
  const old = await cluster.open('old', { labels, buckets });
  await takeToken(old);
  await old.updateBucket('jobs', { on: ['site=old'] });
  const file = await saveBackup(old, cluster.folder);
  await cluster.closePeers();
  const holder = await cluster.open('holder', { labels, buckets }, { restoreFrom: file });
  const before = await takeToken(holder);
  const survivor = await cluster.open('survivor', { peers: [holder.url], buckets });
  await waitForHolders(survivor, 'jobs', ['holder']);
  await holder.close();
  await survivor.removePeer(holder.id, { evict: true });
  await eventually('it recovers', () => survivor.updateBucket('jobs', { everywhere: true, recover: true }));
  expect(await takeToken(survivor)).toBeGreaterThan(before);
}, 90_000);
