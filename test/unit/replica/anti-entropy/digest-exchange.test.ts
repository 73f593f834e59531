import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import { encodeMessage } from '../../../../src/protocol/codec.ts';
import type { PeerMessage } from '../../../../src/protocol/messages.ts';
import {
  BUCKET,
  chunk,
  buildDigest,
  EPOCH,
  op,
  push,
  formatVector,
  TestReplica,
  vector,
} from '../builders.ts';

const vectors = (text: string, { reply } = { reply: false }) =>
  ({ type: 'vectors', reply, buckets: [[BUCKET, vector(text)]] }) as const;
const digest = (round: number, covered: string, entries: ReturnType<typeof op>[] = []) =>
  ({
    type: 'digest',
    round,
    buckets: [buildDigest(covered, entries)],
    membersHash: new Uint8Array(16),
  }) as const;

/** Sends a pong to keep the link alive. */
function keepAlive(subject: TestReplica, link: LinkId): void {
  subject.receive(link, { type: 'pong', id: 0, clock: EPOCH });
}

describe('a new link', () => {
  test('sends no vectors when the hashes are equal', () => {
    const subject = new TestReplica();
    subject.connect('A', { hello: { buckets: [buildDigest('')] } });
    expect(subject.sent('vectors')).toEqual([]);
  });

  test('sends the local vector without requesting a reply when the hashes differ', () => {
    const subject = new TestReplica();
    subject.write(['k', 'v']);
    subject.connect('A', { hello: { buckets: [buildDigest('a:1-1')] } });
    const [sent] = subject.sent('vectors');
    expect(sent?.reply).toBe(false);
    const sentVectors = sent?.buckets.map(([, covered]) => formatVector(covered));
    expect(sentVectors?.[0]).toBe('m:1-1');
  });

  test('sends the local vector once if only the neighbour has seen a difference', () => {
    const subject = new TestReplica();
    const link = subject.connect('A', { hello: { buckets: [buildDigest('')] } });
    // The neighbour has made a write between its own hello and the arrival of ours.
    subject.receive(link, vectors('a:1-1'));
    subject.receive(link, vectors('a:1-2'));
    expect(subject.sent('vectors')).toHaveLength(1);
  });

  test('requests missing writes immediately', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.receive(link, vectors('a:1-1'));
    subject.advance(0);
    expect(subject.sent('deltaRequest')).toHaveLength(1);
  });
});

describe('writes that one neighbour withholds', () => {
  test('requests them from another neighbour when the first defers them', () => {
    const subject = new TestReplica();
    const fast = subject.connect('A');
    const good = subject.connect('G');
    subject.receive(fast, vectors('a:1-1 b:1-1'));
    subject.receive(good, vectors('b:1-1'));
    subject.advance(200);
    const [first] = subject.sent('deltaRequest', fast);
    // On neighbour A, the missing write has been superseded by a write with a future timestamp. Neighbour A
    // therefore sends neither write.
    const deferredUntil = EPOCH + 3_600_000;
    subject.receive(fast, chunk({ request: first?.request ?? 0, exact: true, last: true, deferredUntil }));
    subject.advance(200);
    expect(subject.sent('deltaRequest', good)).toHaveLength(1);
  });

  test('requests them from another neighbour when the first sends only empty chunks', () => {
    const subject = new TestReplica();
    const idle = subject.connect('A');
    const good = subject.connect('G');
    subject.receive(idle, vectors('z:1-9 b:1-1'));
    subject.receive(good, vectors('b:1-1'));
    subject.advance(200);
    const [first] = subject.sent('deltaRequest', idle);
    for (let n = 0; n < 5; n++) {
      subject.advance(5_000);
      subject.receive(idle, chunk({ request: first?.request ?? 0, n }));
      keepAlive(subject, good);
    }
    expect(subject.sent('deltaRequest', good)).toHaveLength(1);
  });
});

