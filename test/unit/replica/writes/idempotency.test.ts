import { describe, expect, test } from '@jest/globals';
import { RECORD_TTL_MS } from '../../../../src/model/idempotency-record-keys.ts';
import { BUCKET, op, TestReplica, vector } from '../builders.ts';

/** Returns a peer that has the total `a:3` of the counter `n`, but no earlier write of `a`. */
function receiveTotal(neighbourVector: string) {
  const subject = new TestReplica({ buckets: { [BUCKET]: { policy: 'counter' } } });
  const link = subject.connect('A');
  subject.receiveWrites(link, { ...op('a', 3, 3, 'n'), value: '[101,0]' });
  subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector(neighbourVector)]] });
  const increment = (key: string) => {
    const ops = [{ key, increment: 100, idempotencyKey: 'payment' }];
    return subject.handle({ kind: 'writes', writes: [{ bucket: BUCKET, ops }] }).writeOutcomes?.[0];
  };
  return { subject, link, increment };
}

describe('an idempotent increment at a peer that lacks earlier writes', () => {
  test('is rejected until they have arrived', () => {
    const { subject, link, increment } = receiveTotal('a:1-3');
    expect(increment('n')).toMatchObject({ code: 'CATCHING_UP' });
    subject.receiveWrites(link, op('a', 1, 1, 'x'), op('a', 2, 2, 'y'));
    expect(increment('n')).toMatchObject([{ sum: 201 }]);
  });

  test('is executed for another counter', () => {
    expect(receiveTotal('a:1-3').increment('other')).toMatchObject([{ sum: 100 }]);
  });

  test('is executed if no peer has those writes', () => {
    expect(receiveTotal('a:3-3').increment('n')).toMatchObject([{ sum: 201 }]);
  });

  test('is executed if their records have expired', () => {
    const { subject, link, increment } = receiveTotal('a:1-3 b:1-3');
    subject.receiveWrites(link, { ...op('b', 3, -2 * RECORD_TTL_MS, 'old'), value: '[1,0]' });
    expect(increment('old')).toMatchObject([{ sum: 101 }]);
  });
});
