import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.js';
import { VersionVector } from '../../../../src/model/vector/version-vector.js';
import { BUCKET, TestReplica } from '../builders.js';

describe('the result of a requested comparison', () => {
  function requestComparison(): { subject: TestReplica; a: LinkId; b: LinkId } {
    const subject = new TestReplica();
    const a = subject.connect('A');
    const b = subject.connect('B');
    subject.advance(0);
    subject.clear();
    subject.handle({ kind: 'compare', request: 5 });
    return { subject, a, b };
  }
  const answer = (subject: TestReplica, link: LinkId) => {
    const [digest] = subject.sent('digest', link);
    return subject.receive(link, { type: 'same', round: digest?.round ?? -1 });
  };

  test('counts the neighbours that timed out', () => {
    const { subject, a } = requestComparison();
    expect(answer(subject, a).replies).toEqual([]);
    subject.now += 5000;
    expect(subject.handle({ kind: 'wake' }).replies).toEqual([
      { request: 5, outcome: { kind: 'done', timedOut: 1 } },
    ]);
  });

  test('reports no timeouts when all neighbours respond', () => {
    const { subject, a, b } = requestComparison();
    answer(subject, a);
    expect(answer(subject, b).replies).toEqual([{ request: 5, outcome: { kind: 'done' } }]);
  });

  test('has the vector of a neighbour that lacks a write', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.write(['k', '1']);
    subject.handle({ kind: 'compare', request: 5 });
    const reply = { type: 'vectors', reply: true, buckets: [[BUCKET, new VersionVector()]] } as const;
    const responses = subject.sent('digest', link).map(() => reply);
    const { replies } = subject.receive(link, ...responses);
    expect(replies).toEqual([{ request: 5, outcome: { kind: 'done', differing: reply.buckets } }]);
  });

  test('is unconfirmed if a link came up during the round', () => {
    const { subject, a, b } = requestComparison();
    subject.connect('C');
    answer(subject, a);
    expect(answer(subject, b).replies).toEqual([
      { request: 5, outcome: { kind: 'done', isUnconfirmed: true } },
    ]);
  });

  test('reports no timeouts when the link to the silent neighbour closes', () => {
    const { subject, a, b } = requestComparison();
    answer(subject, a);
    const { replies } = subject.handle({ kind: 'linkClosed', link: b, reason: 'gone' });
    expect(replies).toEqual([{ request: 5, outcome: { kind: 'done' } }]);
  });
});
