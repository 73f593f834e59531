import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.js';
import { EAGER_VALUE_BYTES } from '../../../../src/protocol/limits.js';
import type { Have, Push } from '../../../../src/protocol/messages.js';
import {
  BUCKET,
  formatMessageDots,
  EPOCH,
  op,
  writerId,
  push,
  formatVector,
  TestReplica,
  vector,
} from '../builders.js';

/**
 * Creates a replica with neighbours A, B and C. Neighbours B and C have sent a `prune` message, which asks
 * the replica to stop pushing the writes of writer `a`.
 */
function createPruned(): { subject: TestReplica; a: LinkId; b: LinkId; c: LinkId } {
  const subject = new TestReplica();
  const a = subject.connect('A');
  const b = subject.connect('B');
  const c = subject.connect('C');
  introduceWriter(subject, 'a');
  for (const link of [b, c]) subject.receive(link, { type: 'prune', writerIds: [writerId('a')] });
  subject.advance(60);
  subject.clear();
  return { subject, a, b, c };
}

/** Records an unrelated write of a writer, because the replica ignores a prune for an unknown writer. */
function introduceWriter(subject: TestReplica, letter: string): void {
  subject.bucket.vector.add(writerId(letter), 99, 99);
}

const have = (rows: string, lossTimeoutMs = 10): Have => ({
  type: 'have',
  buckets: [[BUCKET, vector(rows)]],
  onRequest: false,
  lossTimeoutMs,
});

const formatHaves = (haves: readonly Have[]): string[] =>
  haves.flatMap(({ buckets }) => buckets.map(([, rows]) => formatVector(rows)));

describe('announcing writes on lazy links', () => {
  test('announces a batch of writes to one neighbour per round, and skips neighbours that have the writes', () => {
    const { subject, a, b, c } = createPruned();
    for (let seq = 1; seq <= 5; seq++) subject.receive(a, push(op('a', seq, seq, `k${seq}`)));
    subject.receive(c, have('a:1-3'));
    expect(subject.sent('push')).toEqual([]);
    expect(subject.sent('have')).toEqual([]);
    const rounds = [1, 2, 3].map(() => {
      subject.advance(100);
      return [a, b, c].map((link) => formatHaves(subject.sent('have', link)).join());
    });
    expect(rounds.flat().filter((text) => text !== '')).toEqual(['a:1-5', 'a:1-5']);
    expect(rounds.map(([toA]) => toA)).toEqual(['', '', '']);
    for (const texts of rounds) {
      const announced = texts.filter((text) => text !== '');
      expect(announced.length).toBeLessThanOrEqual(1);
    }
  });

  test('in a large mesh, announces only to the next few peers in id order, to spread the load evenly', () => {
    const subject = new TestReplica({ activeViewSize: 4, links: 8 });
    const letters = 'A B C D N O P'.split(' ');
    const links = new Map(letters.map((letter) => [letter, subject.connect(letter)]));
    introduceWriter(subject, 'x');
    for (const link of links.values()) subject.receive(link, { type: 'prune', writerIds: [writerId('x')] });
    subject.advance(60);
    subject.clear();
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

describe('receiving an announcement', () => {
  /**
   * Creates a replica to which neighbour A has pushed writes a1, a2 and a3, at intervals of 100 ms. Neighbour
   * B has not received these writes. The round-trip time to B is 40 ms.
   */
  function createWithLaggingNeighbour(): { subject: TestReplica; a: LinkId; b: LinkId } {
    const subject = new TestReplica();
    const a = subject.connect('A');
    const b = subject.connect('B');
    subject.receive(b, { type: 'prune', writerIds: [writerId('a')] });
    subject.advance(40);
    for (const { id } of subject.sent('ping', b)) subject.receive(b, { type: 'pong', id, clock: EPOCH + 40 });
    introduceWriter(subject, 'a');
    subject.receive(b, { type: 'prune', writerIds: [writerId('a')] });
    subject.clear();
    for (const seq of [1, 2, 3]) {
      subject.receive(a, push(op('a', seq, seq, `k${seq}`)));
      subject.advance(100);
    }
    return { subject, a, b };
  }

  test('pushes the overdue writes that the sender lacks, but not those that may be in flight', () => {
    const { subject, b } = createWithLaggingNeighbour();
    subject.receive(b, have('b:1-1'));
    subject.advance(1);
    // The time is now 340 ms. Write a3 arrived 100 ms ago, so it is overdue and gets pushed. Write a1 is too
    // old to be pushed.
    expect(formatMessageDots(subject.sent('push', b))).toEqual(['a3']);
    // The replica ignores this announcement, because it arrives too soon after the previous one.
    subject.receive(b, have('b:1-1', 120));
    subject.advance(1);
    expect(subject.sent('push', b)).toEqual([]);
    subject.advance(25);
    subject.receive(b, have('b:1-1', 145));
    subject.advance(1);
    expect(formatMessageDots(subject.sent('push', b))).toEqual(['a2']);
  });

  test('does not push the writes that the announcement lists', () => {
    const { subject, b } = createWithLaggingNeighbour();
    subject.receive(b, have('a:1-3'));
    subject.advance(1);
    expect(subject.sent('push')).toEqual([]);
  });
});

describe('after receiving a missed write', () => {
  const buildGraftResponse = (seq: number): Push => ({ ...push(op('a', seq, seq, `k${seq}`)), hops: 0 });

  test('announces twice as often for a while', () => {
    const subject = new TestReplica();
    const links = [subject.connect('A'), subject.connect('B')] as const;
    const countRounds = (ms: number): number => {
      subject.clear();
      for (let at = 0; at < ms; at += 10) {
        subject.write([`k${subject.now}`, 'x']);
        // Clear the neighbours' vectors, so that the replica assumes that they lack the write.
        for (const link of links) subject.replica.core.links.get(link)?.vectors.clear();
        subject.advance(10);
      }
      return subject.sent('have').length;
    };
    expect(countRounds(1000)).toBe(10);
    subject.receive(links[0], buildGraftResponse(1));
    expect(countRounds(1000)).toBeGreaterThan(15);
    countRounds(2000);
    expect(countRounds(1000)).toBeLessThan(11);
  });

  test('increases the loss timeout when a neighbour resends a write that had already arrived', () => {
    const { subject, a, b } = createPruned();
    const getLossTimeout = (seq: number): number | undefined => {
      subject.receive(a, push(op('a', seq, seq, `k${seq}`)));
      subject.advance(400);
      return subject.sent('have', b).at(-1)?.lossTimeoutMs;
    };
    expect(getLossTimeout(1)).toBe(20);
    for (let i = 0; i < 4; i++) subject.receive(b, buildGraftResponse(1));
    // Each of the four resends multiplies the 20 ms by 1.5.
    expect(getLossTimeout(2)).toBe(101);
    for (let i = 0; i < 20; i++) subject.receive(b, buildGraftResponse(1));
    expect(getLossTimeout(3)).toBe(1000);
    // Two neighbours resend each missed write. These duplicates must not increase the timeout after which the
    // replica considers a write lost.
    for (let seq = 4; seq < 24; seq++) {
      for (const link of [b, a]) subject.receive(link, buildGraftResponse(seq));
    }
    expect(getLossTimeout(24)).toBe(20);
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
  subject.advance(200);
  expect(subject.sent('have', b)).toEqual([]);
});

describe('duplicates', () => {
  test('cause one prune message per link, which lists all writer ids and is sent in the next announcement round', () => {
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
