import { describe, expect, test } from '@jest/globals';
import type { UnsealedEntry } from '../../../../src/model/entry.ts';
import { fromAscending } from '../../../../src/model/base/intervals.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import type { PeerMessage } from '../../../../src/protocol/messages.ts';
import { BUCKET, op, formatVector, vector } from '../builders.ts';
import { RepairPeer, runUntilIdle } from './sides.ts';

const startsPass = (message: PeerMessage): boolean => message.type === 'differ' && message.start !== null;
const bySeq = (a: UnsealedEntry, b: UnsealedEntry): number => a.seq - b.seq;

/**
 * Creates two peers. Write y.1 deleted key `k`, and peer b has already garbage-collected that tombstone. Peer
 * a was offline and still stores the deleted value, write x.1. Both peers store key `m`.
 */
function createBelowWatermark(): { a: RepairPeer; b: RepairPeer } {
  const a = new RepairPeer('A');
  const b = new RepairPeer('B');
  const old = [op('x', 1, 1, 'k'), op('x', 2, 2, 'm')];
  a.applyWrites(...old);
  b.applyWrites(...old, op('y', 1, 5, 'k', null));
  b.collectTombstones('k');
  expect(a.live).toBe('k=x1 m=x2');
  expect(b.stored).toBe('m=x2');
  return { a, b };
}

function purge(a: RepairPeer, b: RepairPeer): void {
  a.start('purge');
  runUntilIdle(a, b);
}

