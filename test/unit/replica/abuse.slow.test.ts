import { describe, expect, test } from '@jest/globals';
import type { WriterId } from '../../../src/model/base/ids.js';
import { VersionVector } from '../../../src/model/vector/version-vector.js';
import type { PeerMessage } from '../../../src/protocol/messages.js';
import { answer, BUCKET, chunk, op, writerId, push, formatVector, TestReplica, vector } from './builders.js';

const UNSOLICITED: readonly PeerMessage[] = [
  chunk({ request: 77 }),
  { type: 'repairRequired', request: 77 },
  { type: 'differ', request: 77, n: 0, blocks: [], start: null },
  answer({ request: 77 }),
];

describe('unsolicited messages', () => {
  test.each(UNSOLICITED.map((message) => [message.type, message] as const))(
    'ignores an unsolicited %s, and closes the link with a reason after too many',
    (type, message) => {
      const subject = new TestReplica();
      const link = subject.connect('A');
      subject.clear();
      for (let i = 0; i < 99; i++) subject.receive(link, message);
      expect(subject.closes).toEqual([]);
      subject.receive(link, message);
      expect(subject.closes).toEqual([link]);
      expect(subject.sent('goodbye')).toMatchObject([
        { code: 'PROTOCOL_MISMATCH', reason: `repeated abuse: unsolicited ${type} message` },
      ]);
    },
  );
});

test.each<PeerMessage>([
  { type: 'ping', id: 1, clock: 0 },
  { type: 'ack', bytes: 1 },
  { type: 'cancel', request: 77, reason: 'x' },
  { type: 'same', round: 1 },
])('tolerates 1,000 $type messages per second, and closes the link on a flood', (message) => {
  const subject = new TestReplica();
  const link = subject.connect('A');
  for (let i = 0; i < 8_000; i++) {
    subject.now += 1;
    subject.receive(link, message);
  }
  expect(subject.closes).toEqual([]);
  for (let i = 0; i < 8_000 && subject.closes.length === 0; i++) subject.receive(link, message);
  expect(subject.sent('goodbye')).toMatchObject([
    { reason: `repeated abuse: too many ${message.type} messages` },
  ]);
});

test.each([0, 1])(
  'closes the link on far more duplicate pushes (hops %i) than building the broadcast tree would need',
  (hops) => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    const message = { ...push(op('a', 1, 0, 'k', 'x'.repeat(2 ** 18))), hops };
    subject.receive(link, message);
    // The rate limit for duplicates allows a burst of 64 MiB, and then 4 MiB per second.
    for (let i = 0; i < 250; i++) subject.receive(link, message);
    for (let i = 0; i < 20; i++) {
      subject.now += 1_000;
      for (let j = 0; j < 15; j++) subject.receive(link, message);
    }
    expect(subject.closes).toEqual([]);
    for (let i = 0; i < 500 && subject.closes.length === 0; i++) subject.receive(link, message);
    expect(subject.closes).toEqual([link]);
    expect(subject.sent('goodbye')).toMatchObject([
      { code: 'PROTOCOL_MISMATCH', reason: 'repeated abuse: too many duplicate pushes' },
    ]);
    expect(subject.data).toEqual({ k: 'x'.repeat(2 ** 18) });
  },
);

test('tolerates occasional violations indefinitely', () => {
  const subject = new TestReplica();
  const link = subject.connect('A');
  for (let i = 0; i < 300; i++) {
    subject.now += 60_000;
    subject.receive(link, chunk({ request: 77 }));
  }
  expect(subject.closes).toEqual([]);
  for (let i = 0; i < 99; i++) subject.receive(link, chunk({ request: 77 }));
  expect(subject.closes).toEqual([link]);
});

test('ignores responses to an abandoned session, and closes the link if they repeat', () => {
  const subject = new TestReplica({ pingTimeoutMs: 3_600_000 });
  const link = subject.connect('A');
  const hasViolation = (): boolean => {
    const budget = subject.replica.core.links.get(link)?.violationBudget;
    return budget !== undefined && !budget.isFull(subject.now);
  };
  subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-5')]] });
  subject.advance(100);
  const deltaRequest = subject.sent('deltaRequest')[0];
  const repairRequired: PeerMessage = { type: 'repairRequired', request: deltaRequest?.request ?? 0 };
  subject.receive(link, repairRequired);
  subject.advance(20_000);
  const request = subject.sent('compare')[0]?.request ?? 0;
  expect(subject.logEvents).toContain('reconciled');
  const start = { vector: vector('a:1-5'), gcWatermark: vector('') };
  const late: PeerMessage[] = [repairRequired, { type: 'differ', request, n: 0, blocks: [], start }];
  expect(hasViolation()).toBe(false);
  subject.receive(link, ...late);
  expect(hasViolation()).toBe(true);
  expect(subject.closes).toEqual([]);
  for (let i = 0; i < 100; i++) subject.receive(link, ...late);
  expect(subject.closes).toEqual([link]);
  expect(subject.covered).toBe('');
});

test('disconnects a peer that keeps reporting nonexistent writes under the local writer id', () => {
  const subject = new TestReplica();
  const link = subject.connect('A');
  subject.write(['k', 'v']);
  const writerIds = new Set<string>();
  for (let i = 0; i < 5 && subject.closes.length === 0; i++) {
    const { writerId } = subject.replica.core;
    writerIds.add(writerId);
    const vector = new VersionVector([[writerId, [1, 1_000]]]);
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector]] });
    subject.advance(10);
  }
  expect(subject.closes).toEqual([link]);
  expect(writerIds.size).toBe(3);
  expect(subject.data).toEqual({ k: 'v' });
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

test('does not count late chunks of a cancelled delta as violations', () => {
  const subject = new TestReplica();
  const link = subject.connect('A');
  for (let i = 0; i < 15; i++) {
    subject.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-5')]] });
    subject.advance(100);
    const [deltaRequest] = subject.sent('deltaRequest');
    const request = deltaRequest?.request ?? 0;
    subject.receive(link, { type: 'cancel', request, reason: '' });
    for (let n = 0; n < 8; n++) subject.receive(link, chunk({ request, n }));
  }
  expect(subject.closes).toEqual([]);
});
