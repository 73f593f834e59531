import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import { EAGER_VALUE_BYTES } from '../../../../src/protocol/limits.ts';
import type { Have } from '../../../../src/protocol/messages.ts';
import { BUCKET, op, writerId, push, formatVector, TestReplica, vector } from '../builders.ts';

/**
 * Creates a replica with neighbours A, B and C. Neighbours B and C have sent a `prune` message, which asks
 * the replica to stop pushing the writes of writer `a`.
 */
function createPruned(): { subject: TestReplica; a: LinkId; b: LinkId; c: LinkId } {
  const subject = new TestReplica({ lazyPushIntervalMs: 1_000 });
  const a = subject.connect('A');
  const b = subject.connect('B');
  const c = subject.connect('C');
  introduceWriter(subject, 'a');
  for (const link of [b, c]) subject.receive(link, { type: 'prune', writerIds: [writerId('a')] });
  passUrgentRound(subject, a, 'a');
  return { subject, a, b, c };
}

/** Receives the first write after a prune, which is announced early. Later writes wait for a regular round. */
function passUrgentRound(subject: TestReplica, from: LinkId, letter: string): void {
  subject.receive(from, push(op(letter, 98, 98, 'first')));
  subject.advance(100);
  subject.clear();
}

/** Records an unrelated write of a writer, because the replica ignores a prune for an unknown writer. */
function introduceWriter(subject: TestReplica, letter: string): void {
  subject.bucket.vector.add(writerId(letter), 99, 99);
}

const have = (rows: string): Have => ({
  type: 'have',
  buckets: [[BUCKET, vector(rows)]],
  onRequest: false,
});

const formatHaves = (haves: readonly Have[]): string[] =>
  haves.flatMap(({ buckets }) => buckets.map(([, rows]) => formatVector(rows)));

describe('announcing writes on lazy links', () => {
  test('announces a batch of writes once per interval, and skips the neighbours that have them', () => {
    const { subject, a, b, c } = createPruned();
    for (let seq = 1; seq <= 5; seq++) subject.receive(a, push(op('a', seq, seq, `k${seq}`)));
    subject.receive(c, have('a:1-5'));
    subject.advance(700);
    expect(subject.sent('have')).toEqual([]);
    subject.advance(300);
    expect(formatHaves(subject.sent('have', b))).toEqual(['a:1-5']);
    expect(subject.sent('have')).toEqual([]);
  });

  test('does not wake up for a write that it has pushed to every neighbour', () => {
    const subject = new TestReplica({ lazyPushIntervalMs: 1_000 });
    for (const letter of ['A', 'B', 'C']) subject.connect(letter);
    subject.write(['key', 'value']);
    subject.advance(1_000);
    expect(subject.replica.wakeUpCounts.get('broadcast')).toBeUndefined();
  });

  test('announces on a new link only the writes that have followed its version vector', () => {
    const { subject, a, b } = createPruned();
    subject.receive(a, push(op('a', 1, 1, 'x')));
    const lazy = subject.connect('D');
    subject.receive(lazy, { type: 'prune', writerIds: [writerId('a')] });
    subject.receive(a, push(op('a', 2, 2, 'y')));
    const latest = subject.connect('E');
    subject.advance(1_000);
    expect(formatHaves(subject.sent('have', b))).toEqual(['a:1-2']);
    expect(formatHaves(subject.sent('have', lazy))).toEqual(['a:2-2']);
    expect(subject.sent('have', latest)).toEqual([]);
  });

  test('announces soon after a link has closed', () => {
    const { subject, a, b } = createPruned();
    subject.receive(a, push(op('a', 1, 1, 'x')));
    subject.handle({ kind: 'linkClosed', link: a, reason: 'lost' });
    subject.advance(100);
    expect(formatHaves(subject.sent('have', b))).toEqual(['a:1-1']);
  });

  test('announces a missed write soon', () => {
    const { subject, a, b } = createPruned();
    subject.receive(a, { ...push(op('a', 1, 1, 'x')), hops: 0 });
    subject.advance(100);
    expect(formatHaves(subject.sent('have', b))).toEqual(['a:1-1']);
  });

  test('in a large mesh, announces only to the next few peers in id order, to spread the load evenly', () => {
    const subject = new TestReplica({ activeViewSize: 4, links: 8 });
    const letters = 'A B C D N O P'.split(' ');
    const links = new Map(letters.map((letter) => [letter, subject.connect(letter)]));
    introduceWriter(subject, 'x');
    for (const link of links.values()) subject.receive(link, { type: 'prune', writerIds: [writerId('x')] });
    passUrgentRound(subject, links.get('D') as LinkId, 'x');
    subject.receive(links.get('D') as LinkId, push(op('x', 1, 1, 'k')));
    subject.advance(2000);
    const notified = [...links].filter(([, link]) => subject.sent('have', link).length > 0);
    // The replica's own id is M. The next four ids, wrapping around, are N, O, P and A.
    expect(notified.map(([letter]) => letter).join('')).toBe('ANOP');
  });

  test('announces a write only once', () => {
    const { subject, a, b } = createPruned();
    subject.receive(a, push(op('a', 1, 1, 'x')));
    subject.advance(1000);
    expect(subject.sent('have', b)).toHaveLength(1);
  });

  test('announces a large write immediately instead of pushing it', () => {
    const subject = new TestReplica();
    const a = subject.connect('A');
    const b = subject.connect('B');
    subject.clear();
    subject.writeEach(['large', 'x'.repeat(EAGER_VALUE_BYTES)], ['small', 'x']);
    for (const link of [a, b]) {
      expect(subject.sent('have', link)).toMatchObject([{ onRequest: true }]);
      expect(subject.sent('push', link)).toMatchObject([{ frame: { first: 2, last: 2 } }]);
    }
  });
});

