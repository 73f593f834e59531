import { describe, expect, jest, test } from '@jest/globals';
import type { LinkId, WriterId } from '../../../../src/model/base/ids.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import type { Chunk } from '../../../../src/protocol/messages.ts';
import type { Entry } from '../../../../src/model/entry.ts';
import {
  BUCKET,
  formatMessageDots,
  EPOCH,
  op,
  writerId,
  peerId,
  request,
  formatVector,
  TestReplica,
  vector,
} from '../builders.ts';
import { TestStore } from '../store.ts';

/** A store that counts the rows read from its version index (the index by writer id and sequence number). */
class CountingStore extends TestStore {
  rowsRead = 0;

  override *dots(...range: Parameters<TestStore['dots']>): Generator<Entry, undefined, undefined> {
    for (const row of super.dots(...range)) {
      this.rowsRead++;
      yield row;
    }
    return undefined;
  }
}

/**
 * Creates a source replica that stores these writes, and connects a requester to it. The source sends one
 * entry per chunk.
 */
function createSource(...ops: ReturnType<typeof op>[]): { source: TestReplica; link: LinkId; other: LinkId } {
  const source = new TestReplica();
  const other = source.connect('O');
  source.receiveWrites(other, ...ops);
  const link = source.connect('A');
  source.clear();
  return { source, link, other };
}

/** Formats a chunk's entries, `claims` vector and flags as one line. */
function formatChunk(chunk: Chunk): string {
  let line = `${formatMessageDots([chunk]).join()} | ${formatVector(chunk.claims)}`;
  if (chunk.exact) line += ' exact';
  if (chunk.last) line += ' last';
  return line;
}

function nextChunk(source: TestReplica, link: LinkId): string {
  source.handle({ kind: 'wake' });
  return source.sent('chunk', link).map(formatChunk).join(' + ');
}

function readRemainingChunks(source: TestReplica, link: LinkId): string[] {
  const lines: string[] = [];
  let next = nextChunk(source, link);
  while (next !== '') {
    lines.push(next);
    next = nextChunk(source, link);
  }
  return lines;
}

