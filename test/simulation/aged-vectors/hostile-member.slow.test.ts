import { expect, test } from '@jest/globals';
import type { BucketName, WriterId } from '../../../src/model/base/ids.js';
import { toStoredName } from '../../../src/model/placement/stored-names.js';
import { MAX_SENT_INTERVALS } from '../../../src/protocol/limits.js';
import { isOmitted } from '../../../src/protocol/member-records.js';
import { findWriterLimitError } from '../../../src/replica/state/vector-limits.js';
import { buildPastVector } from '../../tools/build-past-vector.js';
import { BucketCluster } from '../buckets/bucket-cluster.js';

const SETTLE_MS = 10_000;
const ANNOUNCE_MS = 60_000;
const FILLED_BUCKETS = 11;
const AGED_WRITERS = 3000;

test('a member that fills its buckets with writer ids stops neither the writes nor the announcements of others', () => {
  const cluster = new BucketCluster(1, true);
  const admin = cluster.add();
  const member = cluster.add('member');
  const filled = Array.from({ length: FILLED_BUCKETS }, (_, i) => cluster.create(admin, `b${i}`));
  cluster.run(SETTLE_MS);
  const length = Math.ceil(MAX_SENT_INTERVALS / FILLED_BUCKETS);
  const writerIds = Array.from({ length }, () => cluster.world.random.id() as WriterId);
  for (const bucket of filled) {
    const { vector } = member.getBucket(toStoredName(bucket));
    for (const writerId of writerIds) vector.add(writerId, 1, 1);
  }
  cluster.run(ANNOUNCE_MS);
  member.crash();

  const created = toStoredName(cluster.create(admin, 'new'));
  cluster.run(ANNOUNCE_MS);
  const { core, members } = admin.replica;
  const listOmitted = (): BucketName[] =>
    members.own?.vectors.filter(([, vector]) => isOmitted(vector)).map(([name]) => name) ?? [];
  expect(new Map(members.own?.vectors).has(created)).toBe(true);
  expect(listOmitted()).toHaveLength(1);
  expect(listOmitted()).not.toContain(created);
  const aged = { ...admin.getBucket(created), vector: buildPastVector(AGED_WRITERS) };
  expect(findWriterLimitError(core, aged)).toBeUndefined();

  const omitted = listOmitted();
  for (const bucket of filled) {
    if (!omitted.includes(toStoredName(bucket))) cluster.delete(admin, bucket);
  }
  cluster.waitForAll('the omitted vector is announced again', () => listOmitted().length === 0);
}, 120_000);
