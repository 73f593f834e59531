import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import { encodeMessage } from '../../../../src/protocol/codec.ts';
import { Frame } from '../../../../src/protocol/frame/frame.ts';
import type { Link } from '../../../../src/protocol/link-state.ts';
import type { DeltaRequest } from '../../../../src/protocol/messages.ts';
import { findMissingDots } from '../../../../src/replica/sync/remote-vectors.ts';
import {
  BUCKET,
  chunk,
  buildDigest,
  EPOCH,
  op,
  peerId,
  push,
  formatVector,
  TestReplica,
  vector,
} from '../builders.ts';

/** Creates a replica that has requested a delta from a neighbour whose vector is `covered`. */
function startPull(covered: string): { subject: TestReplica; link: LinkId; request: number } {
  const subject = new TestReplica();
  const link = subject.connect('A', {
    direction: 'out',
    url: 'http://a:1',
    hello: { buckets: [buildDigest(covered)] },
  });
  const requested = triggerDeltaRequest(subject, link, covered);
  return { subject, link, request: requested };
}

function triggerDeltaRequest(
  subject: TestReplica,
  link: LinkId,
  covered: string,
  check: (request: DeltaRequest) => void = () => undefined,
): number {
  subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector(covered)]] });
  subject.advance(100);
  const [request] = subject.sent('deltaRequest', link);
  if (!request) throw new Error('no delta was requested');
  check(request);
  return request.request;
}

describe('a paused delta (rule "pause")', () => {
  /** The snapshot has the writes a.2 and a.3, which this peer did not know at its request. */
  function startPause(replyMs: number): { subject: TestReplica; link: LinkId } {
    const { subject, link, request } = startPull('a:1-1');
    subject.advance(replyMs);
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-3')]] });
    subject.receive(link, { ...chunk({ request }), paused: true });
    subject.receiveWrites(link, op('a', 2, 2, 'y'));
    subject.advance(100);
    expect(subject.sent('credit')).toEqual([]);
    return { subject, link };
  }

  const listReceived = (subject: TestReplica): (string | undefined)[] =>
    subject.sent('credit').map(({ received }) => received && formatVector(received));

  test('continues as soon as the additional writes have arrived', () => {
    const { subject, link } = startPause(800);
    subject.receiveWrites(link, op('a', 3, 3, 'z'));
    subject.advance(1);
    expect(listReceived(subject)).toEqual(['a:2-3']);
  });

  test('continues without a write that never arrives, even after a slow reply', () => {
    const { subject } = startPause(9_000);
    subject.advance(2_000);
    expect(listReceived(subject)).toEqual(['a:2-2']);
  });
});