describe('serving a delta', () => {
  test('rejects a request whose vector has too many gaps', () => {
    const { source, link } = createSource(op('a', 1, 1, 'x'));
    const gaps = Array.from({ length: 80_000 }, (_, i) => [2 * i + 1, 2 * i + 1]).flat();
    const remote = new VersionVector([[writerId('a'), gaps]]);
    source.receive(link, request({ vector: remote }));
    expect(source.sent('goodbye', link)).toMatchObject([
      { reason: 'malformed message: version vector has too many intervals' },
    ]);
  });

  test("updates its copy of the requester's vector after each chunk, until it includes the whole delta", () => {
    const { source, link } = createSource(op('a', 1, 1, 'x'), op('a', 2, 2, 'y'), op('a', 3, 3, 'z'));
    const many = Array.from({ length: 2_000 }, (_, i) => String(i).padStart(21, 'x') as WriterId);
    const remote = new VersionVector(many.map((id) => [id, [1, 1]] as const));

    source.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, new VersionVector()]] });
    source.clear();
    source.receive(link, request({ vector: remote }));
    expect(remote.within(source.getRemoteVector(link))).toBe(true);
    const merge = jest.spyOn(VersionVector.prototype, 'merge');
    for (const text of ['a3 | ', 'a2 | ']) {
      expect(nextChunk(source, link)).toBe(text);
      expect(source.getRemoteVector(link).covers({ writerId: many[0] as WriterId, seq: 1 })).toBe(true);
    }
    // The source keeps a copy of the requester's version vector. After each chunk, it updates that copy only
    // for the writer of the chunk. The cost of a chunk must not grow with the total number of writers.
    const mergedSizes = merge.mock.calls.map(([more]) => more.size);
    expect(Math.max(...mergedSizes)).toBe(1);
    merge.mockRestore();
    const formatGained = (): string => formatVector(source.getRemoteVector(link).minus(remote));
    expect(formatGained()).toBe('a:2-3');
    // An outdated vector arrives late.
    source.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, remote]] });
    expect(nextChunk(source, link)).toBe('a1 | a:1-1 last');
    expect(formatGained()).toBe('a:1-3');
  });

  test('limits the size of the remote vector when repeated requests keep growing it', () => {
    const { source, link } = createSource(op('a', 1, 1, 'x'));

    source.receive(link, { type: 'vectors', reply: false, buckets: [[BUCKET, new VersionVector()]] });
    // The bounds of the intervals 1-5, 7-11, 13-17 and so on.
    const gaps = Array.from({ length: 30_000 }, (_, i) => [6 * i + 1, 6 * i + 5]).flat();
    for (let i = 0; i < 5; i++) {
      const writerId = String(i).padStart(21, 'x') as WriterId;
      const remote = new VersionVector([[writerId, gaps]]);
      source.receive(link, request({ request: i, vector: remote }));
      source.handle({ kind: 'wake' });
      expect(remote.within(source.getRemoteVector(link))).toBe(true);
    }
    expect(source.getRemoteVector(link).intervalCount()).toBeLessThan(100_000);
  });

  test('sends the newest write first, and claims a superseded write only after sending its successor', () => {
    // Both writes b.1 and a.2 set the key `y`, and a.2 supersedes b.1.
    const { source, link } = createSource(
      op('a', 1, 10, 'x'),
      op('b', 1, 11, 'y'),
      op('b', 2, 12, 'z'),
      op('a', 2, 12, 'y'),
    );
    source.receive(link, request());
    expect(readRemainingChunks(source, link)).toEqual(['b2 | ', 'a2 | ', 'a1 | a:1-1 b:1-1 last']);
  });

  test('omits the writes made between two chunks, and sends what they replaced (rule "snapshot")', () => {
    const { source, link, other } = createSource(
      op('d', 5, 10, 'k'),
      op('a', 1, 15, 'x'),
      op('a', 2, 20, 'y'),
    );
    source.receive(link, request());
    expect(nextChunk(source, link)).toBe('a2 | ');
    // The new write e.1 supersedes write d.5, which has not been sent yet. The requester may never receive
    // e.1, so it must not mark d.5 as received without that write.
    source.receiveWrites(other, op('e', 1, 30, 'k'));
    expect(readRemainingChunks(source, link)).toEqual(['a1 | ', 'd5 | d:5-5 last']);
  });

  describe('with more writes than the requester needs (rule "pause")', () => {
    function startPause(): { source: TestReplica; link: LinkId; other: LinkId } {
      const peers = createSource(op('a', 1, 1, 'x'), op('a', 2, 2, 'y'), op('a', 3, 3, 'x'));
      peers.source.receive(peers.link, request({ needed: 2 }));
      expect(readRemainingChunks(peers.source, peers.link)).toEqual([' | ']);
      return peers;
    }

    test.each([
      ['omits a write that has arrived', 'a:3-3', ['a2 | a:1-2 last']],
      ['sends a write that has not arrived', '', ['a3 | ', 'a2 | a:1-2 last']],
    ])('%s', (_, received, chunks) => {
      const { source, link } = startPause();
      source.receive(link, { type: 'credit', request: 1, chunks: 1, received: vector(received) });
      expect(readRemainingChunks(source, link)).toEqual(chunks);
    });

    test('sends a write that was replaced during the pause only if it has not arrived', () => {
      const { source, link, other } = startPause();
      source.receiveWrites(other, op('e', 1, 30, 'x'), op('e', 2, 31, 'y'));
      source.receive(link, { type: 'credit', request: 1, chunks: 1, received: vector('a:3-3') });
      expect(readRemainingChunks(source, link)).toEqual(['a2 | a:1-2 last']);
    });

    test.each([
      ['needs all writes', { needed: 2 }],
      ['uses protocol 18', {}],
    ])('does not pause for a requester that %s', (_, fields) => {
      const { source, link } = createSource(op('a', 1, 1, 'x'), op('a', 2, 2, 'y'));
      source.receive(link, request(fields));
      expect(readRemainingChunks(source, link)).toEqual(['a2 | ', 'a1 | a:1-1 last']);
    });
  });

  test('advertises the writes that followed the snapshot after the last chunk', () => {
    const { source, link, other } = createSource(op('a', 1, 1, 'x'), op('a', 2, 2, 'y'));
    source.receive(link, request());
    expect(nextChunk(source, link)).toBe('a2 | ');
    source.receiveWrites(other, op('e', 1, 30, 'z'));
    source.clear();
    source.handle({ kind: 'wake' });
    const [advertised] = source.sent('vectors', link).flatMap(({ buckets }) => buckets);
    expect(advertised?.[1].get(writerId('e'))).toEqual([1, 1]);
  });

  test('sends replaced and stored entries in one order (rule "total order")', () => {
    const keys = ['v', 'w', 'x', 'y', 'z'];
    const { source, link, other } = createSource(...keys.map((key, i) => op('a', i + 1, i + 1, key)));
    source.receive(link, request());
    expect(nextChunk(source, link)).toBe('a5 | ');
    source.receiveWrites(other, op('e', 1, 30, 'w'), op('e', 2, 31, 'z'), op('e', 3, 32, 'y', null));
    source.receiveWrites(other, op('e', 4, 33, 'w'));
    expect(readRemainingChunks(source, link)).toEqual(['a4 | ', 'a3 | ', 'a2 | ', 'a1 | a:1-1 last']);
  });

  test('cancels a delta whose replaced entries need too much memory', () => {
    const large = JSON.stringify('x'.repeat(6 * 2 ** 20));
    const keys = ['w', 'x', 'y', 'z'];
    const { source, link, other } = createSource();
    for (const [i, key] of keys.entries()) source.receiveWrites(other, op('a', i + 1, i + 1, key, large));
    source.receive(link, request());
    expect(nextChunk(source, link)).toBe('a4 | ');
    source.receiveWrites(other, ...keys.map((key, i) => op('e', i + 1, 30 + i, key)));
    expect(readRemainingChunks(source, link)).toEqual([]);
    expect(source.sent('cancel', link)).toMatchObject([{ reason: 'the bucket has changed too much' }]);
  });

  describe('to a requester of protocol 18, which collects tombstones during any delta', () => {
    function startDelta(durable: boolean): { source: TestReplica; link: LinkId; other: LinkId } {
      const source = new TestReplica({ durable });
      // A durable peer announces itself in this time.
      source.advance(20_000);
      const other = source.connect('O');
      source.receiveWrites(other, op('a', 1, 1, 'x'), op('a', 2, 2, 'y'));
      const link = source.connect('A', { hello: { protocol: [18, 18] } });
      source.receive(link, request());
      expect(nextChunk(source, link)).toBe('a2 | ');
      return { source, link, other };
    }

    test('a peer that is not a member sends a replaced value', () => {
      const { source, link, other } = startDelta(false);
      source.receiveWrites(other, op('e', 1, 30, 'x'));
      expect(readRemainingChunks(source, link)).toEqual(['a1 | a:1-1 last']);
    });

    test.each([
      ['deleted', [op('e', 1, 30, 'x', null)]],
      ['replaced and then deleted', [op('e', 1, 30, 'x'), op('e', 2, 31, 'x', null)]],
    ])('a peer that is not a member does not send a value that was %s', (_, writes) => {
      const { source, link, other } = startDelta(false);
      for (const write of writes) source.receiveWrites(other, write);
      expect(readRemainingChunks(source, link)).toEqual([]);
      expect(source.sent('cancel', link)).toHaveLength(1);
    });

    test('a member sends a deleted value', () => {
      const { source, link, other } = startDelta(true);
      source.receiveWrites(other, op('e', 1, 30, 'x', null));
      expect(readRemainingChunks(source, link)).toEqual(['a1 | a:1-1 last']);
    });
  });

  test('waits until the last chunk to claim a writer id that has no entries to send (rule "bounded claims")', () => {
    // Write a.1 supersedes writes c.1 and c.2. It is the oldest current write, so it is sent last.
    const { source, link } = createSource(
      op('c', 1, 1, 'k'),
      op('c', 2, 2, 'k'),
      op('a', 1, 5, 'k'),
      op('b', 1, 9, 'z'),
    );
    source.receive(link, request());
    expect(readRemainingChunks(source, link)).toEqual(['b1 | ', 'a1 | a:1-1 c:1-2 last']);
  });

  test('does not claim a superseded write early when it sends the next write of that writer (rule "bounded claims")', () => {
    // Write b.1 supersedes write a.2. Newer writes are sent first, so a.3 is sent before b.1. The requester
    // must not mark a.2 as received until b.1 arrives, so the chunk that contains a.3 must not list a.2 in
    // its `claims`.
    const { source, link } = createSource(
      op('a', 1, 1, 'x'),
      op('a', 2, 2, 'y'),
      op('b', 1, 3, 'y'),
      op('a', 3, 4, 'z'),
    );
    source.receive(link, request());
    expect(readRemainingChunks(source, link)).toEqual(['a3 | ', 'b1 | ', 'a1 | a:1-2 last']);
  });

  test('claims the writes that the sent entries superseded', () => {
    const { source, link } = createSource(
      op('a', 1, 1, 'x'),
      op('a', 2, 2, 'y'),
      op('a', 3, 3, 'z'),
      op('b', 1, 4, 'z'),
    );
    source.receive(link, request());
    expect(readRemainingChunks(source, link)).toEqual(['b1 | ', 'a2 | a:3-3', 'a1 | a:1-1 last']);
  });

  test('omits the writes that the requester already has', () => {
    const { source, link } = createSource(op('a', 1, 1, 'x'), op('a', 2, 2, 'y'), op('b', 1, 3, 'z'));
    source.receive(link, request({ vector: vector('a:1-2 c:1-9') }));
    expect(readRemainingChunks(source, link)).toEqual(['b1 | b:1-1 last']);
    source.receive(link, request({ request: 2, vector: vector('a:1-2 b:1-1') }));
    expect(readRemainingChunks(source, link)).toEqual([' |  last']);
  });

  test('sends tombstones as entries', () => {
    const { source, link } = createSource(op('a', 1, 1, 'x'), op('a', 2, 2, 'x', null));
    source.receive(link, request());
    source.handle({ kind: 'wake' });
    const [sent] = source.sent('chunk');
    const frame = sent?.frames[0];
    expect(frame?.entries[0]).toMatchObject({ key: 'x', seq: 2, value: null });
  });
});

