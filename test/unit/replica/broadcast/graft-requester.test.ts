import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import type { Graft, Have } from '../../../../src/protocol/messages.ts';
import { BUCKET, op, writerId, push, formatVector, TestReplica, vector } from '../builders.ts';

const have = (rows: string, { onRequest } = { onRequest: false }): Have => ({
  type: 'have',
  buckets: [[BUCKET, vector(rows)]],
  onRequest,
});

/** Creates a replica with neighbours A, B and C, in order of increasing round-trip time. */
function createHub(): { subject: TestReplica; a: LinkId; b: LinkId; c: LinkId } {
  const subject = new TestReplica({
    antiEntropyMs: [3_600_000, 3_600_000],
    pingMs: 3_600_000,
    pingTimeoutMs: 3_600_000,
  });
  const a = subject.connect('A');
  const b = subject.connect('B');
  const c = subject.connect('C');
  for (const [link, rtt] of [
    [a, 1],
    [b, 5],
    [c, 20],
  ] as const) {
    Object.assign(subject.replica.core.links.get(link) as object, { rttMs: rtt });
  }
  subject.advance(500);
  // Record one write from writer `a` as received, so that the replica trusts that writer id.
  subject.bucket.vector.add(writerId('a'), 9999, 9999);
  subject.clear();
  return { subject, a, b, c };
}

const formatGrafts = (grafts: readonly Graft[]): string[] =>
  grafts.flatMap(({ buckets }) =>
    buckets.map(([, rows]: readonly [string, VersionVector]) => formatVector(rows)),
  );

