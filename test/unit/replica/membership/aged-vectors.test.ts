import { expect, test } from '@jest/globals';
import type { BucketName, PeerId } from '../../../../src/model/base/ids.ts';
import { MAX_SENT_INTERVALS } from '../../../../src/protocol/limits.ts';
import { formatAnnouncement, type MemberRecord } from '../../../../src/protocol/member-records.ts';
import { splitVectors, VectorParts } from '../../../../src/protocol/vector-parts.ts';
import { RowPool } from '../../../../src/replica/membership/row-pool.ts';
import { findWriterLimitError, MAX_PEER_INTERVALS } from '../../../../src/replica/state/vector-limits.ts';
import type { Checkpoint } from '../../../../src/storage/metadata/metadata-records.ts';
import { StoreMetadata } from '../../../../src/storage/metadata/store-metadata.ts';
import { buildPastVector, toPastWriterId } from '../../../tools/build-past-vector.ts';
import { TestReplica } from '../builders.ts';
import { member } from './builders.ts';

const WRITERS = 3000;
const PAST = buildPastVector(WRITERS);
const BUCKETS = Array.from(
  { length: 10 },
  (_, i) => [`b${i}` as BucketName, buildPastVector(WRITERS, i + 1)] as const,
);

/** Each member is ahead of the others in its own row. */
function buildMember(n: number): MemberRecord {
  const vectors = BUCKETS.map(([name, past]) => {
    const vector = past.clone();
    vector.add(toPastWriterId(n), 1, 100);
    return [name, vector] as const;
  });
  return member('X', 1, '', { peer: String(n).padStart(21, 'x') as PeerId, vectors });
}

test('100 members pay for their common rows once, and the last one frees them', () => {
  const pool = new RowPool();
  const records = Array.from({ length: 100 }, (_, n) => pool.add(buildMember(n)));
  expect(pool.intervalCount).toBeLessThan(3 * BUCKETS.length * WRITERS);
  for (const record of records) pool.remove(record);
  expect(pool.intervalCount).toBe(0);
});

test('a store writes the common rows of buckets that it lacks once', () => {
  const batch = { puts: [], vectors: [], gcWatermarks: [], dropped: [] };
  const state = new StoreMetadata();
  const members = Array.from({ length: 5 }, (_, n) => buildMember(n));
  state.applyBatch({ ...batch, members });
  const checkpoint = JSON.stringify(state.toCheckpoint());
  expect(checkpoint.length).toBeLessThan(40 * BUCKETS.length * WRITERS);
  const change = state.applyBatch({ ...batch, members: [{ ...buildMember(9), peer: buildMember(1).peer }] });
  expect(JSON.stringify(change).length).toBeLessThan(2000);

  const replayed = new StoreMetadata();
  replayed.reset(JSON.parse(checkpoint) as Checkpoint);
  replayed.replay(change);
  expect(replayed.memberRecords.map(formatAnnouncement)).toEqual(state.memberRecords.map(formatAnnouncement));
});

test('a split record takes effect only with its last message', () => {
  const subject = new TestReplica();
  const link = subject.connect('A');
  const record = buildMember(1);
  const messages = splitVectors({ type: 'members', records: [record] });
  expect(messages).toHaveLength(3);
  for (const message of messages) {
    expect(subject.replica.members.get(record.peer)).toBeUndefined();
    subject.receive(link, message);
  }
  const received = subject.replica.members.get(record.peer) as MemberRecord;
  expect(formatAnnouncement(received)).toBe(formatAnnouncement(record));
});

test('parts are limited, and only their message may follow them', () => {
  const parts = new VectorParts();
  const vectors = Array.from({ length: MAX_SENT_INTERVALS / WRITERS }, () => PAST);
  parts.add({ type: 'vectorPart', vectors });
  expect(() => parts.join({ type: 'ack', bytes: 0 })).toThrow('follows a vector part');
  expect(() => parts.add({ type: 'vectorPart', vectors })).toThrow('too many intervals');
});

test('at the total limit, a peer refuses a new row by name until a bucket is gone', () => {
  const { replica, bucket } = new TestReplica();
  const { core } = replica;
  const aged = { ...bucket, vector: PAST };
  const buckets = new Map(core.buckets);
  for (let i = 0; i < MAX_PEER_INTERVALS / WRITERS; i++) buckets.set(`b${i}` as BucketName, aged);
  const full = { ...core, buckets };
  expect(findWriterLimitError(full, aged)?.code).toBe('LIMIT_REACHED');
  expect(findWriterLimitError(full, { ...aged, ownSeq: 1 })).toBeUndefined();
  buckets.delete('b0' as BucketName);
  expect(findWriterLimitError(full, aged)).toBeUndefined();
});