describe('a peer below the GC watermark of another peer', () => {
  test('purges the entries that the other side covers but no longer has, and adopts its watermark', () => {
    const { a, b } = createBelowWatermark();
    purge(a, b);
    expect(a.stored).toBe('m=x2');
    expect(formatVector(a.bucket.gcWatermark)).toBe(formatVector(b.bucket.gcWatermark));
    expect(a.lastReport).toMatchObject({
      mode: 'purge',
      outcome: 'done',
      passes: 1,
      dropped: 1,
      repaired: 0,
    });
    expect(a.core.counters).toMatchObject({ reconciliations: 1, repairRemoved: 1 });
    expect(a.isHashValid).toBe(true);
  });

  test('keeps the entries that the other side has never received', () => {
    const { a, b } = createBelowWatermark();
    a.applyWrites(op('w', 1, 3, 'k'), op('w', 2, 9, 'n'));
    purge(a, b);
    expect(a.live).toBe('k=w1 m=x2 n=w2');
    expect(a.lastReport.dropped).toBe(0);
  });

  test('receives and covers the writes that supersede its entries, including tombstones', () => {
    const { a, b } = createBelowWatermark();
    b.applyWrites(op('y', 2, 6, 'm', null));
    purge(a, b);
    expect(a.stored).toBe('m=-y2');
    expect(formatVector(a.bucket.vector)).toBe('x:1-2 y:2-2');
    expect(a.lastReport).toMatchObject({ passes: 1, dropped: 1, repaired: 1 });
  });

  test('adopts the watermark after one round trip if it has no permanent values', () => {
    const { b } = createBelowWatermark();
    const a = new RepairPeer('A');
    a.applyWrites(op('z', 1, 1, 'gone', null));
    purge(a, b);
    expect(formatVector(a.bucket.gcWatermark)).toBe('x:1-2 y:1-1');
    expect(a.lastReport).toMatchObject({ outcome: 'done', roundTrips: 1, dropped: 0 });
  });

  test('does not purge a key that was overwritten during the session', () => {
    const { a, b } = createBelowWatermark();
    a.start('purge');
    runUntilIdle(a, b, (from, message) => {
      if (from === b && message.type === 'answer') a.applyWrites(op('a', 1, 50, 'k'));
    });
    expect(a.live).toBe('k=a1 m=x2');
    expect(a.lastReport).toMatchObject({ outcome: 'done', passes: 1, dropped: 0 });
  });

  test('restarts the session if a write arrives that the other side already covers', () => {
    const { a, b } = createBelowWatermark();
    b.applyWrites(op('v', 1, 3, 'q'), op('y', 2, 6, 'q', null));
    b.collectTombstones('q');
    a.start('purge');
    let hasArrived = false;
    runUntilIdle(a, b, (from, message) => {
      if (from === b && message.type === 'differ' && !hasArrived) {
        hasArrived = true;
        // This write arrives from a third peer, which has also missed the delete.
        a.applyWrites(op('v', 1, 3, 'q'));
      }
    });
    expect(a.live).toBe('m=x2');
    expect(a.lastReport).toMatchObject({ outcome: 'done', passes: 2, dropped: 2 });
    expect(b.bucket.gcWatermark.within(a.bucket.gcWatermark)).toBe(true);
  });

  test('finishes although a new write is in transit whenever a pass starts', () => {
    const { a, b } = createBelowWatermark();
    let seq = 1;
    const createWrite = (): UnsealedEntry => op('v', seq, seq, `q${seq}`);
    b.applyWrites(createWrite());
    a.start('purge');
    runUntilIdle(a, b, (from, message) => {
      if (from !== b || !startsPass(message)) return;
      // The write in transit arrives at peer a, and peer b already has the next one.
      a.applyWrites(createWrite());
      seq++;
      b.applyWrites(createWrite());
    });
    expect(a.lastReport).toMatchObject({ outcome: 'done', passes: 2 });
  });

  test('gives up without permitting claims if writes that the other side covers keep arriving', () => {
    const { a, b } = createBelowWatermark();
    const late: UnsealedEntry[] = [];
    for (let seq = 1; seq <= 9; seq++) late.push(op('v', seq, seq, `q${seq}`));
    b.applyWrites(...late);
    a.start('purge');
    runUntilIdle(a, b, (from, message) => {
      if (from !== b || !startsPass(message)) return;
      const next = late.shift();
      if (next) a.applyWrites(next);
    });
    expect(a.lastReport).toMatchObject({ outcome: 'concurrentWrites', passes: 3 });
    // Peer a still adds the purged write x.1 to its own GC watermark. Otherwise another peer could sync from
    // peer a and mark x.1 as received without learning that x.1 was deleted.
    expect(formatVector(a.bucket.gcWatermark)).toBe(formatVector(b.bucket.gcWatermark));
    expect(a.bucket.lastPurge).toBeUndefined();
    expect(a.bucket.activeSync).toBeUndefined();
  });

  test('permits no claims while the timestamp of a tombstone is too far in the future', () => {
    const { a, b } = createBelowWatermark();
    b.applyWrites(op('y', 2, 90_000, 'm', null));
    b.turn((turn) => turn.raiseGcWatermark(b.bucket, b.bucket.vector));
    purge(a, b);
    expect(a.stored).toBe('m=x2');
    expect(a.lastReport).toMatchObject({ outcome: 'deferred', deferred: 1, dropped: 1 });
    expect(formatVector(a.bucket.gcWatermark)).toBe(formatVector(b.bucket.gcWatermark));
    expect(a.bucket.lastPurge).toBeUndefined();
    // The purge succeeds once the wall clock has advanced far enough for the peer to accept the tombstone's
    // timestamp.
    a.now = 31_000;
    b.now = 31_000;
    purge(a, b);
    expect(a.stored).toBe('m=-y2');
    expect(a.lastReport.outcome).toBe('done');
  });

  test('keeps an entry whose replacement is too far in the future, and lets a later delta replace it', () => {
    const { a, b } = createBelowWatermark();
    b.applyWrites(op('y', 2, 90_000, 'm'));
    purge(a, b);
    expect(a.stored).toBe('m=x2');
    expect(formatVector(a.bucket.vector)).toBe('x:1-2');
    expect(a.lastReport).toMatchObject({ outcome: 'done', deferred: 1 });
  });
});

