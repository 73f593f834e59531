import { describe, expect, test } from '@jest/globals';
import type { BucketName } from '../../../../src/model/base/ids.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import { MalformedMessage } from '../../../../src/protocol/codec/fields.ts';
import { Frame } from '../../../../src/protocol/frame/frame.ts';
import { collectEntries } from '../../../../src/protocol/frame/frame-builder.ts';
import { MAX_BLOCKS, PUSH_WINDOW_BYTES } from '../../../../src/protocol/limits.ts';
import type {
  AnswerMessage,
  CompareMessage,
  DifferMessage,
  ListedEntry,
  ListingMessage,
  PeerMessage,
} from '../../../../src/protocol/messages.ts';
import { answer as buildAnswer, BUCKET, op, writerId, vector, type Overrides } from '../builders.ts';
import { RepairPeer, runUntilIdle } from './sides.ts';

const compare = (change: Partial<CompareMessage> = {}): CompareMessage => ({
  type: 'compare',
  request: 7,
  n: 0,
  bucket: BUCKET,
  blocks: [],
  ...change,
});

const listing = (...items: ListedEntry[]): ListingMessage => ({
  type: 'listing',
  request: 7,
  n: 1,
  bucket: BUCKET,
  items,
});

function item(...args: Parameters<typeof op>): ListedEntry {
  const { writerId: from, seq, stamp, key, check } = sealEntry(op(...args));
  return { writerId: from, seq, stamp, key, check };
}

function sendRequest(side: RepairPeer, query: PeerMessage): PeerMessage[] {
  side.receive(query);
  side.wake();
  return side.takeSent();
}

/** Starts a repair on a new peer, and returns the peer and its first request. */
function startRepair(...ops: ReturnType<typeof op>[]): { a: RepairPeer; query: CompareMessage } {
  const a = new RepairPeer('A');
  a.applyWrites(...ops);
  a.start('repair');
  a.wake();
  const [query] = a.takeSent();
  if (query?.type !== 'compare') throw new Error('no request was sent');
  return { a, query };
}

const start = { vector: vector('x:1-9'), gcWatermark: vector('') };

function buildDiffer(
  { request, n }: CompareMessage | ListingMessage,
  change: Partial<DifferMessage> = {},
): DifferMessage {
  return { type: 'differ', request, n, blocks: [], start: n === 0 ? start : null, ...change };
}

/** Starts a repair and runs it until the peer sends a `listing` message. */
function runUntilListing(...ops: ReturnType<typeof op>[]): { a: RepairPeer; query: ListingMessage } {
  const { a, query } = startRepair(...ops);
  a.receive(buildDiffer(query, { blocks: [0] }));
  for (;;) {
    a.wake();
    const [next] = a.takeSent();
    if (next?.type === 'listing') return { a, query: next };
    if (next?.type !== 'compare') throw new Error('no request was sent');
    a.receive(buildDiffer(next, { blocks: [0] }));
  }
}

const answer = ({ request, n, items }: ListingMessage, change: Overrides<AnswerMessage>): AnswerMessage =>
  buildAnswer({ request, n, answered: items.length, ...change });

