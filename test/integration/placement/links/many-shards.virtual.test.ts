import { afterAll, expect, test } from '@jest/globals';
import type { BucketName } from '../../../../src/model/base/ids.ts';
import { listStoredNames, toStoredName } from '../../../../src/model/placement/stored-names.ts';
import { eventually } from '../../../tools/eventually.ts';
import { chunk, TestReplica, vector } from '../../../unit/replica/builders.ts';
import { CatalogCluster } from '../core/cluster.ts';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(buildFastDefaults());
afterAll(() => peers.close());

test('a link runs eight deltas at a time, and every bucket gets its turn', () => {
  const names = Array.from({ length: 20 }, (_, i) => `b${i}` as BucketName);
  const subject = new TestReplica({
    buckets: Object.fromEntries(names.map((name) => [name, { policy: 'lww' }])),
  });
  const link = subject.connect('A');
  const requested = new Set<BucketName>();
  for (let round = 1; round <= 3; round++) {
    // The buckets that have just caught up fall behind again.
    const claims = vector(`a:1-${round}`);
    subject.receive(link, { type: 'vectors', reply: false, buckets: names.map((name) => [name, claims]) });
    subject.advance(100);
    const requests = subject.sent('deltaRequest');
    expect(requests).toHaveLength(8);
    for (const { bucket } of requests) requested.add(bucket);
    subject.receive(link, ...requests.map(({ request }) => chunk({ request, claims, last: true })));
  }
  expect(requested.size).toBe(20);
});

test('a rebalance under load adds no writer id, and needs few announcements', () => {
  const cluster = new CatalogCluster();
  const a = cluster.add();
  const b = cluster.add();
  cluster.run(10_000);
  const definition = cluster.change(a, { do: 'create', name: 'e', policy: 'lww', shards: 64, replicas: 1 });
  const shards = listStoredNames(definition);
  cluster.run(10_000);
  const { writerId } = a.replica.core;
  const announcementNumbers = new Set<unknown>();
  const c = cluster.add();
  for (let step = 0; step < 800; step++) {
    const shard = shards[step % shards.length] as BucketName;
    if (a.replica.core.placement.getCopyState(shard) === 'serving') a.write(shard, { key: 'k', value: '1' });
    cluster.run(5);
    announcementNumbers.add(c.replica.members.own?.number);
  }
  cluster.run(15_000);
  const counts = [a, b, c].map(({ replica }) => {
    const held = shards.filter((shard) => replica.core.buckets.has(shard));
    return held.length;
  });
  expect(counts.sort()).toEqual([21, 21, 22]);
  expect(a.replica.core.writerId).toEqual(writerId);
  expect(announcementNumbers.size).toBeLessThan(15);
}, 60_000);

test('a peer that has restarted continues its writer id when it holds a dropped bucket again', () => {
  const cluster = new CatalogCluster();
  const a = cluster.add({ settings: { labels: { at: 'a' } } });
  const b = cluster.add({ settings: { labels: { at: 'b' } } });
  cluster.run(10_000);
  const { name, id } = cluster.change(a, { do: 'create', name: 'e', policy: 'lww', on: ['at=a'] });
  a.write(toStoredName({ name, id }), { key: 'k', value: '1' });
  const { writerId } = a.replica.core;
  cluster.run(1_000);
  cluster.change(b, { do: 'update', name, id, on: ['at=b'] });
  cluster.run(20_000);
  a.leave();
  cluster.run(1_000);
  a.start();
  cluster.run(5_000);
  expect(a.replica.core.writerId).toBe(writerId);
  cluster.change(b, { do: 'update', name, id, on: ['at=a'] });
  cluster.run(10_000);
  const stored = toStoredName({ name, id });
  a.write(stored, { key: 'k', value: '2' });
  expect(a.view.get(stored, 'k')).toMatchObject([{ writerId, seq: 2 }]);
});

test('verify compares the holders of every shard, and reports the shards that it cannot reach', async () => {
  const a = await peers.open('a');
  const b = await peers.open('b', { peers: [a.url] });
  const c = await peers.open('c', { peers: [a.url] });
  await a.createBucket('events', { shards: 6, replicas: 2 });
  await eventually('the shards are balanced', async () => {
    const { placement } = await a.showBucket('events');
    const copies = placement.flatMap(({ holders }) => holders);
    const countCopies = (name: string): number => copies.filter((copy) => copy.name === name).length;
    return [a, b, c].every(({ name }) => countCopies(name) === 4);
  });
  await waitForHolders(a, 'events', 2);
  const comparisons = await a.verify({ bucket: 'events' });
  expect(comparisons).toMatchObject(Array(6).fill({ bucket: 'events', shards: 6, result: 'equal' }));
  expect(new Set(comparisons.map(({ shard }) => shard)).size).toBe(6);
  // Peer a holds four of the six shards, so other peers compare the remaining two.
  expect(comparisons.filter(({ comparedAt }) => comparedAt !== undefined)).toHaveLength(2);
  const ofAllBuckets = await a.verify();
  expect(ofAllBuckets.filter(({ bucket }) => bucket === 'events')).toHaveLength(6);

  await Promise.all([b.close(), c.close()]);
  const partial = await a.verify({ bucket: 'events' });
  expect(partial.filter(({ reason }) => reason?.includes('reaches no complete copy'))).toHaveLength(2);
  const partialOfAllBuckets = await a.verify();
  expect(
    partialOfAllBuckets.filter(({ reason }) => reason?.includes('reaches no complete copy')),
  ).toHaveLength(2);
}, 60_000);