describe('after a link that delivered writes has closed', () => {
  test('asks the other neighbours to push all writers', () => {
    const { subject, a, b } = createPruned();
    subject.receive(a, push(op('a', 1, 1, 'x')));
    subject.handle({ kind: 'linkClosed', link: a, reason: 'lost' });
    expect(subject.sent('graft', b)).toEqual([{ type: 'graft', buckets: [], eager: true }]);
  });

  test('pushes all writers to a neighbour that asks for them', () => {
    const { subject, a, b } = createPruned();
    subject.receive(b, { type: 'graft', buckets: [], eager: true });
    subject.receive(a, push(op('a', 1, 1, 'x')));
    expect(subject.sent('push', b)).toHaveLength(1);
  });
});

test('announces a large write once to each neighbour, including lazy ones', () => {
  const { subject, a, b, c } = createPruned();
  subject.receive(c, { type: 'graft', buckets: [], eager: true });
  subject.receive(a, push(op('a', 1, 1, 'x', 'x'.repeat(EAGER_VALUE_BYTES))));
  subject.write(['large', 'x'.repeat(EAGER_VALUE_BYTES)]);
  subject.advance(1000);
  const takeAnnouncements = (link: LinkId): string[] =>
    subject
      .sent('have', link)
      .flatMap(({ buckets, onRequest }) => buckets.map(([, rows]) => `${formatVector(rows)} ${onRequest}`));
  expect(takeAnnouncements(a)).toEqual(['m:1-1 true']);
  for (const link of [b, c]) expect(takeAnnouncements(link)).toEqual(['a:1-1 true', 'm:1-1 true']);
});

test('does not announce a write to a neighbour that sent a duplicate of it', () => {
  const { subject, a, b, c } = createPruned();
  const message = push(op('x', 1, 1, 'x'));
  introduceWriter(subject, 'x');
  for (const link of [b, c]) {
    subject.receive(link, { type: 'prune', writerIds: [writerId('x')] });
  }
  subject.receive(a, message);
  subject.receive(b, message);
  subject.advance(1_000);
  expect(subject.sent('have', b)).toEqual([]);
});

describe('duplicates', () => {
  test('cause one prune message per link, which lists all writer ids and is sent after a short delay', () => {
    const subject = new TestReplica();
    const a = subject.connect('A');
    const b = subject.connect('B');
    const c = subject.connect('C');
    subject.advance(60);
    subject.clear();
    for (const letter of ['x', 'y']) {
      for (const seq of [1, 2]) {
        const message = push(op(letter, seq, seq, 'k'));
        for (const link of [a, b]) subject.receive(link, message);
      }
    }
    expect(subject.sent('prune')).toEqual([]);
    subject.advance(100);
    expect(subject.sent('prune', b)).toEqual([{ type: 'prune', writerIds: [writerId('x'), writerId('y')] }]);
    expect(subject.sent('prune')).toEqual([]);
    subject.clear();
    subject.receive(a, push(op('x', 3, 3, 'k')));
    expect(subject.sent('push', b)).toEqual([]);
    expect(subject.sent('push', c)).toHaveLength(1);
    const { prunesSent, pushesDuplicate } = subject.replica.core.counters;
    expect(prunesSent).toBe(1);
    expect(pushesDuplicate).toBe(4);
  });
});
