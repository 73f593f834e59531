import { describe, expect, test } from '@jest/globals';
import type { LinkId, WriterId } from '../../../src/model/base/ids.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import type { PeerMessage } from '../../../src/protocol/messages.ts';
import {
  answer,
  BUCKET,
  buildHello,
  chunk,
  op,
  writerId,
  push,
  formatVector,
  TestReplica,
  vector,
} from './builders.ts';

const UNSOLICITED: readonly PeerMessage[] = [
  chunk({ request: 77 }),
  { type: 'repairRequired', request: 77 },
  { type: 'differ', request: 77, n: 0, blocks: [], start: null },
  answer({ request: 77 }),
];

test.each(UNSOLICITED)('ignores any number of $type messages for an unknown request', (message) => {
  const subject = new TestReplica();
  const link = subject.connect('A');
  for (let i = 0; i < 200; i++) subject.receive(link, message);
  expect(subject.closes).toEqual([]);
  expect(subject.covered).toBe('');
});

test('handles the whole backlog of control messages that arrives after a pause', () => {
  const subject = new TestReplica();
  const link = subject.connect('A');
  for (let id = 0; id < 5_000; id++) subject.receive(link, { type: 'ping', id, clock: 0 });
  expect(subject.closes).toEqual([]);
  expect(subject.sent('pong')).toHaveLength(5_000);
});

describe('after a malformed message has closed a link', () => {
  const url = 'http://a:1';
  function closeAsMalformed(subject: TestReplica, link: LinkId): void {
    subject.receive(link, buildHello('A'));
    expect(subject.sent('goodbye', link)).toMatchObject([{ code: 'PROTOCOL_MISMATCH' }]);
    subject.handle({ kind: 'linkClosed', link, reason: 'ended' });
  }

  test('redials only after the longest backoff', () => {
    const subject = new TestReplica({ peers: [url], dialBackoffMs: [100, 8_000] });
    closeAsMalformed(subject, subject.connect('A', { direction: 'out', url }));
    subject.dials.length = 0;
    // Jitter shortens the backoff to no less than a quarter.
    subject.advance(1_999);
    expect(subject.dials).toEqual([]);
    subject.advance(6_001);
    expect(subject.dials).toEqual([url]);
  });

  test('accepts the next link of that peer', () => {
    const subject = new TestReplica();
    closeAsMalformed(subject, subject.connect('A'));
    const link = subject.connect('A');
    expect(subject.closes).not.toContain(link);
  });
});

describe('a GC watermark received during repair', () => {
  function startRepair(
    start: (own: WriterId) => { vector: VersionVector; gcWatermark: VersionVector },
  ): TestReplica {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.write(['k', 'v']);
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-5')]] });
    subject.advance(100);
    const [deltaRequest] = subject.sent('deltaRequest');
    subject.receive(link, { type: 'repairRequired', request: deltaRequest?.request ?? 0 });
    subject.advance(1);
    const request = subject.sent('compare')[0]?.request ?? 0;
    const { writerId: own } = subject.replica.core;
    subject.receive(link, { type: 'differ', request, n: 0, blocks: [], start: start(own) });
    subject.advance(1);
    return subject;
  }
  const beyond = (own: WriterId): VersionVector => new VersionVector([[own, [1, 1_000]]]);

  test('is adopted in full, even where it exceeds the version vector of the other peer', () => {
    const subject = startRepair(() => ({ vector: vector('a:1-5'), gcWatermark: vector('a:1-4 b:1-2') }));
    expect(formatVector(subject.bucket.gcWatermark)).toBe('a:1-4 b:1-2');
    expect(subject.replica.core.writerId).toBe(writerId('m'));
  });

  test.each([
    ['vector', (own: WriterId) => ({ vector: beyond(own), gcWatermark: vector('') })],
    ['GC watermark', (own: WriterId) => ({ vector: vector('a:1-5'), gcWatermark: beyond(own) })],
  ])(
    'switches to a new writer id when the remote %s covers local writes that were never made',
    (_, start) => {
      const subject = startRepair(start);
      expect(subject.replica.core.writerId).not.toBe(writerId('m'));
      expect(subject.data).toEqual({ k: 'v' });
    },
  );
});

describe('closes the link and leaves the vector unchanged if claims would make the vector too large to send', () => {
  // The bounds of the intervals 1-3, 7-9, 13-15 and so on.
  const gaps = Array.from({ length: 10_000 }, (_, i) => [6 * i + 1, 6 * i + 3]).flat();
  const many = Array.from({ length: 70_000 }, (_, i) => String(i).padStart(21, 'x') as WriterId);

  test.each([
    ['too many gaps', new VersionVector([[writerId('a'), gaps]])],
    ['too many writer ids', new VersionVector(many.map((id) => [id, [1, 1]] as const))],
  ])('%s', (_, claims) => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-5')]] });
    subject.advance(100);
    const [deltaRequest] = subject.sent('deltaRequest');
    subject.receive(link, chunk({ request: deltaRequest?.request ?? 0, claims, last: true }));
    expect(subject.closes).toEqual([link]);
    expect(subject.covered).toBe('');
  });
});

test('closes the link on a push with too many gaps', () => {
  const subject = new TestReplica();
  const link = subject.connect('A');
  const ops = Array.from({ length: 9_000 }, (_, i) => op('a', 2 * i + 1, i, `k${i}`));
  subject.receive(link, push(...ops));
  expect(subject.closes).toEqual([link]);
  expect(subject.covered).toBe('');
});