describe('pulling a delta', () => {
  test('sends the local vector, an empty GC watermark and the horizon in the request', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.receiveWrites(link, op('b', 2, 5, 'k'));
    subject.skew = 7;
    triggerDeltaRequest(subject, link, 'a:1-3 b:2-2', (request) => {
      expect(formatVector(request.vector)).toBe('b:2-2');
      expect(request.gcWatermark.size).toBe(0);
      const maxClockDriftMs = 60_000;
      expect(request.horizon).toBe(EPOCH + subject.skew + maxClockDriftMs);
    });
  });

  test('stores the versions that a chunk claims in the same batch as the entries of that chunk', () => {
    const { subject, link, request } = startPull('a:1-3 b:1-1');
    const step = subject.receive(
      link,
      chunk({ request, entries: [op('a', 3, 9, 'x')], claims: vector('a:3-3') }),
      chunk({ request, n: 1, entries: [op('a', 1, 5, 'y')], claims: vector('a:1-2 b:1-1'), last: true }),
    );
    expect(step.persist?.puts.map(({ key }) => key)).toEqual(['x', 'y']);
    expect(step.persist?.vectors).toContainEqual({
      bucket: BUCKET,
      writerId: 'a'.repeat(21),
      intervals: [1, 3],
    });
    expect(subject.covered).toBe('a:1-3 b:1-1');
    expect(subject.data).toEqual({ x: 'x', y: 'y' });
    expect(subject.sent('credit')).toEqual([{ type: 'credit', request, chunks: 1 }]);
  });

  test('ignores the final claim if the local vector has lost versions since the request', () => {
    const { subject, link, request } = startPull('a:1-3');
    subject.receive(link, chunk({ request, entries: [op('a', 3, 9, 'x')] }));
    subject.replica.core.counters.vectorRollbacks++;
    subject.receive(link, chunk({ request, n: 1, claims: vector('a:1-3'), last: true }));
    expect(subject.covered).toBe('a:3-3');
    expect(subject.sent('cancel')).toMatchObject([{ request }]);
  });

  test.each([
    { kind: 'valid', end: undefined, covered: 'a:1-100' },
    { kind: 'truncated', end: -1, covered: '' },
  ])('handles a $kind chunk as usual after decoding it ahead', ({ kind, end, covered }) => {
    const { subject, link, request } = startPull('a:1-100');
    const entries = Array.from({ length: 100 }, (_, i) => op('a', i + 1, 5 + i, String(i).padEnd(400, 'k')));
    const bytes = encodeMessage(chunk({ request, entries })).subarray(0, end);
    const input = { kind: 'received', messages: [{ link, bytes }] } as const;
    expect(subject.replica.decodeAhead(input)).toBe(true);
    expect(subject.replica.decodeAhead(input)).toBe(false);
    const { closes } = subject.handle(input);
    expect(subject.covered).toBe(covered);
    expect(closes.length > 0).toBe(kind === 'truncated');
  });

  test('keeps the chunks of an interrupted delta and resumes from another neighbour', () => {
    const { subject, link, request } = startPull('a:1-3');
    const b = subject.connect('B');
    subject.receive(b, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-3')]] });
    subject.receive(link, chunk({ request, entries: [op('a', 3, 9, 'x')], claims: vector('a:3-3') }));
    subject.handle({ kind: 'linkClosed', link, reason: 'broken' });
    subject.advance(0);
    const [next] = subject.sent('deltaRequest', b);
    expect(next && formatVector(next.vector)).toBe('a:3-3');
  });

  test('ignores a chunk that belongs to another request or arrives on another link (rule "one session")', () => {
    const { subject, link, request } = startPull('a:1-3');
    const b = subject.connect('B');
    const foreign = chunk({
      request,
      entries: [op('a', 3, 9, 'x')],
      claims: vector('a:1-3'),
      last: true,
    });
    subject.receive(b, foreign);
    subject.receive(link, { ...foreign, request: request + 1 });
    expect(subject.covered).toBe('');
    expect(subject.data).toEqual({});
    subject.receive(link, foreign);
    expect(subject.covered).toBe('a:1-3');
    // The delta has ended, so further chunks are ignored.
    subject.receive(link, { ...foreign, n: 1, claims: vector('c:1-9') });
    expect(subject.covered).toBe('a:1-3');
  });

  test.each([1, 2])('closes the link on an out-of-order chunk (n = %i)', (n) => {
    const { subject, link, request } = startPull('a:1-3');
    subject.receive(link, chunk({ request, n, claims: vector('a:1-3'), last: true }));
    expect(subject.closes).toEqual([link]);
    expect(subject.covered).toBe('');
  });

  test('closes the link and stores nothing when a frame belongs to another bucket', () => {
    const { subject, link, request } = startPull('a:1-3');
    const foreignFrame = Frame.of('other' as typeof BUCKET, [sealEntry(op('a', 3, 9, 'x'))]);
    const step = subject.receive(link, chunk({ request, frames: [foreignFrame], claims: vector('a:3-3') }));
    expect(subject.closes).toEqual([link]);
    expect(step.persist?.puts ?? []).toEqual([]);
    expect(subject.covered).toBe('');
  });

  test('closes the link and stores nothing more on a duplicate chunk', () => {
    const { subject, link, request } = startPull('a:1-3');
    const repeated = chunk({ request, entries: [op('a', 3, 9, 'x')], claims: vector('a:3-3') });
    subject.receive(link, repeated, repeated);
    expect(subject.closes).toEqual([link]);
    expect(subject.covered).toBe('a:3-3');
  });

  test('does not keep requesting writes that a neighbour failed to deliver', () => {
    const { subject, link, request } = startPull('a:1-9');
    subject.receive(link, chunk({ request, claims: vector('a:1-3'), last: true }));
    subject.advance(900);
    expect(subject.sent('deltaRequest')).toEqual([]);
    // The replica requests the missing writes again once the neighbour advertises them again.
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-9')]] });
    subject.advance(100);
    expect(subject.sent('deltaRequest')).toHaveLength(1);
  });

  test.each([
    ['a:1-3', ['no reply']],
    ['a:1-2', []],
  ])('gives up an unanswered request early only if a neighbour has all its writes: %s', (other, reasons) => {
    const { subject, link } = startPull('a:1-3');
    const b = subject.connect('B');
    subject.receive(b, { type: 'vectors', reply: false, buckets: [[BUCKET, vector(other)]] });
    subject.advance(4_000);
    expect(subject.sent('cancel', link).map(({ reason }) => reason)).toEqual(reasons);
    expect(subject.sent('deltaRequest', b)).toHaveLength(reasons.length);
  });

  test('cancels a stalled delta and requests it from another neighbour', () => {
    const { subject, link, request } = startPull('a:1-3');
    subject.receive(link, chunk({ request }));
    const b = subject.connect('B');
    subject.receive(b, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-3')]] });
    subject.advance(14_000);
    subject.receive(link, { type: 'pong', id: 0, clock: EPOCH });
    subject.receive(b, { type: 'pong', id: 0, clock: EPOCH });
    subject.advance(1_000);
    expect(subject.sent('cancel', link)).toEqual([{ type: 'cancel', request, reason: 'no progress' }]);
    expect(subject.sent('deltaRequest', b)).toHaveLength(1);
  });

  test('requests a refused delta from another neighbour', () => {
    const { subject, link, request } = startPull('a:1-3');
    const b = subject.connect('B');
    subject.receive(b, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-3')]] });
    subject.receive(link, { type: 'cancel', request, reason: 'too much to do' });
    subject.advance(0);
    expect(subject.sent('deltaRequest', b)).toHaveLength(1);
    expect(subject.sent('deltaRequest', link)).toEqual([]);
  });

  describe('when the replica lacks writes whose tombstones the source has already collected', () => {
    /** Returns what the replica requests next: the vector of a delta request, or 'compare' for a repair. */
    const requested = (subject: TestReplica): string => {
      subject.advance(100);
      const deltas = subject.sent('deltaRequest');
      const comparisons = subject.sent('compare');
      return [
        ...deltas.map((request) => formatVector(request.vector)),
        ...comparisons.map(() => 'compare'),
      ].join();
    };

    test('starts a repair instead of requesting another delta', () => {
      const { subject, link, request } = startPull('a:1-3');
      subject.receive(link, { type: 'repairRequired', request });
      expect(requested(subject)).toBe('compare');
    });

    test('requests nothing if the missing writes have arrived meanwhile', () => {
      const { subject, link, request } = startPull('a:1-1');
      subject.receiveWrites(link, op('a', 1, 1, 'x'));
      subject.receive(link, { type: 'repairRequired', request });
      expect(requested(subject)).toBe('');
    });

    test('requests another delta if only newer writes are still missing', () => {
      const { subject, link, request } = startPull('a:1-1');
      subject.receiveWrites(link, op('a', 1, 1, 'x'));
      subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-2')]] });
      subject.receive(link, { type: 'repairRequired', request });
      expect(requested(subject)).toBe('a:1-1');
    });

    test('repeats the request only once if some of the missing writes keep arriving', () => {
      const { subject, link, request } = startPull('a:1-3');
      subject.receiveWrites(link, op('a', 1, 1, 'x'));
      subject.receive(link, { type: 'repairRequired', request });
      expect(requested(subject)).toBe('a:1-1');
      subject.receiveWrites(link, op('a', 2, 2, 'x'));
      subject.receive(link, { type: 'repairRequired', request: request + 1 });
      expect(requested(subject)).toBe('compare');
    });
  });

  test('pulls one delta at a time per bucket', () => {
    const { subject } = startPull('a:1-3');
    const b = subject.connect('B');
    subject.receive(b, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-9')]] });
    subject.advance(1000);
    expect(subject.sent('deltaRequest')).toEqual([]);
  });
});

describe('superseded writes that a delta claims but does not send (rule "clock advance")', () => {
  test('advances the clock past their timestamps, so that a new write wins over a collected tombstone', () => {
    const { subject, link, request } = startPull('a:1-2');
    const seenUpTo = createStamp(EPOCH + 50_000);
    subject.receive(link, chunk({ request, claims: vector('a:1-2'), last: true, seenUpTo }));
    subject.write(['k', 'v']);
    expect(subject.replica.core.clock.last).toBeGreaterThan(seenUpTo);
  });

  test('does not advance the clock by more than the permitted drift', () => {
    const { subject, link, request } = startPull('a:1-2');
    subject.receive(
      link,
      chunk({ request, claims: vector('a:1-2'), last: true, seenUpTo: createStamp(EPOCH + 3_600_000) }),
    );
    subject.write(['k', 'v']);
    expect(subject.replica.core.clock.last).toBeLessThan(createStamp(EPOCH + 1000));
  });
});

describe('writes with future timestamps (rule "deferred writes")', () => {
  const FUTURE = 3_600_000;

  test('covers only the received versions after a chunk marked `exact`', () => {
    const { subject, link, request } = startPull('a:1-3 b:1-1');
    const deferredUntil = EPOCH + FUTURE;
    subject.receive(link, chunk({ request, entries: [op('a', 3, 9, 'x')], exact: true, deferredUntil }));
    // After a chunk with the `exact` flag, the replica adds only the writes that it actually receives to its
    // version vector. It ignores any further versions that the source lists in `claims`.
    subject.receive(
      link,
      chunk({ request, n: 1, claims: vector('a:1-2'), exact: true, last: true, deferredUntil }),
    );
    expect(subject.covered).toBe('a:3-3');
    const held = subject.bucket.deferred.get(link);
    expect(formatVector(held?.dots ?? vector(''))).toBe('a:1-2 b:1-1');
    const maxClockDriftMs = 60_000;
    expect(held?.until).toBe(deferredUntil - maxClockDriftMs + 1);
    expect(subject.logEvents).toContain('writes-deferred');
  });

  test('ignores the remaining claims of a delta after deferring an entry locally', () => {
    const { subject, link, request } = startPull('a:1-4');
    subject.receive(link, chunk({ request, entries: [op('a', 4, FUTURE, 'x')], claims: vector('a:4-4') }));
    subject.receive(
      link,
      chunk({ request, n: 1, entries: [op('a', 2, 5, 'y')], claims: vector('a:1-3'), last: true }),
    );
    expect(subject.covered).toBe('a:2-2');
    expect(subject.data).toEqual({ y: 'y' });
    expect(subject.get('x')).toBeUndefined();
    expect(subject.replica.core.clock.last).toBe(createStamp(EPOCH + 5));
  });

  test('covers exactly the entries that were applied before the deferred entry', () => {
    const { subject, link, request } = startPull('a:1-1 b:1-3');
    const entries = [op('b', 3, 10, 'x'), op('a', 1, FUTURE, 'y')];
    subject.receive(link, chunk({ request, entries, claims: vector('a:1-1 b:1-3'), last: true }));
    expect(subject.covered).toBe('b:3-3');
  });

  test('requests deferred writes once their timestamps are acceptable, and not before', () => {
    const { subject, link, request } = startPull('a:1-2');
    const deferredUntil = EPOCH + FUTURE;
    subject.receive(link, chunk({ request, exact: true, last: true, deferredUntil }));
    for (let i = 0; i < 5; i++) {
      subject.receive(link, { type: 'vectors', reply: true, buckets: [[BUCKET, vector('a:1-2')]] });
      subject.advance(2_000);
    }
    expect(subject.sent('deltaRequest')).toEqual([]);
    subject.skew = FUTURE - 60_000;
    subject.advance(2_000);
    const [again] = subject.sent('deltaRequest');
    subject.receive(
      link,
      chunk({
        request: again?.request ?? 0,
        entries: [op('a', 2, FUTURE, 'x')],
        claims: vector('a:1-2'),
        last: true,
      }),
    );
    expect(subject.covered).toBe('a:1-2');
    expect(subject.bucket.deferred.size).toBe(0);
  });

  test('does not busy-loop when the wall clock jumps back', () => {
    const { subject, link, request } = startPull('a:1-2');
    subject.receive(link, chunk({ request, exact: true, last: true, deferredUntil: EPOCH + 60_001 }));
    subject.skew = -2 * FUTURE;
    subject.advance(5_000, 100);
    expect(subject.sent('deltaRequest')).toEqual([]);
  });

  test('does not block other writes of the same writer id', () => {
    const { subject, link, request } = startPull('a:1-2');
    subject.receive(link, chunk({ request, exact: true, last: true, deferredUntil: EPOCH + FUTURE }));
    subject.receive(link, push(op('a', 3, 50, 'z')));
    expect(subject.covered).toBe('a:3-3');
    expect(findMissingDots(findLinkToA(subject), subject.bucket).size).toBe(0);
  });
});

function findLinkToA(subject: TestReplica): Link {
  const links = [...subject.replica.core.links.values()];
  const link = links.find((candidate) => candidate.hello?.peer === peerId('A'));
  if (!link) throw new Error('no link');
  return link;
}
