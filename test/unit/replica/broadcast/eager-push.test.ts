import { describe, expect, test } from '@jest/globals';
import { listChanges } from '../../../../src/replica/core/frame-update.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import { encodeMessage } from '../../../../src/protocol/codec.ts';
import { Frame } from '../../../../src/protocol/frame/frame.ts';
import { PUSH_WINDOW_BYTES } from '../../../../src/protocol/limits.ts';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import { forge } from '../../protocol/frame/forge.ts';
import { BUCKET, formatMessageDots, op, push, formatVector, TestReplica, vector } from '../builders.ts';

/** A replica with three neighbours. */
function createHub(): { subject: TestReplica; a: LinkId; b: LinkId; c: LinkId } {
  const subject = new TestReplica();
  const a = subject.connect('A');
  const b = subject.connect('B');
  const c = subject.connect('C');
  subject.clear();
  return { subject, a, b, c };
}

describe('eager push', () => {
  test('pushes local writes to every neighbour once', () => {
    const { subject, a, b, c } = createHub();
    subject.write(['k', 'v'], ['l', 'w']);
    for (const link of [a, b, c]) expect(formatMessageDots(subject.sent('push', link))).toEqual(['m1 m2']);
  });

  test('relays new writes to all neighbours except the sender, changing only the hop count', () => {
    const { subject, a, b, c } = createHub();
    const message = push(op('a', 1, 1, 'x'), op('a', 2, 2, 'y'));
    const bytes = encodeMessage(message);
    const step = subject.handle({ kind: 'received', messages: [{ link: a, bytes }] });
    expect(step.sends.map(({ link }) => link).sort()).toEqual([b, c]);
    const relayed = encodeMessage({ ...message, hops: 2 });
    for (const sent of step.sends) expect(sent.bytes).toEqual(relayed);
    expect(step.sends[0]?.bytes).toBe(step.sends[1]?.bytes);
    expect(subject.data).toEqual({ x: 'x', y: 'y' });
    expect(subject.covered).toBe('a:1-2');
  });

  test('does not relay writes that are already covered', () => {
    const { subject, a, b } = createHub();
    const message = push(op('a', 1, 1, 'x'));
    subject.receive(a, message);
    subject.clear();
    const step = subject.receive(b, message);
    expect(step.sends).toEqual([]);
    expect(step.persist).toBeUndefined();
    expect(step.changes).toEqual([]);
  });

  test('applies and relays only the new writes of a push', () => {
    const { subject, a, b, c } = createHub();
    subject.receive(a, push(op('a', 2, 2, 'y')));
    subject.clear();
    subject.receive(b, push(op('a', 1, 1, 'x'), op('a', 2, 2, 'y'), op('a', 3, 3, 'z')));
    expect(formatMessageDots(subject.sent('push', c))).toEqual(['a1 a3']);
    expect(formatMessageDots(subject.sent('push', a))).toEqual(['a1 a3']);
    expect(subject.covered).toBe('a:1-3');
  });

  test('skips a neighbour that is known to have the write', () => {
    const { subject, a, b, c } = createHub();
    subject.receive(b, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-9')]] });
    subject.receive(a, push(op('a', 1, 1, 'x')));
    expect(subject.sent('push', b)).toEqual([]);
    expect(subject.sent('push', c)).toHaveLength(1);
  });

  test('records and relays a write even if it loses to the current value', () => {
    const { subject, a, b } = createHub();
    subject.receive(a, push(op('b', 1, 50, 'k', 'newer')));
    subject.clear();
    const step = subject.receive(a, push(op('a', 1, 5, 'k', 'older')));
    expect(step.changes).toEqual([]);
    expect(subject.data).toEqual({ k: 'newer' });
    expect(subject.covered).toBe('a:1-1 b:1-1');
    expect(subject.sent('push', b)).toHaveLength(1);
  });

  test('defers a write with a future timestamp, and applies the rest of the push', () => {
    const { subject, a, b } = createHub();
    subject.receive(a, push(op('a', 1, 1, 'x'), op('a', 2, 3_600_000, 'y')));
    expect(subject.covered).toBe('a:1-1');
    expect(subject.get('y')).toBeUndefined();
    expect(formatVector(subject.getRemoteVector(a))).toBe('a:1-1');
    expect(formatMessageDots(subject.sent('push', b))).toEqual(['a1']);
  });

  test('rejects a frame with inconsistent or invalid fields', () => {
    for (const parts of [{ length: 99 }, { checks: [1, 0] }, { keys: '["k"]' }, { first: 0 }]) {
      const { subject, a } = createHub();
      subject.handle({ kind: 'received', messages: [{ link: a, bytes: forge(parts) }] });
      expect(subject.closes).toEqual([a]);
      expect(subject.covered).toBe('');
    }
  });

  test('rejects a frame whose timestamps decrease', () => {
    const { subject, a } = createHub();
    subject.receive(a, push(op('a', 1, 2, 'x'), op('a', 2, 1, 'y')));
    expect(subject.covered).toBe('');
    expect(subject.closes).toEqual([a]);
  });

  test('rejects invalid seqs without updating the remote vector, even if no write is new', () => {
    const { subject, a } = createHub();
    subject.handle({ kind: 'received', messages: [{ link: a, bytes: forge({ first: NaN }) }] });
    expect(subject.closes).toEqual([a]);
    expect(getLink(subject, a).vectors.get(BUCKET)?.size).toBe(0);
  });

  test('rejects a push with over 1,000 siblings of one key, and applies nothing', () => {
    const buildSiblings = (count: number): ReturnType<typeof push> =>
      push(...Array.from({ length: count }, (_, i) => op('a', i + 1, i + 1, 'k')));
    for (const { count, closes, covered } of [
      { count: 1000, closes: 0, covered: 'a:1-1000' },
      { count: 1001, closes: 1, covered: '' },
    ]) {
      const subject = new TestReplica({ buckets: { [BUCKET]: { policy: 'siblings' } } });
      subject.receive(subject.connect('A'), buildSiblings(count));
      expect(subject.closes.length).toEqual(closes);
      expect(subject.covered).toEqual(covered);
    }
  });

  test('notifies watchers of only the first and last value when one key receives many values', () => {
    const subject = new TestReplica({ buckets: { [BUCKET]: { policy: 'siblings' } } });
    const ops = Array.from({ length: 300 }, (_, i) => op('a', i + 1, i + 1, 'k'));
    const step = subject.receive(subject.connect('A'), push(...ops));
    expect(listChanges(step.changes)).toHaveLength(64);
    expect(listChanges(step.changes).at(-1)?.cell).toHaveLength(300);
    expect(step.persist?.puts).toHaveLength(1);
  });

  test('ignores a push for an unknown bucket', () => {
    const { subject, a } = createHub();
    subject.receive(a, {
      type: 'push',
      hops: 1,
      frame: Frame.of('other' as typeof BUCKET, [sealEntry(op('a', 1, 1, 'x'))]),
    });
    expect(subject.covered).toBe('');
    expect(subject.closes).toEqual([]);
  });

  test('splits many writes into several frames', () => {
    const { subject, a } = createHub();
    const value = 'v'.repeat(40_000);
    subject.writeEach(['a', value], ['b', value], ['c', 'small'], ['d', value]);
    expect(formatMessageDots(subject.sent('push', a))).toEqual(['m1', 'm2 m3', 'm4']);
  });
});

describe('flow control', () => {
  test('stops pushing when the window is full, and sends a digest once the neighbour catches up', () => {
    const { subject, a, b } = createHub();
    const value = 'v'.repeat(32 * 2 ** 10);
    const writes = 1 + PUSH_WINDOW_BYTES / value.length;
    for (let i = 0; i < 2 * writes; i++) {
      subject.write([`k${i}`, value]);
      const { sent } = getLink(subject, b).flow;
      subject.receive(b, { type: 'ack', bytes: sent });
    }
    expect(subject.sent('push', b)).toHaveLength(2 * writes);
    expect(subject.sent('push', a).length).toBeLessThanOrEqual(writes);
    expect(subject.replica.core.counters.pushesDropped).toBeGreaterThan(0);
    subject.advance(100);
    subject.clear();
    subject.receive(a, { type: 'ack', bytes: getLink(subject, a).flow.sent });
    subject.advance(0);
    expect(subject.sent('digest', a)).toHaveLength(1);
    expect(getLink(subject, a).flow.lagging).toBe(false);
  });

  test('caps the acknowledged byte count at the number of bytes sent', () => {
    const { subject, a } = createHub();
    subject.receive(a, { type: 'ack', bytes: Number.MAX_SAFE_INTEGER });
    const { flow } = getLink(subject, a);
    expect(flow.acknowledged).toBe(flow.sent);
  });

  test('acknowledges received bytes periodically', () => {
    const { subject, a } = createHub();
    const value = 'v'.repeat(200 * 2 ** 10);
    subject.receiveWrites(a, op('a', 1, 1, 'x', value));
    expect(subject.sent('ack', a)).toHaveLength(0);
    subject.receiveWrites(a, op('a', 2, 2, 'y', value));
    const [first] = subject.sent('ack', a);
    const { counters } = subject.replica.core;
    const receivedBefore = counters.bytesReceived;
    subject.receiveWrites(a, op('a', 3, 3, 'x', value));
    subject.receiveWrites(a, op('a', 4, 4, 'y', value));
    const second = subject.sent('ack', a).at(-1);
    expect(first?.bytes).toBeGreaterThan(2 * value.length);
    expect(second?.bytes).toBe((first?.bytes ?? NaN) + counters.bytesReceived - receivedBefore);
  });
});

test('adds pushed writes to the remote vector', () => {
  const { subject, a } = createHub();
  subject.write(['k', 'v']);
  expect(formatVector(subject.getRemoteVector(a))).toBe('m:1-1');
});

function getLink(subject: TestReplica, id: LinkId) {
  const link = subject.replica.core.links.get(id);
  if (!link) throw new Error('no link');
  return link;
}