describe('a deleted value is not resurrected', () => {
  /**
   * Creates two peers. Write y.1 deleted the values x.1 and x.2. Peer a has garbage-collected that tombstone,
   * and afterwards applied the delayed write w.1. Peer b never received the tombstone.
   */
  function createWithLateWrite(): { a: RepairPeer; b: RepairPeer } {
    const a = new RepairPeer('A');
    const b = new RepairPeer('B');
    a.applyWrites(op('x', 1, 1, 'k'), op('x', 2, 2, 'k'), op('y', 1, 5, 'k', null));
    a.collectTombstones('k');
    b.applyWrites(op('w', 1, 1, 'k'), op('x', 2, 2, 'k'), op('x', 1, 1, 'k'));
    a.applyWrites(op('w', 1, 1, 'k'));
    expect(a.live).toBe('k=w1');
    expect(b.live).toBe('k=x2');
    return { a, b };
  }

  test('when the other side offers the deleted value as the replacement for a delayed write', () => {
    const { a, b } = createWithLateWrite();
    a.start('repair');
    runUntilIdle(a, b);
    expect(a.live).toBe('');
    b.start('purge');
    runUntilIdle(a, b);
    expect(b.live).toBe('');
    expect(a.bucket.gcWatermark.within(b.bucket.gcWatermark)).toBe(true);
  });

  test('when the other side starts the session', () => {
    const { a, b } = createWithLateWrite();
    b.start('purge');
    runUntilIdle(a, b);
    expect(b.live).toBe('');
    a.start('repair');
    runUntilIdle(a, b);
    expect(a.live).toBe('');
  });
});

test('an interrupted session is harmless, and the next session completes the purge', () => {
  const a = new RepairPeer('A');
  const b = new RepairPeer('B');
  const ops = Array.from({ length: 2000 }, (_, i) => op('x', i + 1, i + 1, `k${i + 1}`));
  const gone = ops.map(({ key }, i) => op('y', i + 1, 3000 + i, key, null));
  a.applyWrites(...ops);
  b.applyWrites(...ops, ...gone);
  for (const { key } of gone) b.collectTombstones(key);
  b.applyWrites(op('z', 1, 9999, 'm'));
  a.start('purge');
  let answers = 0;
  runUntilIdle(a, b, (from, message) => {
    if (from !== b || message.type !== 'answer') return;
    answers++;
    if (answers === 1) a.reconnect();
  });
  expect(a.lastReport.outcome).toBe('linkDown');
  expect(a.bucket.gcWatermark.size).toBe(0);
  a.start('purge');
  runUntilIdle(a, b);
  expect(a.lastReport).toMatchObject({ outcome: 'done', dropped: 2000 });
  expect(a.stored).toBe('');
  expect(a.bucket.vector.within(vector('x:1-2000'))).toBe(true);
});

test('an interrupted session adds the purged writes to the watermark, even if the watermark has many gaps', () => {
  const a = new RepairPeer('A');
  const b = new RepairPeer('B');
  const ops = Array.from({ length: 2000 }, (_, i) => op('x', 2 * i + 1, i + 1, `k${i}`));
  const gone = ops.map(({ key }, i) => op('y', i + 1, 3000 + i, key, null));
  a.applyWrites(...ops);
  b.applyWrites(...ops, ...gone);
  for (const { key } of gone) b.collectTombstones(key);
  const gaps = Array.from({ length: 5_000 }, (_, i) => 2 * i + 1);
  a.bucket.gcWatermark.addAll(op('z', 1, 1, '').writerId, fromAscending(gaps));
  a.start('purge');
  let answers = 0;
  runUntilIdle(a, b, (from, message) => {
    if (from !== b || message.type !== 'answer') return;
    answers++;
    if (answers === 2) a.reconnect();
  });
  expect(a.lastReport).toMatchObject({ outcome: 'linkDown', dropped: 1024 });
  const remaining = [...a.storage.cells(BUCKET, {})].flat().sort(bySeq);
  const dropped = a.bucket.vector.minus(VersionVector.fromDots(remaining));
  expect(dropped.count()).toBe(1024);
  expect(dropped.within(a.bucket.gcWatermark)).toBe(true);
});
