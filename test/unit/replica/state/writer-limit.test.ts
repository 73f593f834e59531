import { describe, expect, test } from '@jest/globals';
import type { LinkId, WriterId } from '../../../../src/model/base/ids.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { MAX_WRITER_IDS } from '../../../../src/protocol/limits.ts';
import type { BucketState } from '../../../../src/replica/core/bucket-state.ts';
import { checkVectorGrowth } from '../../../../src/replica/state/vector-limits.ts';
import { findWriteError } from '../../../../src/runtime/inspection/find-write-error.ts';
import { BUCKET, chunk, EPOCH, op, writerId, TestReplica, vector } from '../builders.ts';
import { RepairPeer, runUntilIdle } from '../repair/sides.ts';

/** The number of writer ids that a replica accepts from other peers. */
const MAX_REMOTE_WRITERS = MAX_WRITER_IDS - 1024;
/** The part of that number that only replication may use. */
const RESERVE = 4096;
const numbered = (i: number): WriterId => String(i).padStart(21, '0') as WriterId;

/** Fills the bucket with writer ids until only `room` more fit. */
function fill(bucket: BucketState, room = 0): void {
  for (let i = 0; bucket.vector.size < MAX_REMOTE_WRITERS - room; i++) bucket.vector.add(numbered(i), 1, 1);
}

/**
 * Creates a replica with one neighbour. The replica has received write b1, and can accept only `room` more
 * writer ids.
 */
function createAtLimit(room = 0): { subject: TestReplica; link: LinkId } {
  const subject = new TestReplica();
  const link = subject.connect('A');
  subject.receiveWrites(link, op('b', 1, 1, 'b'));
  fill(subject.bucket, room);
  return { subject, link };
}

const getCoveredIntervals = ({ bucket }: TestReplica, letter: string): number[] => [
  ...bucket.vector.get(writerId(letter)),
];
const countWarnings = ({ logEvents: notes }: TestReplica): number =>
  notes.filter((event) => event === 'too-many-writers').length;

/** Delivers a remote vector, and returns the id of the resulting delta request, if any. */
function triggerDeltaRequest(subject: TestReplica, link: LinkId, covered: string): number | undefined {
  subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector(covered)]] });
  subject.advance(100);
  return subject.sent('deltaRequest', link)[0]?.request;
}

describe('when only the reserve of writer ids is left', () => {
  test.each([1, 2])('refuses a local write of %i keys', (count) => {
    const { subject } = createAtLimit(RESERVE);
    const ops = Array.from({ length: count }, (_, i) => [`k${i}`, 'v'] as const);
    expect(subject.write(...ops)).toMatchObject({ code: 'LIMIT_REACHED' });
    expect(subject.data).toEqual({ b: 'b' });
  });

  test('still replicates what another peer acknowledged before its first sync', () => {
    const { subject, link } = createAtLimit(RESERVE);
    subject.write(['refused', 'v']);
    subject.receiveWrites(link, op('x', 1, 1, 'x'));
    expect(subject.data).toEqual({ b: 'b', x: 'x' });
  });

  test('refuses further writes of a peer that wrote before its first sync', () => {
    const subject = new TestReplica();
    subject.write(['early', 'v']);
    fill(subject.bucket, RESERVE);
    expect(subject.write(['late', 'v'])).toMatchObject({ code: 'LIMIT_REACHED' });
  });

  test('reports that writes would fail, and not earlier', () => {
    const { subject } = createAtLimit(RESERVE + 1);
    const conditions = { core: subject.replica.core, storeError: undefined, now: 0, wall: EPOCH };
    expect(findWriteError(conditions, BUCKET, undefined)).toBeUndefined();
    subject.write(['last', 'v']);
    expect(findWriteError(conditions, BUCKET, undefined)?.code).toBe('LIMIT_REACHED');
  });
});

