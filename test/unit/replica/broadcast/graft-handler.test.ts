import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import { encodeMessage } from '../../../../src/protocol/codec.ts';
import { PUSH_WINDOW_BYTES } from '../../../../src/protocol/limits.ts';
import type { Graft } from '../../../../src/protocol/messages.ts';
import { BUCKET, formatMessageDots, op, writerId, TestReplica, vector } from '../builders.ts';

const graft = (rows: string, { eager } = { eager: true }): Graft => ({
  type: 'graft',
  buckets: [[BUCKET, vector(rows)]],
  eager,
});

/**
 * Creates a replica that has received five writes, of which three are still current. One neighbour lacks all
 * five.
 */
function createWithFiveWrites(): { subject: TestReplica; a: LinkId; b: LinkId } {
  const subject = new TestReplica();
  const a = subject.connect('A');
  const b = subject.connect('B');
  subject.receiveWrites(
    a,
    op('a', 1, 1, 'x', 'old'),
    op('a', 2, 2, 'y'),
    op('a', 3, 3, 'x'),
    op('a', 4, 4, 'z'),
  );
  subject.receiveWrites(a, op('b', 1, 5, 'z', 'newer'));
  subject.advance(200);
  subject.clear();
  return { subject, a, b };
}

describe('handling a graft', () => {
  test('responds with the current writes, in one push per writer id', () => {
    const { subject, b } = createWithFiveWrites();
    subject.receive(b, graft('a:1-9 b:1-1'));
    subject.advance(1);
    const pushes = subject.sent('push', b);
    expect(formatMessageDots(pushes)).toEqual(['a2 a3', 'b1']);
    expect(pushes.map(({ hops }) => hops)).toEqual([0, 0]);
    subject.advance(500);
    expect(subject.sent('push')).toEqual([]);
  });

  test('sends nothing for missing or superseded writes', () => {
    const { subject, b } = createWithFiveWrites();
    subject.receive(b, graft('a:1-1 c:1-5'));
    subject.advance(500);
    expect(subject.sent('push')).toEqual([]);
  });

  test('adds the link back to the broadcast tree only if the graft is eager', () => {
    for (const { eager, pushes } of [
      { eager: true, pushes: 1 },
      { eager: false, pushes: 0 },
    ]) {
      const { subject, a, b } = createWithFiveWrites();
      subject.receive(b, { type: 'prune', writerIds: [writerId('a')] });
      subject.receive(b, graft('a:2-2', { eager }));
      subject.advance(1);
      subject.clear();
      subject.receiveWrites(a, op('a', 5, 5, 'w'));
      expect(subject.sent('push', b)).toHaveLength(pushes);
    }
  });

  test('rejects a graft that requests too many writes', () => {
    const { subject, b } = createWithFiveWrites();
    subject.receive(b, graft('a:1-257'));
    expect(subject.closes).toEqual([b]);
  });

  test('serves a large graft frame by frame, within the push window', () => {
    const subject = new TestReplica();
    const a = subject.connect('A');
    const b = subject.connect('B');
    const value = 'v'.repeat(60_000);
    // The replica ignores a prune for an unknown writer, so make the writer known.
    subject.bucket.vector.add(writerId('a'), 9999, 9999);
    subject.receive(b, { type: 'prune', writerIds: [writerId('a')] });
    for (let seq = 1; seq <= 200; seq++) subject.receiveWrites(a, op('a', seq, seq, `k${seq}`, value));
    subject.advance(200);
    subject.clear();
    subject.receive(b, graft('a:1-200'));
    subject.advance(1);
    const bytes = subject.sent('push', b).reduce((sum, message) => sum + encodeMessage(message).length, 0);
    expect(bytes).toBeGreaterThan(PUSH_WINDOW_BYTES / 2);
    expect(bytes).toBeLessThan(PUSH_WINDOW_BYTES + 100_000);
  });

  test('starts anti-entropy for a graft that it has dropped, once the push window has room', () => {
    const subject = new TestReplica();
    const a = subject.connect('A');
    const value = 'v'.repeat(60_000);
    for (let seq = 1; seq <= 100; seq++) subject.receiveWrites(a, op('a', seq, seq, `k${seq}`, value));
    subject.advance(2_000);
    const b = subject.connect('B');
    subject.receive(b, graft('a:1-100'));
    subject.advance(200);
    subject.clear();
    subject.receive(b, { type: 'ack', bytes: PUSH_WINDOW_BYTES });
    subject.advance(1);
    expect(subject.sent('digest', b)).toHaveLength(1);
  });

  test('rate-limits the bytes sent for repeated grafts', () => {
    const subject = new TestReplica();
    const a = subject.connect('A');
    const b = subject.connect('B');
    const value = 'v'.repeat(60_000);
    // The replica ignores a prune for an unknown writer, so make the writer known.
    subject.bucket.vector.add(writerId('a'), 9999, 9999);
    subject.receive(b, { type: 'prune', writerIds: [writerId('a')] });
    for (let seq = 1; seq <= 100; seq++) subject.receiveWrites(a, op('a', seq, seq, `k${seq}`, value));
    subject.advance(200);
    const before = subject.replica.core.counters.bytesSent;
    const { flow } = subject.replica.core.links.get(b) as { flow: { sent: number } };
    for (let i = 0; i < 10; i++) {
      subject.receive(b, graft('a:1-100', { eager: false }), { type: 'ack', bytes: flow.sent });
      for (let n = 0; n < 100; n++) {
        subject.handle({ kind: 'wake' });
        subject.receive(b, { type: 'ack', bytes: flow.sent });
      }
    }
    expect(subject.replica.core.counters.bytesSent - before).toBeLessThan(5 * 2 ** 20);
  });
});
