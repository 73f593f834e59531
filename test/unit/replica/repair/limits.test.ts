import { describe, expect, jest, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import { collectEntries } from '../../../../src/protocol/frame/frame-builder.ts';
import { MAX_LISTED_ENTRIES } from '../../../../src/protocol/limits.ts';
import { type Link, openLink } from '../../../../src/protocol/link-state.ts';
import type {
  AnswerMessage,
  CompareMessage,
  ListedEntry,
  ListingMessage,
  PeerMessage,
} from '../../../../src/protocol/messages.ts';
import { answer, BUCKET, buildHello, op, writerId, vector } from '../builders.ts';
import { HashTreeWalk } from '../../../../src/replica/repair/hash-tree-walk.ts';
import { RepairPeer, runUntilIdle } from './sides.ts';

/** A value that is just below the maximum size of one repair response. */
const LARGE = 'v'.repeat(2 ** 20 - 200);

const COMPARE: CompareMessage = { type: 'compare', request: 1, n: 0, bucket: BUCKET, blocks: [] };
/** An expensive request, used to exhaust a peer's work budget. */
const COSTLY: CompareMessage = {
  ...COMPARE,
  n: 1,
  blocks: Array.from({ length: 4096 }, (_, index) => ({
    writerId: writerId('x'),
    level: 0,
    index,
    sum: new Uint8Array(8),
  })),
};

const listing = (items: readonly ListedEntry[]): ListingMessage => ({
  type: 'listing',
  request: 1,
  n: 1,
  bucket: BUCKET,
  items,
});

function item(...args: Parameters<typeof op>): ListedEntry {
  const { writerId: from, seq, stamp, key, check } = sealEntry(op(...args));
  return { writerId: from, seq, stamp, key, check };
}

/** Fills a listing with versions of one key that are older than every stored write. */
function listOldVersions(key: string): ListedEntry[] {
  const firstAt = -5000;
  return Array.from({ length: MAX_LISTED_ENTRIES }, (_, i) => item('x', i + 1, firstAt + i, key, 'old'));
}

/** Adds another link to the peer. */
function addLink(side: RepairPeer, id: number, peer: string): Link {
  const link = openLink(id as LinkId, 'in', 'remote', undefined, side.now);
  link.hello = buildHello(peer);
  link.shared.set(BUCKET, 'serving');
  side.core.links.set(link.id, link);
  return link;
}

/**
 * Queues a repair request, and returns the number of responses that the peer sends in its next processing
 * step (`Turn`).
 */
function countResponses(side: RepairPeer, link: Link, query: CompareMessage | ListingMessage): number {
  side.turn((turn) => side.responder.enqueue(turn, link, query));
  return side.wake().sends.length;
}

describe('the work of responding to a listing', () => {
  test('reads each cell once, however often it is listed', () => {
    const b = new RepairPeer('B');
    b.applyWrites(op('x', 5000, 9, 'k', LARGE));
    b.cover(vector('x:1-5000'));
    const items = listOldVersions('k');
    b.receive(listing(items));
    const reads = jest.spyOn(b.storage, 'get');
    b.wake();
    expect(reads).toHaveBeenCalledTimes(1);
    const [answer] = b.takeSent() as [AnswerMessage];
    expect(answer.answered).toBe(MAX_LISTED_ENTRIES);
    expect(collectEntries(answer.frames)).toMatchObject([{ key: 'k' }]);
    expect(answer.drop).toHaveLength(MAX_LISTED_ENTRIES);
  });

  test('limits the bytes read per turn, so that the initiator has to list the remaining entries again', () => {
    const a = new RepairPeer('A', 'siblings');
    const b = new RepairPeer('B', 'siblings');
    const small = Array.from({ length: 15 }, (_, i) => op('x', i + 1, i, `k${i + 1}`));
    a.applyWrites(...small);
    b.applyWrites(...small, ...small.map(({ seq, key }) => op('y', seq, 100 + seq, key, LARGE)));
    b.loseEntry('k15', 'x15');
    const answered: number[] = [];
    a.start('repair');
    runUntilIdle(a, b, (_from, message) => {
      if (message.type === 'answer') answered.push(message.answered);
    });
    expect(answered).toEqual([8, 7]);
    expect(a.lastReport).toMatchObject({ outcome: 'done', dropped: 1 });
  });

  test('counts the scanned siblings towards the limit', () => {
    const b = new RepairPeer('B', 'siblings');
    b.applyWrites(...Array.from({ length: 100 }, (_, i) => op('y', i + 1, i, 'k')));
    b.cover(vector('x:1-5000'));
    const items = listOldVersions('k');
    b.receive(listing(items));
    b.wake();
    const [answer] = b.takeSent() as [AnswerMessage];
    expect(answer.answered).toBeGreaterThan(100);
    expect(answer.answered).toBeLessThan(500);
  });

  test('always handles at least the first entry', () => {
    const b = new RepairPeer('B', 'siblings');
    const hugeValue = 'w'.repeat(8 * 2 ** 20 - 100);
    b.applyWrites(op('x', 1, 1, 'k', LARGE), op('y', 1, 2, 'k', hugeValue), op('x', 2, 3, 'l'));
    b.receive(listing([item('x', 1, 1, 'k', LARGE), item('x', 2, 3, 'l')]));
    b.wake();
    expect(b.takeSent()).toMatchObject([{ type: 'answer', answered: 1 }]);
  });
});

test('ends an outgoing listing at the read limit, counting the siblings that were read', () => {
  const a = new RepairPeer('A', 'siblings');
  const b = new RepairPeer('B', 'siblings');
  const small = Array.from({ length: 15 }, (_, i) => op('x', i + 1, i, `k${i + 1}`));
  a.applyWrites(...small, ...small.map(({ seq, key }) => op('y', seq, 100 + seq, key, LARGE)));
  b.applyWrites(...small);
  b.loseEntry('k15', 'x15');
  const listed: number[] = [];
  a.start('repair');
  runUntilIdle(a, b, (_from, message) => {
    if (message.type !== 'listing') return;
    const ofWriterX = message.items.filter(({ writerId: from }) => from === writerId('x'));
    listed.push(ofWriterX.length);
  });
  expect(a.lastReport.outcome).toBe('done');
  expect(Math.max(...listed)).toBe(2);
});

describe('the work budget of a peer', () => {
  test('is not reset by reconnecting', () => {
    const b = new RepairPeer('B');
    b.applyWrites(op('x', 1, 1, 'k'));
    let hasBudget = true;
    while (hasBudget) hasBudget = countResponses(b, b.link, COSTLY) > 0;
    b.reconnect();
    const again = addLink(b, 2, 'O');
    expect(countResponses(b, again, COMPARE)).toBe(0);
    const toOtherPeer = addLink(b, 3, 'P');
    expect(countResponses(b, toOtherPeer, COMPARE)).toBe(1);
    b.now = b.wakeAt;
    expect(b.now).toBeGreaterThan(0);
    expect(b.wake().sends).toHaveLength(1);
  });

  test('serves links round-robin, starting with the link that has waited longest', () => {
    const b = new RepairPeer('B');
    b.applyWrites(op('x', 1, 1, 'k'));
    const links = [b.link, addLink(b, 2, 'P'), addLink(b, 3, 'Q')];
    const order: LinkId[][] = [];
    for (const link of links) b.turn((turn) => b.responder.enqueue(turn, link, COSTLY));
    order.push(b.wake().sends.map(({ link }) => link));
    expect(b.wakeAt).toBe(b.now);
    b.turn((turn) => b.responder.enqueue(turn, b.link, COSTLY));
    order.push(b.wake().sends.map(({ link }) => link));
    expect(order).toEqual([
      [1, 2],
      [3, 1],
    ]);
  });
});

test.each<[string, Partial<AnswerMessage>]>([
  ['that handles no listed entry', { answered: 0 }],
  ['that handles more entries than were listed', { answered: 2 }],
  ['that drops an entry it did not handle', { answered: 1, drop: [1] }],
])('rejects a response %s', (_, change) => {
  const a = new RepairPeer('A');
  a.applyWrites(op('x', 1, 1, 'k'));
  // Dropping an unhandled entry needs a listing with a second entry.
  const hasSecondEntry = change.drop !== undefined;
  if (hasSecondEntry) a.applyWrites(op('x', 2, 2, 'l'));
  a.start('repair');
  a.wake();
  let query: PeerMessage | undefined = a.takeSent()[0];
  while (query?.type === 'compare') {
    const start = query.n === 0 ? { vector: vector('x:1-9'), gcWatermark: vector('') } : null;
    a.receive({ type: 'differ', request: query.request, n: query.n, blocks: [0], start });
    a.wake();
    query = a.takeSent()[0];
  }
  if (query?.type !== 'listing') throw new Error('nothing was listed');
  const { request, n } = query;
  expect(() => a.receive(answer({ request, n, ...change }))).toThrow(/^repair response/);
  expect(a.live).toBe(hasSecondEntry ? 'k=x1 l=x2' : 'k=x1');
});

test('shrinks listings after partial responses, and grows them after complete ones', () => {
  const a = new RepairPeer('A');
  a.applyWrites(...Array.from({ length: 3000 }, (_, i) => op('x', i + 1, i + 1, `k${i + 1}`)));
  a.start('purge');
  const sizes: number[] = [];
  const start = { vector: vector('x:1-3000'), gcWatermark: vector('') };
  for (let turns = 0; sizes.length < 8 && turns < 30; turns++) {
    a.wake();
    const [asked] = a.takeSent();
    if (asked?.type === 'compare') {
      const { request, n, blocks } = asked;
      a.receive({ type: 'differ', request, n, blocks: [...blocks.keys()], start: n === 0 ? start : null });
    } else if (asked?.type === 'listing') {
      const { request, n, items } = asked;
      sizes.push(items.length);
      // The first three responses are partial.
      const answered = sizes.length < 4 ? 1 : items.length;
      a.receive(answer({ request, n, answered }));
    }
  }
  expect(sizes).toEqual([1024, 2, 2, 2, 4, 8, 16, 32]);
});

test('verify compares at most about 16,000 empty blocks, however many versions the other side claims to have', () => {
  const side = new RepairPeer('A');
  side.applyWrites(op('x', 1, 1, 'k'));
  side.cover(vector(`x:1-${Number.MAX_SAFE_INTEGER}`));
  const isThorough = true;
  const walk = new HashTreeWalk(side.storage, side.bucket, isThorough);
  let blocks = 0;
  for (let next = walk.next(); next; next = walk.next()) {
    if (next.kind === 'compare') blocks += next.blocks.length;
  }
  expect(blocks).toBeGreaterThan(16_000);
  expect(blocks).toBeLessThanOrEqual(2 ** 14 + 1);
});