describe('first-write-wins buckets (rule "oldest first")', () => {
  test('sends oldest first, and claims from the first seq up to the highest seq sent', () => {
    const source = new TestReplica({ buckets: { default: { policy: 'fww' } } });
    const other = source.connect('O');
    // The older write of each key wins. Write a.1 beats b.1 for key `x`, and write b.2 beats a.2 for key `y`.
    source.receiveWrites(
      other,
      op('a', 1, 1, 'x'),
      op('b', 1, 2, 'x'),
      op('b', 2, 3, 'y'),
      op('a', 2, 4, 'y'),
    );
    source.receiveWrites(other, op('a', 3, 5, 'z'));
    const link = source.connect('A');
    source.clear();
    source.receive(link, request());
    expect(readRemainingChunks(source, link)).toEqual(['a1 | ', 'b2 | b:1-1', 'a3 | a:2-3 last']);
  });
});

describe('the GC watermark (rule "watermark check")', () => {
  const raiseWatermark = (source: TestReplica, text: string): void => {
    for (const [writer, set] of vector(text).entries()) source.bucket.gcWatermark.addAll(writer, set);
  };

  test("responds with repairRequired when the requester's vector does not cover the watermark", () => {
    const { source, link } = createSource(op('a', 1, 1, 'x'), op('a', 2, 2, 'y'), op('b', 1, 3, 'z'));
    raiseWatermark(source, 'a:1-2 b:1-1');
    source.receive(link, request({ vector: vector('a:1-1') }));
    source.handle({ kind: 'wake' });
    expect(source.sent('chunk')).toEqual([]);
    expect(source.sent('repairRequired')).toMatchObject([{ request: 1 }]);
  });

  test("serves a requester if either its vector or its own watermark covers the source's watermark", () => {
    const { source, link } = createSource(op('a', 1, 1, 'x'), op('a', 2, 2, 'y'), op('b', 1, 3, 'z'));
    raiseWatermark(source, 'a:1-2');
    source.receive(link, request({ vector: vector('a:1-1'), gcWatermark: vector('a:2-2') }));
    expect(readRemainingChunks(source, link)).toEqual(['b1 | ', 'a2 | a:2-2 last']);
  });

  test('checks the watermark before every chunk, because GC may run during a delta', () => {
    const { source, link } = createSource(op('a', 1, 1, 'x'), op('b', 1, 2, 'y'), op('a', 2, 3, 'z'));
    source.receive(link, request());
    expect(nextChunk(source, link)).toBe('a2 | ');
    raiseWatermark(source, 'a:1-1');
    expect(nextChunk(source, link)).toBe('');
    expect(source.sent('repairRequired')).toHaveLength(1);
  });

  test('ignores collected writes that followed the snapshot', () => {
    const { source, link, other } = createSource(op('a', 1, 1, 'x'), op('a', 2, 2, 'y'));
    source.receive(link, request());
    expect(nextChunk(source, link)).toBe('a2 | ');
    source.receiveWrites(other, op('b', 1, 3, 'z', null));
    raiseWatermark(source, 'b:1-1');
    expect(readRemainingChunks(source, link)).toEqual(['a1 | a:1-1 last']);
  });
});

