import { expect, test } from '@jest/globals';
import type { BucketName, WriterId } from '../../../src/model/base/ids.ts';
import { toStoredName } from '../../../src/model/placement/stored-names.ts';
import { MAX_SENT_INTERVALS } from '../../../src/protocol/limits.ts';
import { isOmitted } from '../../../src/protocol/member-records.ts';
import { findWriterLimitError } from '../../../src/replica/state/vector-limits.ts';
import { buildPastVector } from '../../tools/build-past-vector.ts';
import { BucketCluster } from '../buckets/bucket-cluster.ts';

const SETTLE_MS = 10_000;
const ANNOUNCE_MS = 60_000;
const FILLED_BUCKETS = 11;
const AGED_WRITERS = 3000;

test('buckets that are full of writer ids stop neither the writes nor the announcements of others', () => {
  const cluster = new BucketCluster(1);
  const peer = cluster.add();
  const filler = cluster.add();
  const filled = Array.from({ length: FILLED_BUCKETS }, (_, i) => cluster.create(peer, `b${i}`));
  cluster.run(SETTLE_MS);
  const length = Math.ceil(MAX_SENT_INTERVALS / FILLED_BUCKETS);
  const writerIds = Array.from({ length }, () => cluster.world.random.id() as WriterId);
  for (const bucket of filled) {
    const { vector } = filler.getBucket(toStoredName(bucket));
    for (const writerId of writerIds) vector.add(writerId, 1, 1);
  }
  cluster.run(ANNOUNCE_MS);
  filler.crash();

  const created = toStoredName(cluster.create(peer, 'new'));
  cluster.run(ANNOUNCE_MS);
  const { core, members } = peer.replica;
  const listOmitted = (): BucketName[] =>
    members.own?.vectors.filter(([, vector]) => isOmitted(vector)).map(([name]) => name) ?? [];
  expect(new Map(members.own?.vectors).has(created)).toBe(true);
  expect(listOmitted()).toHaveLength(1);
  expect(listOmitted()).not.toContain(created);
  const aged = { ...peer.getBucket(created), vector: buildPastVector(AGED_WRITERS) };
  expect(findWriterLimitError(core, aged)).toBeUndefined();

  const omitted = listOmitted();
  for (const bucket of filled) {
    if (!omitted.includes(toStoredName(bucket))) cluster.delete(peer, bucket);
  }
  cluster.waitForAll('the omitted vector is announced again', () => listOmitted().length === 0);
}, 120_000);