describe('an anti-entropy round', () => {
  test('ends with a `same` message if the peers have the same data', () => {
    const subject = new TestReplica();
    const write = op('a', 1, 1, 'k');
    const link = subject.connect('A');
    subject.receive(link, push(write));
    subject.clear();
    subject.receive(link, digest(7, 'a:1-1', [write]));
    expect(subject.sent('same')).toEqual([{ type: 'same', round: 7 }]);
    expect(subject.sent('vectors')).toEqual([]);
    expect(subject.replica.core.counters.divergences).toBe(0);
  });

  test('costs one round trip of under 100 bytes between equal peers, even on an old link', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.clear();
    subject.advance(2000);
    const [asked] = subject.sent('digest', link);
    if (!asked) throw new Error('no digest was sent');
    const round = 2 ** 31;
    subject.receive(link, { ...asked, round });
    const answers = [...subject.sent('same', link), ...subject.sent('vectors', link)];
    const bytes = [{ ...asked, round }, ...answers].map((message) => encodeMessage(message).length);
    expect(answers).toEqual([{ type: 'same', round }]);
    expect(bytes.reduce((sum, size) => sum + size)).toBeLessThan(100);
    subject.advance(100);
    expect(subject.sent('roster', link)).toEqual([]);
  });

  test('responds to a different digest with the local vector, and requests the remote vector', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.clear();
    subject.receive(link, digest(7, 'a:1-1'));
    expect(subject.sent('vectors').map(({ reply }) => reply)).toEqual([true]);
    subject.receive(link, vectors('a:1-1', { reply: true }));
    expect(subject.sent('vectors').map(({ reply }) => reply)).toEqual([false]);
  });

  test('waits for in-flight pushes before requesting a delta', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.advance(500);
    subject.clear();
    subject.receive(link, vectors('a:1-1'));
    subject.advance(40);
    expect(subject.sent('deltaRequest')).toEqual([]);
    subject.receive(link, push(op('a', 1, 1, 'k')));
    subject.advance(200);
    expect(subject.sent('deltaRequest')).toEqual([]);
    subject.receive(link, vectors('a:1-2'));
    subject.advance(60);
    expect(subject.sent('deltaRequest')).toHaveLength(1);
  });

  test('does not run more often when pushes resolve the differences, as during a stream of writes', () => {
    const subject = new TestReplica({ pingTimeoutMs: 1e9 });
    const link = subject.connect('A');
    let rounds = 0;
    for (let seq = 1; seq <= 60; seq++) {
      subject.receive(link, vectors(`a:1-${seq}`, { reply: true }), push(op('a', seq, seq, 'k')));
      for (let i = 0; i < 10; i++) {
        subject.advance(100);
        rounds += subject.sent('digest').length;
      }
    }
    expect(rounds).toBeGreaterThanOrEqual(3);
    expect(rounds).toBeLessThanOrEqual(12);
    expect(subject.sent('deltaRequest')).toEqual([]);
  });

  test('backs off while the peers are equal', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    const counts: number[] = [];
    for (let minute = 0; minute < 3; minute++) {
      let rounds = 0;
      for (let i = 0; i < 600; i++) {
        subject.advance(100);
        keepAlive(subject, link);
        for (const { round } of subject.sent('digest')) {
          rounds++;
          subject.receive(link, { type: 'same', round });
        }
      }
      counts.push(rounds);
    }
    expect(counts[0]).toBeGreaterThan(counts[2] as number);
    expect(counts[2]).toBeLessThanOrEqual(8);
    expect(counts[2]).toBeGreaterThanOrEqual(3);
  });

  test('also backs off while the peers differ only in deferred writes', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    const covered = { type: 'vectors', reply: true, buckets: [[BUCKET, vector('a:1-1')]] } as const;
    subject.receive(link, vectors('a:1-1'));
    subject.advance(100);
    const [request] = subject.sent('deltaRequest');
    const deferredUntil = EPOCH + 3_600_000;
    subject.receive(link, chunk({ request: request?.request ?? 0, exact: true, last: true, deferredUntil }));
    let rounds = 0;
    for (let i = 0; i < 1200; i++) {
      subject.advance(100);
      keepAlive(subject, link);
      if (subject.sent('digest').length === 0) continue;
      rounds++;
      subject.receive(link, covered);
    }
    expect(rounds).toBeLessThan(30);
    expect(subject.sent('deltaRequest')).toEqual([]);
  });

  test('infers the remote vector from a `same` reply, unless this peer has written since it sent the digest', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.write(['k', 'v']);
    subject.replica.core.links.get(link)?.vectors.clear();
    subject.advance(1100);
    const asked = subject.sent('digest').at(-1);
    subject.receive(link, { type: 'same', round: asked?.round ?? 0 });
    const formatRemoteVector = (): string => formatVector(subject.getRemoteVector(link));
    expect(formatRemoteVector()).toBe('m:1-1');
    subject.replica.core.links.get(link)?.vectors.clear();
    subject.receive(link, { type: 'same', round: 99 });
    expect(formatRemoteVector()).toBe('');
    subject.write(['l', 'w']);
    subject.replica.core.links.get(link)?.vectors.clear();
    subject.receive(link, { type: 'same', round: asked?.round ?? 0 });
    expect(formatRemoteVector()).toBe('');
  });

  test('sends a digest to the other neighbours soon after a delta brings new writes', () => {
    const subject = new TestReplica();
    const a = subject.connect('A');
    const b = subject.connect('B');
    subject.receive(a, vectors('a:1-1'));
    subject.advance(0);
    const [request] = subject.sent('deltaRequest');
    subject.clear();
    const entries = [op('a', 1, 1, 'k')];
    subject.receive(
      a,
      chunk({ request: request?.request ?? 0, entries, claims: vector('a:1-1'), last: true }),
    );
    subject.advance(30);
    expect(subject.sent('digest', b)).toHaveLength(1);
    expect(subject.sent('push')).toEqual([]);
  });

  test('also sends a digest when a delta only claims superseded writes, because claims cannot be pushed', () => {
    const subject = new TestReplica({ antiEntropyMs: [1e8, 1e8] });
    const a = subject.connect('A');
    const b = subject.connect('B');
    const countDigests = (covered: string): number => {
      subject.receive(a, vectors('a:1-1'));
      subject.advance(60);
      const [request] = subject.sent('deltaRequest');
      subject.clear();
      subject.receive(a, chunk({ request: request?.request ?? 0, claims: vector(covered), last: true }));
      subject.advance(30);
      return subject.sent('digest', b).length;
    };
    expect(countDigests('')).toBe(0);
    expect(countDigests('a:1-1')).toBe(1);
  });
});