describe('writes whose timestamps are too far in the future for the requester (rule "deferred writes")', () => {
  test('skips them, then marks chunks as exact and claims nothing', () => {
    const { source, link } = createSource(op('a', 1, 1, 'x'), op('a', 2, 2, 'y'), op('b', 1, 50_000, 'x'));
    source.receive(link, request({ horizon: EPOCH + 1000 }));
    source.handle({ kind: 'wake' });
    const [first] = source.sent('chunk');
    expect(first && formatChunk(first)).toBe(' |  exact');
    expect(first?.deferredUntil).toBe(EPOCH + 50_000);
    // Write b.1 has superseded write a.1, but the source skips b.1. The requester receives neither write, so
    // it must not mark a.1 as received.
    expect(readRemainingChunks(source, link)).toEqual(['a2 |  exact last']);
  });

  test('sends what such a write replaces between two chunks', () => {
    const { source, link, other } = createSource(op('a', 1, 1, 'x'), op('a', 2, 2, 'y'));
    source.receive(link, request({ horizon: EPOCH + 1000 }));
    expect(nextChunk(source, link)).toBe('a2 | ');
    source.receiveWrites(other, op('b', 1, 50_000, 'x'));
    expect(readRemainingChunks(source, link)).toEqual(['a1 | a:1-1 last']);
  });

  test('does not rescan skipped writes, even when sending oldest first', () => {
    const storage = new CountingStore({ peerId: peerId('M'), writerId: writerId('m') });
    const settings = { deltaChunkBytes: 100, buckets: { default: { policy: 'fww' } } } as const;
    const source = new TestReplica(settings, storage);
    const other = source.connect('O');
    const futureWrites = Array.from({ length: 30 }, (_, i) => op('a', i + 1, 50_000 + i, `k${i}`));
    source.receiveWrites(other, ...futureWrites);
    const link = source.connect('A');
    source.clear();
    source.receive(link, request({ horizon: EPOCH }));
    expect(nextChunk(source, link)).toBe(' |  exact');
    storage.rowsRead = 0;
    expect(nextChunk(source, link)).toBe(' |  exact last');
    expect(storage.rowsRead).toBe(0);
  });

  test('spreads the scan of many skipped writes over several turns', () => {
    const many = Array.from({ length: 500 }, (_, i) => op('a', 2 * i + 1, 50_000 + i, `k${i}`));
    const { source, link } = createSource(...many);
    source.receive(link, request({ horizon: EPOCH }));
    source.handle({ kind: 'wake' });
    expect(source.sent('chunk')).toHaveLength(1);
    let chunks = 1;
    for (; chunks < 600; chunks++) {
      source.receive(link, { type: 'credit', request: 1, chunks: 1 });
      source.handle({ kind: 'wake' });
      const [next] = source.sent('chunk');
      expect(next?.frames).toEqual([]);
      if (next?.last) break;
    }
    expect(chunks).toBeLessThan(600);
  });
});