describe('requesting announced writes', () => {
  test('does not request a write that arrives in time', () => {
    const { subject, a, b } = createHub();
    subject.receive(b, have('a:1-1'));
    subject.advance(100);
    subject.receive(a, push(op('a', 1, 1, 'x')));
    subject.advance(1000);
    expect(subject.sent('graft')).toEqual([]);
  });

  test('requests missing writes from the nearest neighbour that announced them', () => {
    const { subject, a, b, c } = createHub();
    subject.receive(c, have('a:1-3 b:7-7'));
    subject.receive(b, have('a:2-3'));
    subject.receive(a, have('b:7-7'));
    subject.advance(250);
    expect(formatGrafts(subject.sent('graft', b))).toEqual(['a:2-3']);
    expect(formatGrafts(subject.sent('graft', a))).toEqual(['b:7-7']);
    // Only neighbour C has announced write a.1.
    expect(formatGrafts(subject.sent('graft'))).toEqual(['a:1-1']);
  });

  test('retries with another neighbour, and finally leaves the write to anti-entropy', () => {
    const { subject, a, b } = createHub();
    for (const link of [a, b]) subject.receive(link, have('a:1-1'));
    const order: LinkId[] = [];
    for (let i = 0; i < 40; i++) {
      subject.advance(100);
      for (const link of [a, b]) {
        if (subject.sent('graft', link).length > 0) order.push(link);
      }
    }
    expect(order).toEqual([a, b, a, b]);
    subject.advance(5000);
    expect(subject.sent('graft')).toEqual([]);
    // The replica still requests newly announced writes.
    subject.receive(a, have('a:2-2'));
    subject.advance(300);
    expect(formatGrafts(subject.sent('graft'))).toEqual(['a:2-2']);
  });

  test('awaits the response of a distant neighbour whose round trip is not measured yet', () => {
    const { subject } = createHub();
    const distant = subject.connect('D');
    subject.advance(800);
    subject.receive(distant, have('a:1-1'));
    subject.advance(200);
    expect(formatGrafts(subject.sent('graft', distant))).toEqual(['a:1-1']);
    subject.advance(800);
    expect(subject.sent('graft')).toEqual([]);
    subject.advance(4_000);
    expect(formatGrafts(subject.sent('graft', distant))).toEqual(['a:1-1']);
  });

  test('pulls a delta if the response lacks a write that was overwritten', () => {
    const { subject, a } = createHub();
    subject.receive(a, have('a:1-2'));
    subject.advance(200);
    subject.receive(a, push(op('a', 2, 2, 'x')));
    subject.advance(400);
    expect(subject.sent('deltaRequest', a)).toHaveLength(1);
  });

  test('pulls no delta if the response is complete', () => {
    const { subject, a } = createHub();
    subject.receive(a, have('a:1-1'));
    subject.advance(200);
    subject.receive(a, push(op('a', 1, 1, 'x')));
    subject.advance(1000);
    expect(subject.sent('deltaRequest')).toEqual([]);
  });

  test('also resumes pushing writes to the neighbour from which it requests a write', () => {
    const { subject, a, b } = createHub();
    subject.receive(b, { type: 'prune', writerIds: [writerId('a')] });
    subject.receive(b, have('a:1-1'));
    subject.advance(250);
    subject.clear();
    subject.receive(a, push(op('a', 2, 2, 'y')));
    expect(subject.sent('push', b)).toHaveLength(1);
  });

  test('requests a large write immediately from one neighbour, and keeps the link lazy', () => {
    const { subject, a, b } = createHub();
    for (const link of [b, a]) subject.receive(link, have('a:1-1', { onRequest: true }));
    subject.advance(4000);
    expect(subject.sent('graft')).toMatchObject([{ eager: false }]);
    subject.advance(3000);
    expect(subject.sent('graft')).toHaveLength(1);
  });

  test('requests a large write again every few seconds with a lazy graft, even if small writes are missing too', () => {
    const { subject, a, b, c } = createHub();
    for (const link of [a, b, c]) subject.receive(link, have('a:1-1', { onRequest: true }));
    subject.receive(b, have('a:1-2'));
    const lazyRequests: string[] = [];
    for (let i = 0; i < 160; i++) {
      subject.advance(100);
      for (const { buckets, eager } of subject.sent('graft')) {
        if (eager) continue;
        const second = Math.floor(i / 10);
        for (const [, rows] of buckets) lazyRequests.push(`${formatVector(rows)} at ${second} s`);
      }
    }
    // Neighbour B announced the large write twice. The second announcement must not cause extra requests.
    expect(lazyRequests).toEqual(['a:1-1 at 0 s', 'a:1-1 at 5 s', 'a:1-1 at 10 s']);
  });

  test('still requests from one neighbour while another floods it with announcements', () => {
    const { subject, a, b } = createHub();
    const letters = 'bcdefghijklmnopqrstuvwxyz'.split('');
    for (let round = 0; round < 200; round++) {
      // Each round announces 25 made-up writer ids.
      const roundLetter = letters[round % letters.length] ?? '';
      const madeUpIds = letters.map((letter, i) => `${letter}${roundLetter}${i}`.padEnd(21, `${round}`));
      const rows = madeUpIds.map((id) => [id, [1, 1]]);
      subject.receive(a, {
        type: 'have',
        buckets: [[BUCKET, new VersionVector(rows as never)]],
        onRequest: false,
      });
    }
    subject.clear();
    subject.receive(b, have('a:1-1', { onRequest: true }));
    subject.advance(1);
    expect(formatGrafts(subject.sent('graft', b))).toEqual(['a:1-1']);
  });

  test('limits how many announcements with many gaps it stores, and does not request their writes', () => {
    const { subject, a } = createHub();
    const buildSparseHave = (from: number, count: number): Have => {
      const odd = Array.from({ length: count }, (_, i) => [from + 2 * i, from + 2 * i]).flat();
      return {
        type: 'have',
        buckets: [[BUCKET, new VersionVector([[writerId('a'), odd]])]],
        onRequest: false,
      };
    };

    for (let i = 0; i < 20; i++) {
      subject.receive(a, buildSparseHave(10_000 * i + 1, 2_000));
      subject.advance(200);
      expect(subject.getRemoteVector(a).intervalCount()).toBeLessThan(20_000);
    }
    expect(subject.sent('graft')).toEqual([]);
    expect(subject.closes).toEqual([]);
    subject.receive(a, buildSparseHave(1, 20_000));
    expect(subject.getRemoteVector(a).intervalCount()).toBeLessThan(20_000);
  });

  test.each([false, true])(
    'requests from the next announcer when the first never delivers (large: %s)',
    (isLarge) => {
      const { subject, a, b } = createHub();
      subject.receive(a, have('a:1-200', { onRequest: isLarge }));
      subject.advance(1_100);
      subject.clear();
      subject.receive(b, have('a:7-7', { onRequest: isLarge }));
      subject.advance(200);
      expect(formatGrafts(subject.sent('graft', b))).toEqual(['a:7-7']);
    },
  );

  test('requests from other announcers after failed or oversized announcements', () => {
    const { subject, a, b } = createHub();
    subject.receive(a, have('a:1-200 b:1-5000'));
    subject.advance(5_000);
    subject.receive(a, have('a:1-200 b:1-5000'));
    subject.advance(500);
    subject.receive(b, have('a:7-7 b:8-8'));
    subject.advance(1_000);
    const requested = formatGrafts(subject.sent('graft', b)).join(' ');
    expect(requested).toContain('a:7-7');
    expect(requested).toContain('b:8-8');
  });

  test('requests a large write while another write of the same writer id is in flight', () => {
    const { subject, a } = createHub();
    subject.receive(a, have('a:1-1', { onRequest: true }));
    subject.advance(0);
    subject.receive(a, have('a:2-2', { onRequest: true }));
    subject.advance(0);
    expect(formatGrafts(subject.sent('graft', a))).toEqual(['a:1-1', 'a:2-2']);
  });

  test('uses a delta when very many writes are missing', () => {
    const { subject, b } = createHub();
    subject.receive(b, have('a:1-1000'));
    subject.advance(300);
    expect(subject.sent('graft')).toEqual([]);
    expect(subject.sent('deltaRequest', b)).toHaveLength(1);
  });
});