describe('divergence', () => {
  test('counts every case of equal vectors with different data, and logs it once a minute per link', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.receive(link, push(op('a', 1, 1, 'k', 'one')));
    for (let i = 0; i < 3; i++) subject.receive(link, digest(i, 'a:1-1', [op('a', 1, 1, 'k', 'two')]));
    expect(subject.replica.core.counters.divergences).toBe(3);
    expect(subject.logEvents.filter((note) => note === 'divergence')).toHaveLength(1);
    for (let i = 0; i < 30; i++) {
      subject.advance(2_100);
      keepAlive(subject, link);
    }
    subject.receive(link, digest(9, 'a:1-1', [op('a', 1, 1, 'k', 'two')]));
    expect(subject.logEvents.filter((note) => note === 'divergence')).toHaveLength(2);
  });

  test('is logged for each bucket', () => {
    const other = 'other' as typeof BUCKET;
    const subject = new TestReplica({ buckets: { [BUCKET]: { policy: 'lww' }, [other]: { policy: 'lww' } } });
    const link = subject.connect('A');
    const states = digest(1, '', [op('a', 1, 1, 'k')]);
    const buckets = [BUCKET, other].map((bucket) => ({ ...buildDigest('', [op('a', 1, 1, 'k')]), bucket }));
    subject.receive(link, { ...states, buckets });
    expect(subject.logEvents.filter((note) => note === 'divergence')).toHaveLength(2);
  });

  test('is not followed up after the link closes', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.receive(link, digest(1, '', [op('a', 1, 1, 'k')]));
    subject.advance(1);
    expect(subject.sent('compare')).toHaveLength(1);
    const { rounds } = subject.replica.core.counters;
    subject.clear();
    subject.handle({ kind: 'linkClosed', link, reason: 'gone' });
    subject.advance(0);
    expect(subject.logEvents).toContain('reconciled');
    expect(subject.sent('digest')).toEqual([]);
    expect(subject.replica.core.counters.rounds).toBe(rounds);
  });

  test('does not count deferred writes as divergence', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    const far = op('a', 1, 3_600_000, 'k');
    subject.receive(link, push(far));
    subject.receive(link, digest(1, 'a:1-1', [far]));
    expect(subject.replica.core.counters.divergences).toBe(0);
  });
});