describe('RepairResponder', () => {
  test('sends its vector and GC watermark only in the first response', () => {
    const b = new RepairPeer('B');
    b.applyWrites(op('x', 1, 1, 'k'));
    expect(sendRequest(b, compare())).toMatchObject([
      { type: 'differ', request: 7, n: 0, blocks: [], start: {} },
    ]);
    expect(sendRequest(b, compare({ n: 1 }))).toMatchObject([{ type: 'differ', n: 1, start: null }]);
  });

  test('compares blocks that it has never seen', () => {
    const b = new RepairPeer('B');
    const sum = new Uint8Array(8).fill(1);
    const blocks = [0, 1, 2].map((level) => ({ writerId: writerId('q'), level, index: 2 ** 30, sum }));
    expect(sendRequest(b, compare({ blocks }))).toMatchObject([{ blocks: [0, 1, 2] }]);
  });

  test('ignores listed entries that its own vector does not cover', () => {
    const b = new RepairPeer('B');
    b.applyWrites(op('x', 1, 1, 'k'));
    const items = [item('y', 1, 0, 'k'), item('y', 2, 1, 'm'), item('x', 1, 1, 'k')];
    expect(sendRequest(b, listing(...items))).toMatchObject([{ drop: [], frames: [] }]);
  });

  test('refuses buckets that it does not replicate over the link', () => {
    const b = new RepairPeer('B');
    expect(sendRequest(b, compare({ bucket: 'other' as BucketName }))).toMatchObject([
      { type: 'cancel', request: 7 },
    ]);
    b.link.shared.delete(BUCKET);
    expect(sendRequest(b, compare())).toMatchObject([{ type: 'cancel', request: 7 }]);
    expect(b.wakeAt).toBe(Infinity);
  });

  test('keeps only the latest request per bucket', () => {
    const b = new RepairPeer('B');
    b.receive(compare({ request: 1 }));
    b.receive(compare({ request: 2 }));
    b.wake();
    expect(b.takeSent()).toMatchObject([{ request: 2 }]);
    expect(b.wakeAt).toBe(Infinity);
  });

  test('rate-limits its responses, and resumes when the budget refills', () => {
    const b = new RepairPeer('B');
    b.applyWrites(op('x', 1, 1, 'k'));
    const sum = new Uint8Array(8);
    const blocks = Array.from({ length: MAX_BLOCKS }, (_, index) => ({
      writerId: writerId('x'),
      level: 0,
      index,
      sum,
    }));
    let answers = 0;
    while (sendRequest(b, compare({ blocks })).length > 0) answers++;
    expect(answers).toBeGreaterThan(2);
    expect(answers).toBeLessThan(10);
    expect(b.wakeAt).toBeGreaterThan(b.now);
    b.now = b.wakeAt;
    b.wake();
    expect(b.takeSent()).toHaveLength(1);
  });

  test('stops responding while the push window is full', () => {
    const b = new RepairPeer('B');
    b.link.flow.sent = PUSH_WINDOW_BYTES;
    expect(sendRequest(b, compare())).toEqual([]);
    expect(b.wakeAt).toBe(Infinity);
    b.link.flow.acknowledged = b.link.flow.sent;
    expect(b.wakeAt).toBe(b.now);
  });

  test('discards the requests of a closed link', () => {
    const b = new RepairPeer('B');
    b.receive(compare());
    b.reconnect();
    expect(b.takeSent()).toEqual([]);
  });

  test('postpones its response if the current turn has already written to the store', () => {
    const b = new RepairPeer('B');
    b.receive(compare());
    b.turn((turn) => {
      turn.apply(b.bucket, sealEntry(op('x', 1, 1, 'k')));
      b.responder.wake(turn);
    });
    expect(b.takeSent()).toEqual([]);
    expect(b.wakeAt).toBe(b.now);
    b.wake();
    expect(b.takeSent()).toHaveLength(1);
  });
});