describe('flow control and invalid requests', () => {
  const writes = Array.from({ length: 12 }, (_, i) => op('a', i + 1, i, `k${i}`));

  test('sends no more chunks than the credit allows', () => {
    const { source, link } = createSource(...writes);
    source.receive(link, request({ credit: 2 }));
    source.advance(0);
    expect(source.sent('chunk').map(({ n }) => n)).toEqual([0, 1]);
    source.receive(link, { type: 'credit', request: 1, chunks: 1 });
    source.advance(0);
    expect(source.sent('chunk').map(({ n }) => n)).toEqual([2]);
  });

  test('caps excessive credit, and sends nothing without credit', () => {
    const { source, link } = createSource(...writes);
    source.receive(link, request({ credit: Number.MAX_SAFE_INTEGER }));
    source.receive(link, { type: 'credit', request: 1, chunks: Number.MAX_SAFE_INTEGER });
    source.advance(0);
    expect(source.sent('chunk')).toHaveLength(8);
    source.receive(link, request({ request: 2, credit: 0 }));
    source.advance(1000);
    expect(source.sent('chunk')).toHaveLength(0);
  });

  test('replaces the previous request with a new one', () => {
    const { source, link } = createSource(...writes);
    for (let i = 1; i <= 100; i++) source.receive(link, request({ request: i, credit: 1 }));
    source.advance(0);
    expect(source.sent('chunk').map((c) => c.request)).toEqual([100]);
  });

  test('handles extreme values for the vector and the horizon of a request', () => {
    const { source, link } = createSource(...writes);
    source.receive(link, request({ vector: vector(`a:1-${Number.MAX_SAFE_INTEGER} m:1-9`), horizon: 0 }));
    expect(readRemainingChunks(source, link)).toEqual([' |  last']);
    source.receive(link, request({ request: 2, horizon: Number.MAX_SAFE_INTEGER, credit: 1 }));
    expect(nextChunk(source, link)).toBe('a12 | ');
  });

  test('refuses an unknown bucket, and ends a delta on cancel or link loss', () => {
    const { source, link } = createSource(...writes);
    source.receive(link, request({ bucket: 'other' as typeof BUCKET }));
    expect(source.sent('cancel')).toEqual([
      { type: 'cancel', request: 1, reason: 'this peer does not replicate the bucket' },
    ]);
    source.receive(link, request(), { type: 'cancel', request: 1, reason: 'enough' });
    expect(readRemainingChunks(source, link)).toEqual([]);
    source.receive(link, request({ request: 2 }));
    source.handle({ kind: 'linkClosed', link, reason: 'broken' });
    expect(readRemainingChunks(source, link)).toEqual([]);
    expect(source.wakeAt).toBeGreaterThan(source.now);
  });

  test('sends nothing and does no work for a closing link', () => {
    const { source, link } = createSource(...writes);
    source.receive(link, request(), { type: 'goodbye', code: 'LEAVING', reason: 'bye' });
    source.advance(10);
    expect(source.sent('chunk')).toEqual([]);
    expect(source.replica.core.counters.deltaEntriesSent).toBe(0);
  });
});

describe('the length of a turn', () => {
  function requestTwice(): { source: TestReplica; links: LinkId[] } {
    const source = new TestReplica({ deltaChunkBytes: 2 ** 20 });
    const writes = Array.from({ length: 1100 }, (_, i) => op('a', i + 1, 5 + i, String(i).padEnd(40, 'k')));
    const other = source.connect('O');
    for (let i = 0; i < writes.length; i += 100) source.receiveWrites(other, ...writes.slice(i, i + 100));
    const links = [source.connect('A'), source.connect('B')];
    for (const link of links) source.receive(link, request({}));
    return { source, links };
  }

  test('is limited by the writes in a chunk, even if more bytes would fit', () => {
    const { source } = requestTwice();
    source.handle({ kind: 'wake' });
    expect(source.sent('chunk')[0]?.last).toBe(false);
  });

  test('is limited to one large chunk, and the requesters take turns', () => {
    const { source, links } = requestTwice();
    const countNextChunks = (): number[] => {
      source.clear();
      source.handle({ kind: 'wake' });
      return links.map((link) => source.sent('chunk', link).length);
    };
    expect(countNextChunks()).toEqual([1, 0]);
    expect(countNextChunks()).toEqual([0, 1]);
  });
});
