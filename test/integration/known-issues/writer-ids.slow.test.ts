import { expect } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.js';
import { type BucketName, CATALOG_BUCKET, type WriterId } from '../../../src/model/base/ids.js';
import { listStoredNames, toStoredName } from '../../../src/model/placement/stored-names.js';
import { counterValue } from '../../../src/model/policies/counter.js';
import { MAX_SENT_INTERVALS } from '../../../src/protocol/limits.js';
import { BucketCluster, getCatalog } from '../../simulation/buckets/bucket-cluster.js';
import { startSecure } from '../../simulation/writers/scenarios.js';
import { COUNTS, POLICIES, WriterWorld } from '../../simulation/writers/writer-world.js';
import { describeKnownIssue } from './known-issue.js';

const SETTLE_MS = 10_000;
const ANNOUNCE_MS = 60_000;
const INCREMENT = { key: 'key', increment: 1 };
const FILLED_BUCKETS = 11;

/** Makes a peer claim one write of each id in each bucket. */
function forgeWriters(peer: SimPeer, buckets: BucketName[], writerIds: WriterId[]): void {
  for (const name of buckets) {
    const { vector } = peer.getBucket(name);
    for (const writerId of writerIds) vector.add(writerId, 1, 1);
  }
}

describeKnownIssue('whether an admin announces itself after a member has filled its buckets', true, () => {
  const cluster = new BucketCluster(1, true);
  const admin = cluster.add();
  const member = cluster.add('member');
  const filled = Array.from({ length: FILLED_BUCKETS }, (_, i) => cluster.create(admin, `b${i}`));
  const names = filled.map((bucket) => toStoredName(bucket));
  cluster.run(SETTLE_MS);
  const length = Math.ceil(MAX_SENT_INTERVALS / FILLED_BUCKETS);
  const writerIds = Array.from({ length }, () => cluster.world.random.id() as WriterId);
  forgeWriters(member, names, writerIds);
  cluster.run(ANNOUNCE_MS);
  cluster.evictKey(admin, member);
  member.crash();
  const created = toStoredName(cluster.create(admin, 'new'));
  const isAnnounced = (): boolean =>
    admin.replica.members.own?.vectors.some(([name]) => name === created) ?? false;
  cluster.run(ANNOUNCE_MS);
  const observed = isAnnounced();
  for (const bucket of filled) cluster.delete(admin, bucket);
  cluster.waitForAll('the documented remedy works', isAnnounced);
  return observed;
});

describeKnownIssue('the writer ids of a bucket after a member has forged a pooled id elsewhere', 1, () => {
  const { world, lender, admit } = startSecure({ policies: { ...POLICIES, [CATALOG_BUCKET]: 'lww' } });
  const member = admit('member', false);
  lender.take({ kind: 'changeBucket', request: 1, change: { do: 'create', name: 'shop', policy: 'lww' } });
  const pod = admit('admin', true);
  pod.write(COUNTS, INCREMENT);
  world.advance(SETTLE_MS);
  const { writerId } = pod.replica.core;
  world.stop(pod);
  const held = getCatalog(member).find('shop').flatMap(listStoredNames);
  expect(held).toHaveLength(1);
  forgeWriters(member, held, [writerId]);
  world.advance(ANNOUNCE_MS);
  pod.start();
  pod.write(COUNTS, INCREMENT);
  world.advance(SETTLE_MS);
  expect(counterValue(lender.view.get(COUNTS, 'key'))).toBe(2);
  return lender.getBucket(COUNTS).vector.size;
});

describeKnownIssue('a deleted counter after one concurrent increment by a new peer', 1, () => {
  const world = new WriterWorld(1);
  const lender = world.add([]);
  lender.set('key', 'value');
  const first = world.addTemporary([lender]);
  first.write(COUNTS, INCREMENT);
  world.advance(SETTLE_MS);
  world.stop(first);
  const second = world.addTemporary([lender]);
  world.advance(SETTLE_MS);
  second.set('key', 'value');
  world.advance(SETTLE_MS);
  expect(counterValue(lender.view.get(COUNTS, 'key'))).toBe(1);
  // The checks of the simulation would end the run at the wrong total.
  world.observer = {};
  lender.write(COUNTS, { key: 'key', value: null });
  second.write(COUNTS, INCREMENT);
  world.advance(SETTLE_MS);
  return counterValue(lender.view.get(COUNTS, 'key'));
});