describe('RepairInitiator', () => {
  test('runs one session per bucket', () => {
    const { a } = startRepair(op('x', 1, 1, 'k'));
    expect(a.start('purge')).toBe(false);
    expect(a.start('verify')).toBe(false);
    expect(a.bucket.activeSync).toBeDefined();
  });

  test.each(['purge', 'repair'] as const)('interrupts a verify session to start a %s session', (mode) => {
    const a = new RepairPeer('A');
    a.start('verify');
    a.wake();
    expect(a.start('verify')).toBe(false);
    expect(a.start(mode)).toBe(true);
    expect(a.reports).toMatchObject([{ mode: 'verify', outcome: 'interrupted' }]);
    expect(a.bucket.activeSync).toBeDefined();
  });

  test('keeps the verify session if the new session cannot start', () => {
    const a = new RepairPeer('A');
    a.start('verify');
    a.link.shared.delete(BUCKET);
    expect(a.start('repair')).toBe(false);
    expect(a.reports).toEqual([]);
  });

  test('resets `turn.source` after a malformed response', () => {
    const { a, query } = runUntilListing(op('x', 1, 1, 'k'));
    a.turn((turn) => {
      const bad = answer(query, { drop: [1] });
      expect(() => a.initiator.onAnswer(turn, a.link, bad, 1)).toThrow(MalformedMessage);
      expect(turn.source).toBeUndefined();
    });
  });

  test('ignores responses to sessions that have ended', () => {
    const { a, query } = startRepair(op('x', 1, 1, 'k'));
    a.receive({ type: 'cancel', request: query.request, reason: 'busy' });
    expect(a.lastReport).toMatchObject({ outcome: 'cancelled', reason: 'busy' });
    a.receive(buildDiffer(query));
    a.receive(answer(listing(), { request: query.request }));
    a.receive({ type: 'cancel', request: query.request, reason: 'busy' });
    expect(a.reports).toHaveLength(1);
  });

  test('gives up after 15 seconds without a response', () => {
    const { a } = startRepair(op('x', 1, 1, 'k'));
    expect(a.wakeAt).toBe(15_000);
    a.now = 14_999;
    a.wake();
    expect(a.reports).toEqual([]);
    a.now = 15_000;
    a.wake();
    expect(a.lastReport.outcome).toBe('stalled');
    expect(a.wakeAt).toBe(Infinity);
  });

  test('postpones its requests if the current turn has already written to the store', () => {
    const a = new RepairPeer('A');
    a.start('repair');
    a.turn((turn) => {
      turn.apply(a.bucket, sealEntry(op('x', 1, 1, 'k')));
      a.initiator.wake(turn);
    });
    expect(a.takeSent()).toEqual([]);
    a.wake();
    expect(a.takeSent()).toHaveLength(1);
  });

  test.each<[string, Partial<DifferMessage>]>([
    ['a block that was not compared', { blocks: [1] }],
    ['no initial vector and GC watermark', { start: null }],
    ['the wrong request number', { n: 1 }],
  ])('rejects a response with %s', (_, change) => {
    const { a, query } = startRepair(op('x', 1, 1, 'k'));
    expect(() => a.receive(buildDiffer(query, change))).toThrow(MalformedMessage);
  });

  test('rejects a response of the wrong type, and a duplicate response', () => {
    const { a, query } = startRepair(op('x', 1, 1, 'k'));
    const wrongType = answer({ ...listing(), request: query.request, n: query.n }, {});
    expect(() => a.receive(wrongType)).toThrow(MalformedMessage);
    const second = startRepair(op('x', 1, 1, 'k'));
    second.a.receive(buildDiffer(second.query));
    expect(() => second.a.receive(buildDiffer(second.query))).toThrow(MalformedMessage);
  });

  test('rejects a response that sends unrequested entries or asks to drop unlisted entries', () => {
    for (const change of [
      { entries: [op('y', 1, 9, 'other')] },
      { entries: [op('y', 1, 0, 'k')] },
      { frames: [Frame.of('other' as BucketName, [sealEntry(op('y', 1, 9, 'k'))])] },
      { drop: [1] },
    ]) {
      const { a, query } = runUntilListing(op('x', 1, 1, 'k'));
      expect(() => a.receive(answer(query, change))).toThrow(MalformedMessage);
      expect(a.live).toBe('k=x1');
    }
  });

  test('drops an entry only if the other side covered it at the start of the session', () => {
    // The vector in `start` ends at x9, so it does not cover x10.
    const { a, query } = runUntilListing(op('x', 10, 1, 'k'));
    a.receive(answer(query, { drop: [0] }));
    expect(a.live).toBe('k=x10');
  });
});

test('truncates an oversized response, and lists the remaining entries again', () => {
  const a = new RepairPeer('A');
  const b = new RepairPeer('B');
  const large = 'v'.repeat(300_000);
  for (let seq = 1; seq <= 20; seq++) {
    a.applyWrites(op('x', seq, seq, `k${seq}`));
    b.applyWrites(op('x', seq, seq, `k${seq}`), op('y', seq, 100 + seq, `k${seq}`, large));
  }
  let listings = 0;
  let largest = 0;
  a.start('purge');
  runUntilIdle(a, b, (_from, message) => {
    if (message.type === 'listing') listings++;
    if (message.type === 'answer') largest = Math.max(largest, collectEntries(message.frames).length);
  });
  expect(a.live).toBe(b.live);
  expect(a.lastReport).toMatchObject({ outcome: 'done', repaired: 20 });
  // A response is full after four large values, so 20 entries need five listings.
  expect(largest).toBe(4);
  expect(listings).toBe(5);
});