describe('a requested comparison', () => {
  function requestComparison(): {
    subject: TestReplica;
    link: LinkId;
    round: number;
    isAnswered: (...messages: PeerMessage[]) => boolean;
  } {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.advance(0);
    const earlier = subject.sent('digest', link);
    const responses = earlier.map((sent) => ({ type: 'same', round: sent.round }) as const);
    subject.receive(link, ...responses);
    subject.clear();
    subject.handle({ kind: 'fetchVectors', scope: 'neighbours', request: 5, withinMs: 5_000 });
    const round = subject.sent('digest', link)[0]?.round ?? -1;
    const isAnswered = (...messages: PeerMessage[]): boolean =>
      subject.receive(link, ...messages).replies.some(({ request }) => request === 5);
    return { subject, link, round, isAnswered };
  }

  test('completes when the neighbour responds to the digest that it sent', () => {
    const { isAnswered, round } = requestComparison();
    expect(isAnswered({ type: 'same', round: round - 1 })).toBe(false);
    expect(isAnswered({ type: 'vectors', reply: false, buckets: [] })).toBe(false);
    expect(isAnswered({ type: 'same', round })).toBe(true);
  });

  test('combines requests made in quick succession into one round, without delaying the earlier requests', () => {
    const { subject, link, round, isAnswered } = requestComparison();

    for (let request = 100; request < 200; request++) {
      subject.handle({ kind: 'fetchVectors', scope: 'neighbours', request });
    }
    expect(subject.sent('digest', link)).toEqual([]);
    subject.advance(20);
    const [next, ...more] = subject.sent('digest', link);
    expect(more).toEqual([]);
    expect(isAnswered({ type: 'same', round })).toBe(true);
    const { replies } = subject.receive(link, { type: 'same', round: next?.round ?? 0 });
    const answered = replies.map(({ request }) => request);
    expect(answered).toEqual(Array.from({ length: 100 }, (_, i) => 100 + i));
  });

  test('ignores a response to a round that was never started', () => {
    const { isAnswered, round } = requestComparison();
    expect(isAnswered({ type: 'same', round: round + 1 })).toBe(false);
  });

  test('ignores vectors that were sent in response to an earlier round', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.advance(1000);
    const earlier = subject.sent('digest', link);
    expect(earlier).not.toEqual([]);
    subject.handle({ kind: 'fetchVectors', scope: 'neighbours', request: 5 });
    expect(subject.sent('digest', link)).toHaveLength(1);
    const response = { type: 'vectors', reply: true, buckets: [] } as const;
    const earlierResponses = earlier.map(() => response);
    expect(subject.receive(link, ...earlierResponses).replies).toEqual([]);
    expect(subject.receive(link, response).replies).toMatchObject([{ request: 5 }]);
  });

  test('completes when the neighbour responds with vectors', () => {
    expect(requestComparison().isAnswered({ type: 'vectors', reply: true, buckets: [] })).toBe(true);
  });

  test('completes when the link closes or after a timeout', () => {
    const { subject, link } = requestComparison();
    const closed = subject.handle({ kind: 'linkClosed', link, reason: 'gone' });
    expect(closed.replies).toMatchObject([{ request: 5 }]);
    const late = requestComparison();
    late.subject.advance(4_900);
    late.subject.now += 100;
    expect(late.subject.handle({ kind: 'wake' }).replies).toMatchObject([{ request: 5 }]);
  });
});

test('sends about half of the rounds to the neighbour that differed most recently', () => {
  const subject = new TestReplica({
    links: 20,
    antiEntropyMs: [1000, 1000],
    pingTimeoutMs: 1e9,
    pingMs: 1e9,
  });
  const links = 'ABCDEFGHIJ'
    .split('')
    .map((letter) => subject.connect(letter, { hello: { buckets: [buildDigest('')] } }));
  subject.write(['k', 'v']);
  const differing = links[3] as LinkId;
  subject.receive(differing, vectors(''));
  subject.clear();
  subject.advance(200_000);
  // `sent()` removes what it returns, so the second call counts only the other links.
  const rateToDiffering = subject.sent('digest', differing).length / 200;
  const rateToOthers = subject.sent('digest').length / 200;
  expect(rateToDiffering / (rateToDiffering + rateToOthers)).toBeGreaterThan(0.4);
  expect(rateToOthers).toBeGreaterThan(0.2);
});

test('compares again with every neighbour that differed, once the writes have stopped', () => {
  const subject = new TestReplica({
    links: 20,
    antiEntropyMs: [1000, 1000],
    pingTimeoutMs: 1e9,
    pingMs: 1e9,
  });
  const links = 'ABCDEFGHIJ'
    .split('')
    .map((name) => subject.connect(name, { hello: { buckets: [buildDigest('')] } }));
  subject.write(['k', 'v']);
  // Each of these vectors has crossed the push of the write.
  const differing = links.slice(0, 6);
  for (const link of differing) subject.receive(link, vectors(''));
  subject.clear();
  subject.advance(2_000);
  expect(differing.filter((link) => subject.sent('digest', link).length === 0)).toEqual([]);
});