describe('at the limit of writer ids', () => {
  test('ignores pushes of new writer ids, logs this periodically, and keeps the link', () => {
    const { subject, link } = createAtLimit();
    subject.receiveWrites(link, op('x', 1, 1, 'x'), op('y', 1, 1, 'y'), op('b', 2, 2, 'b2'));
    expect(subject.data).toEqual({ b: 'b', b2: 'b2' });
    expect(getCoveredIntervals(subject, 'x')).toEqual([]);
    expect(getCoveredIntervals(subject, 'b')).toEqual([1, 2]);
    expect(subject.closes).toEqual([]);
    expect(countWarnings(subject)).toBe(1);
    subject.now += 60_000;
    subject.receiveWrites(link, op('y', 1, 1, 'y'));
    expect(countWarnings(subject)).toBe(2);
  });

  test('accepts new writer ids up to the limit', () => {
    const { subject, link } = createAtLimit(1);
    subject.receiveWrites(link, op('x', 1, 1, 'x'), op('y', 1, 1, 'y'));
    expect(subject.data).toEqual({ b: 'b', x: 'x' });
  });

  test('does not request writes that it would ignore', () => {
    const { subject, link } = createAtLimit();
    expect(triggerDeltaRequest(subject, link, 'x:1-9')).toBeUndefined();
  });

  test('ignores the claims of a delta after ignoring an entry that may supersede the claimed writes', () => {
    const { subject, link } = createAtLimit();
    const request = triggerDeltaRequest(subject, link, 'b:1-5 x:1-1') ?? 0;
    const kept = op('b', 3, 3, 'b3');
    const ignored = op('x', 1, 9, 'x');
    subject.receive(
      link,
      chunk({ request, entries: [kept, ignored], claims: vector('b:2-5 x:1-1'), last: true }),
    );
    expect(subject.data).toEqual({ b: 'b', b3: 'b3' });
    expect(getCoveredIntervals(subject, 'x')).toEqual([]);
    expect(getCoveredIntervals(subject, 'b')).toEqual([1, 1, 3, 3]);
    expect(subject.closes).toEqual([]);
    expect(countWarnings(subject)).toBe(1);
    // The replica defers the missing writes and retries much later.
    expect(subject.bucket.deferred.get(link)?.until).toBeGreaterThan(EPOCH + 60_000);
    subject.advance(2_000);
    expect(subject.sent('deltaRequest')).toEqual([]);
  });

  test('ignores only the claims of new writer ids', () => {
    const { subject, link } = createAtLimit();
    const request = triggerDeltaRequest(subject, link, 'b:1-5 x:1-1') ?? 0;
    subject.receive(
      link,
      chunk({ request, entries: [op('b', 5, 5, 'b')], claims: vector('b:2-5 x:1-1'), last: true }),
    );
    expect(getCoveredIntervals(subject, 'x')).toEqual([]);
    expect(getCoveredIntervals(subject, 'b')).toEqual([1, 5]);
    const [found] = subject.replica.core.links.values();
    expect(found && subject.bucket.backoff.rank(found, subject.now)).toBe(0);
  });

  test.each([
    [0, 'k=x1', 1],
    [1, 'k=y1', 0],
  ])('defers repaired writes of new writer ids that do not fit (room for %i)', (room, live, deferred) => {
    const a = new RepairPeer('A');
    const b = new RepairPeer('B');
    a.applyWrites(op('x', 1, 1, 'k'));
    b.applyWrites(op('x', 1, 1, 'k'), op('y', 1, 2, 'k'));
    fill(a.bucket, room);
    a.start('purge');
    runUntilIdle(a, b);
    expect(a.live).toBe(live);
    expect(a.lastReport.deferred).toBe(deferred);
  });

  test('adopts a GC watermark only for the writer ids that fit', () => {
    const a = new RepairPeer('A');
    const b = new RepairPeer('B');
    b.cover(vector('x:1-1 y:1-1'));
    b.turn((turn) => turn.raiseGcWatermark(b.bucket, vector('x:1-1 y:1-1')));
    for (let i = 0; a.bucket.gcWatermark.size < MAX_REMOTE_WRITERS - 1; i++) {
      a.bucket.gcWatermark.add(numbered(i), 1, 1);
    }
    a.start('purge');
    runUntilIdle(a, b);
    expect(a.lastReport.outcome).toBe('done');
    expect(a.bucket.gcWatermark.get(writerId('x'))).toHaveLength(2);
    expect(a.bucket.gcWatermark.get(writerId('y'))).toHaveLength(0);
  });
});

test('rejects a message whose claims alone exceed the limit of writer ids', () => {
  const many = new VersionVector();
  for (let i = 0; i < MAX_WRITER_IDS; i++) many.add(numbered(i), 1, 1);
  expect(() => checkVectorGrowth(vector('x:1-1'), many)).not.toThrow();
  many.add(writerId('x'), 1, 1);
  expect(() => checkVectorGrowth(new VersionVector(), many)).toThrow('claims name too many writer ids');
});
