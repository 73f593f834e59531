import { describe, expect, test } from '@jest/globals';
import type { WriterId } from '../../../src/model/base/ids.js';
import type { Dependencies } from '../../../src/model/entry-metadata.js';
import { VersionVector } from '../../../src/model/vector/version-vector.js';
import type { BucketState } from '../../../src/replica/core/bucket-state.js';
import type { ChangeList } from '../../../src/replica/core/inputs-and-effects.js';
import type { Engine } from '../../../src/runtime/engine.js';
import { ReadCauses } from '../../../src/services/sessions/read-causes.js';

/** For each writer id, the first and the last sequence number of each of its ranges. */
type Rows = Record<string, number[]>;
const toVector = (rows: Rows): VersionVector =>
  new VersionVector(Object.entries(rows) as [WriterId, number[]][]);
const toRows = (vector: VersionVector): unknown => Object.fromEntries(vector.entries());

/** The write `b.5`, which depends on the writes 1 to 3 of `a`. */
const WRITE = { writerId: 'b' as WriterId, seq: 5 };
const AFTER: Dependencies = [['a' as WriterId, 1, 3]];

const ENTRY = { ...WRITE, meta: { after: AFTER } };

/**
 * @param local the writes that this peer has
 * @param members the writes that each other member has reported
 * @param stored the entries of `b` that the store held when it was opened
 */
function open(local: Rows, members: Rows[], stored: object[] = []) {
  const bucket = { name: 'default', vector: toVector(local), gcWatermark: toVector({}) } as BucketState;
  const inspector = { listRemoteVectors: () => members.map(toVector), members: () => members };
  const dots = (_bucket: string, writerId: string) => (writerId === 'b' ? stored : []);
  const state = { view: { dots } };
  return {
    bucket,
    causes: new ReadCauses({ inspector, state, buckets: () => [bucket] } as unknown as Engine),
  };
}

/** Receives `WRITE`, and returns the writes on which a read of it and a scan depend. */
function findCauses(local: Rows, ...members: Rows[]) {
  const { bucket, causes } = open(local, members);
  const changes = [{ entry: ENTRY }];
  causes.recordChanges({ bucket: 'default', from: {}, changes } as unknown as ChangeList);
  const read = new VersionVector();
  causes.addWrite(read, bucket, WRITE, ENTRY.meta);
  return { read: toRows(read), scan: toRows(causes.findAll(bucket)) };
}

const LOCAL = { a: [1, 1], b: [1, 2, 5, 5] };
const ALL = { a: [1, 3], b: [1, 5] };

test('a read and a scan depend on causes that this peer lacks and another member has', () => {
  expect(findCauses(LOCAL, ALL)).toEqual({ read: ALL, scan: ALL });
});

test('they depend on causes that no member has reported, until every member reports the write', () => {
  expect(findCauses(LOCAL, LOCAL, { b: [1, 2] })).toEqual({ read: ALL, scan: ALL });
});

test('they do not depend on causes that are lost', () => {
  const surviving = { a: [1, 2], b: [1, 2, 5, 5] };
  expect(findCauses(LOCAL, LOCAL, surviving)).toEqual({ read: surviving, scan: surviving });
});

test('in a cluster without members, a cause does not count as lost at once', () => {
  expect(findCauses(LOCAL)).toEqual({ read: ALL, scan: ALL });
});

test('after a restart, a scan still depends on the causes of a write that arrived early', () => {
  const { bucket, causes } = open(LOCAL, [{ b: [1, 2] }], [ENTRY]);
  expect(toRows(causes.findAll(bucket))).toEqual(ALL);
});

test('if the store is too large to search, a scan depends on the writes that other members report', () => {
  const { bucket, causes } = open(LOCAL, [ALL], Array<object>(30_000).fill(WRITE));
  expect(toRows(causes.findAll(bucket))).toEqual(ALL);
});

describe('a renewal that no other member has reported', () => {
  const RENEWER = 'r' as WriterId;
  const OF_VALUE: Dependencies = [[WRITE.writerId, 1, WRITE.seq], ...AFTER];
  const RENEWED = { ...LOCAL, r: [1, 1] };

  function readRenewal({ bucket, causes }: ReturnType<typeof open>, seq: number, own: Dependencies = []) {
    const meta = { after: [...OF_VALUE, ...own], inherited: OF_VALUE.length };
    const entry = { writerId: RENEWER, seq, meta };
    bucket.vector.add(RENEWER, seq, seq);
    causes.recordChanges({ bucket: 'default', from: {}, changes: [{ entry }] } as unknown as ChangeList);
    const read = new VersionVector();
    causes.addWrite(read, bucket, entry, meta);
    return { read: toRows(read), scan: toRows(causes.findAll(bucket)) };
  }

  test('depends on the original write and its causes', () => {
    const expected = { ...ALL, r: [1, 1] };
    expect(readRenewal(open({}, [{}]), 1)).toEqual({ read: expected, scan: expected });
  });

  test('does not depend on lost causes of the original write', () => {
    expect(readRenewal(open(LOCAL, [LOCAL]), 1)).toEqual({ read: RENEWED, scan: RENEWED });
  });

  test('depends on its own causes, which can be newer than the reports', () => {
    const expected = { ...RENEWED, c: [1, 1] };
    const own: Dependencies = [['c' as WriterId, 1, 1]];
    expect(readRenewal(open(LOCAL, [LOCAL]), 1, own)).toEqual({ read: expected, scan: expected });
  });

  test('does not depend on a lost original write once every member reports an earlier renewal', () => {
    const member: Rows = {};
    const subject = open({}, [member]);
    readRenewal(subject, 1);
    member[RENEWER] = [1, 1];
    expect(readRenewal(subject, 2)).toEqual({ read: { r: [1, 2] }, scan: { r: [1, 2] } });
  });
});
