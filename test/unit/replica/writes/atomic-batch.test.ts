import { describe, expect, test } from '@jest/globals';
import type { UnsealedEntry } from '../../../../src/model/entry.ts';
import { collectEntries } from '../../../../src/protocol/frame/frame-builder.ts';
import { EAGER_VALUE_BYTES, MAX_BATCH_BYTES } from '../../../../src/protocol/limits.ts';
import type { PeerMessage } from '../../../../src/protocol/messages.ts';
import { listFrames } from '../../../../src/protocol/push-message-codec.ts';
import {
  BUCKET,
  chunk,
  formatMessageDots,
  op,
  push,
  request,
  formatVector,
  TestReplica,
  vector,
} from '../builders.ts';

/** Builds the writes of one batch from `writer`, starting at sequence number `first`. */
function buildBatch(writer: string, first: number, at: number, keys: readonly string[]): UnsealedEntry[] {
  const batch = { first, last: first + keys.length - 1 };
  return keys.map((key, i) => ({ ...op(writer, first + i, at, key, writer), batch }));
}

const announce = (dots: string): PeerMessage => ({
  type: 'vectors',
  reply: false,
  buckets: [[BUCKET, vector(dots)]],
});

function createLinked() {
  const subject = new TestReplica();
  const a = subject.connect('A');
  const b = subject.connect('B');
  subject.clear();
  return { subject, a, b };
}

describe('the writer', () => {
  test('gives a batch one timestamp and one seq range, excluding no-ops', () => {
    const subject = new TestReplica();
    subject.write(['single', 'x']);
    const ops = [
      { key: 'a', value: '"x"' },
      { key: 'missing', value: null, ifVersion: null },
      { key: 'b', value: '"x"' },
      { key: 'a', value: '"y"' },
    ];
    subject.handle({ kind: 'writes', writes: [{ bucket: subject.bucket.name, ops }] });
    expect(subject.get('single')?.batch).toBeUndefined();
    expect(subject.get('a')).toMatchObject({ seq: 4, value: '"y"', batch: { first: 2, last: 4 } });
    expect(subject.get('b')).toMatchObject({ stamp: subject.get('a')?.stamp, batch: { first: 2, last: 4 } });
  });

  test('rejects a batch that is too large, counted in UTF-8, and writes nothing', () => {
    const subject = new TestReplica();
    const half = 'é'.repeat(MAX_BATCH_BYTES / 4);
    expect(subject.write(['a', half], ['b', half])).toMatchObject({ code: 'TOO_LARGE' });
    expect(subject.covered).toBe('');
    expect(subject.write(['a', half], ['b', half.slice(1000)])).toHaveLength(2);
  });

  test('keeps a batch together when rewriting it under a new writer id', () => {
    const { subject, a } = createLinked();
    subject.write(['a', 'x'], ['b', 'x'], ['c', 'x']);
    subject.write(['b', 'y']);
    subject.receive(a, announce('m:1-9'));
    subject.advance(1);
    expect(subject.logEvents).toContain('writer-id-changed');
    const batch = { first: 1, last: 3 };
    expect(subject.get('a')).toMatchObject({ seq: 1, batch });
    expect(subject.get('c')).toMatchObject({ seq: 3, batch, stamp: subject.get('a')?.stamp });
    expect(subject.get('b')?.seq).toBe(4);
    expect(subject.bucket.vector.get(subject.replica.core.writerId)).toEqual([1, 4]);
  });
});

describe('a batch of several frames', () => {
  const value = 'v'.repeat(40_000);

  test('is pushed and forwarded in a single message that contains no other writes', () => {
    const { subject, a } = createLinked();
    const ops = (...keys: string[]) => ({
      bucket: BUCKET,
      ops: keys.map((key) => ({ key, value: `"${value}"` })),
    });
    subject.handle({ kind: 'writes', writes: [ops('x'), ops('a', 'b', 'c'), ops('d', 'e'), ops('y')] });
    const pushes = subject.sent('push', a);
    expect(formatMessageDots(pushes)).toEqual(['m1', 'm2 m3 m4', 'm5 m6', 'm7']);
    expect(pushes.map((message) => listFrames(message).length)).toEqual([1, 3, 2, 1]);
  });

  test('is announced as a whole if it has a large value, and is sent in one message when requested', () => {
    const { subject, a } = createLinked();
    subject.write(['small', 'x'], ['large', 'x'.repeat(EAGER_VALUE_BYTES)], ['other', value]);
    expect(subject.sent('push')).toEqual([]);
    const rows = subject.sent('have', a).flatMap(({ buckets }) => buckets);
    expect(rows.map(([, announced]) => formatVector(announced))).toEqual(['m:1-3']);
    subject.receive(a, { type: 'graft', buckets: [[BUCKET, vector('m:1-3')]], eager: false });
    subject.advance(100);
    expect(formatMessageDots(subject.sent('push', a))).toEqual(['m1 m2 m3']);
  });
});

describe('a receiver', () => {
  test('lets one of two concurrent batches win all of their common keys', () => {
    const receiver = createLinked();
    const sender = createLinked();
    receiver.subject.write(['x', 'm'], ['y', 'm']);
    // The timestamps are equal, so the greater writer id wins.
    sender.subject.replica.core.writerId = op('z', 1, 0, 'x').writerId;
    sender.subject.write(['y', 'z'], ['x', 'z']);
    receiver.subject.receive(receiver.a, ...sender.subject.sent('push', sender.a));
    expect(receiver.subject.data).toEqual({ x: 'z', y: 'z' });
  });

  test('does not apply or forward a partial batch, and requests a delta', () => {
    const { subject, a, b } = createLinked();
    const partial = buildBatch('a', 1, 1, ['x', 'y', 'z']).slice(1);
    subject.receive(a, push(...partial, op('a', 4, 2, 'single')));
    expect(subject.covered).toBe('a:4-4');
    expect(formatMessageDots(subject.sent('push', b))).toEqual(['a4']);
    subject.advance(1);
    expect(subject.sent('deltaRequest', a)).toHaveLength(1);
  });

  test('defers a whole batch while it defers a later write that overwrote part of the batch', () => {
    const { subject, a } = createLinked();
    subject.receive(a, announce('a:1-5'));
    subject.advance(100);
    const [deltaRequest] = subject.sent('deltaRequest', a);
    if (!deltaRequest) throw new Error('no delta was requested');
    const id = deltaRequest.request;
    const entries = [
      ...buildBatch('a', 1, 1, ['x', 'y']).slice(1),
      ...buildBatch('a', 3, 2, ['v', 'w']),
      op('a', 5, 3_600_000, 'x'),
    ];
    subject.receive(a, chunk({ request: id, entries, claims: vector('a:1-5'), last: true }));
    expect(subject.covered).toBe('a:3-4');
  });
});

test('a delta first sends the write that overwrote part of a batch, then the rest, and claims the overwritten part', () => {
  const { subject, a, b } = createLinked();
  subject.receive(
    a,
    push(op('a', 1, 0, 'old'), ...buildBatch('a', 2, 1, ['x', 'y', 'z'])),
    push(op('b', 1, 2, 'x')),
  );
  subject.receive(b, request());
  subject.advance(10);
  const chunks = subject.sent('chunk', b);
  expect(formatMessageDots(chunks)).toEqual(['b1', 'a3 a4', 'a1']);
  expect(formatVector(chunks[1]?.claims ?? vector(''))).toBe('a:2-2');
  const rest = collectEntries(chunks[1]?.frames ?? []);
  expect(rest.map(({ batch }) => batch?.first)).toEqual([2, 2]);
});
