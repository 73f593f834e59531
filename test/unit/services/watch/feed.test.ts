import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { raiseFloor, splitFloor } from '../../../../src/contract/cursor-floor.ts';
import { streamChanges } from '../../../../src/services/watch/stream-changes.ts';
import { mergeFeeds } from '../../../../src/services/watch/sharded-feed.ts';
import { cursorFromText, cursorToText } from '../../../../src/services/watch/cursor-codec.ts';
import { ChangeBuffer, type StartWatch } from '../../../../src/services/watch/change-buffer.ts';
import type { Watcher } from '../../../../src/services/watch/watchers.ts';
import { FeedProgress } from '../../../../src/services/watch/feed-progress.ts';
import { type FeedState, FeedReader } from '../../../../src/services/watch/feed-reader.ts';
import type { FeedBatch, RowChange } from '../../../../src/contract/types/watch-and-topic-events.ts';
import type { BucketName, WriterId } from '../../../../src/model/base/ids.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import { STAMP_ZERO } from '../../../../src/model/timestamp.ts';
import type { StoredBucket, StoreView } from '../../../../src/replica/state/store-interface.ts';
import { openBucket } from '../../../../src/replica/core/bucket-state.ts';
import { RumeurError } from '../../../../src/model/base/errors.ts';

const A = 'A-writer_000000000000' as WriterId;
const B = 'zzzzzzzzzzzzzzzzzzzzz' as WriterId;
const EMPTY: StoreView = { get: () => [], dots: () => [], collectable: () => [], cells: () => [] };

function buildFeedState(vector: VersionVector, gcWatermark = new VersionVector()): FeedState {
  const stored = { vector, gcWatermark } as StoredBucket;
  return {
    view: EMPTY,
    bucket: openBucket('b' as BucketName, 'lww', stored),
    vectorRollbacks: 0,
    expiries: { emittedUpTo: 0, lastExpiredAt: 0 },
    now: () => 0,
  };
}

const SCOPE = { bucket: 'b', prefix: 'p' };
const NONE = new VersionVector();
const PLAIN = { expiry: { upTo: 0 }, reader: { kind: 'feed' } } as const;
const upTo = (seq: number): VersionVector => new VersionVector([[A, [1, seq]]]);
const resumeFrom = (covered: VersionVector, gcWatermark = NONE): FeedReader =>
  new FeedReader(
    buildFeedState(NONE).bucket,
    SCOPE.prefix,
    cursorToText(SCOPE, { ...PLAIN, covered, gcWatermark, initial: NONE }),
  );

describe('a cursor', () => {
  test('is short, survives a round trip, and is rejected if modified', () => {
    const covered = new VersionVector([
      [A, [1, 5, 9, 2 ** 40]],
      [B, [3, 3]],
    ]);
    const text = cursorToText(SCOPE, {
      ...PLAIN,
      covered,
      gcWatermark: new VersionVector([[B, [1, 3]]]),
      initial: upTo(7),
    });
    const read = cursorFromText(SCOPE, text);
    expect(read?.covered.toText()).toBe(covered.toText());
    // The other two vectors keep only the writes that `covered` lacks.
    expect(read?.gcWatermark.toText()).toBe(`${B}:1-2;`);
    expect(read?.initial.toText()).toBe(`${A}:6-7;`);
    expect(text.length).toBeLessThan(150);
    expect(encodeURIComponent(text)).toBe(text);
    for (const wrong of [text.slice(1), `${text}a`, text.replace('~', ''), text.replaceAll('!', '')]) {
      expect(() => cursorFromText(SCOPE, wrong)).toThrow('invalid cursor');
    }
    expect(() => cursorFromText({ ...SCOPE, bucket: 'c' }, text)).toThrow('belongs to the bucket "b"');
    expect(() => cursorFromText({ ...SCOPE, prefix: '' }, text)).toThrow('belongs to another prefix');
  });
});

describe('a cursor with a floor', () => {
  const toCursor = (seq: number): string => resumeFrom(upTo(seq)).cursor;
  const open = (cursor: string): FeedReader =>
    new FeedReader(buildFeedState(NONE).bucket, SCOPE.prefix, cursor);

  test('is ahead of a peer that has its position, but not its floor', () => {
    const reader = open(raiseFloor(toCursor(2), toCursor(5)));
    expect(reader.isAheadOf(buildFeedState(upTo(4)).bucket)).toBe(true);
    expect(reader.isAheadOf(buildFeedState(upTo(5)).bucket)).toBe(false);
  });

  test('is what a durable consumer receives during a scan', () => {
    const { bucket } = buildFeedState(upTo(9));
    const progress = new FeedProgress(SCOPE, bucket, toCursor(2), {});
    progress.reader = { kind: 'consumer', caughtUpAt: 0 };
    progress.advance(bucket, { key: 'p', writerId: A, seq: 9, stamp: STAMP_ZERO, value: null, check: 0 });
    const resumed = open(progress.toText());
    expect(resumed.isAheadOf(buildFeedState(upTo(8)).bucket)).toBe(true);
  });

  test('keeps only the latest floor', () => {
    const first = raiseFloor(toCursor(2), toCursor(5));
    const later = raiseFloor(toCursor(3), toCursor(6));
    expect(splitFloor(raiseFloor(first, later))).toEqual({ floor: toCursor(6), position: toCursor(2) });
  });

  test('has a floor that includes each page, until the scan has finished', () => {
    const { bucket } = buildFeedState(upTo(9));
    const progress = new FeedProgress(SCOPE, bucket, raiseFloor(toCursor(2), toCursor(5)), {});
    progress.advance(bucket, { key: 'p', writerId: A, seq: 9, stamp: STAMP_ZERO, value: null, check: 0 });
    expect(splitFloor(progress.toText()).floor).toBe(toCursor(9));
    progress.advance(bucket, undefined);
    expect(splitFloor(progress.toText()).floor).toBeUndefined();
  });
});

describe('FeedReader', () => {
  test('resumes only if its cursor covers all collected deletes', () => {
    const collectedUpTo5 = buildFeedState(upTo(9), upTo(5));
    expect(resumeFrom(upTo(5)).read(collectedUpTo5)).toEqual({ rows: [], isLast: true });
    const collectedUpTo6 = buildFeedState(upTo(9), upTo(6));
    expect(() => resumeFrom(upTo(5)).read(collectedUpTo6)).toThrow(
      expect.objectContaining({ code: 'CURSOR_EXPIRED' }),
    );
    // This read succeeds although the cursor does not include the garbage-collected write. The reason is that
    // the write had already been garbage-collected on the peer that issued the cursor.
    resumeFrom(upTo(5), upTo(6)).read(collectedUpTo6);
  });

  test('reports collected deletes while they are still among the recent tombstones', () => {
    const state = buildFeedState(upTo(20_000));
    const { removals, gcWatermark } = state.bucket;
    const drop = (seq: number): void => {
      removals.add({ key: `p${seq}`, writerId: A, seq, stamp: STAMP_ZERO, expiredAt: 0 });
      gcWatermark.add(A, 1, seq);
    };
    drop(7);
    drop(8);
    expect(resumeFrom(upTo(7)).read(state).rows).toMatchObject([{ key: 'p8', value: null }]);
    const late = resumeFrom(upTo(7));
    for (let seq = 9; seq < 10_009; seq++) drop(seq);
    expect(() => late.read(state)).toThrow(expect.objectContaining({ code: 'CURSOR_EXPIRED' }));
    expect(resumeFrom(upTo(10_007)).read(state).rows).toMatchObject([{ key: 'p10008' }]);
  });

  test('fails if the history has forgotten a value that expired after the cursor', () => {
    const state = buildFeedState(upTo(5));
    state.bucket.removals.addForgotten({ dots: upTo(5), expiredUpTo: 1 });
    expect(() => resumeFrom(upTo(5)).read(state)).toThrow('values that expired after it');
  });

  test('does not scan the writes of other keys when it follows a prefix', async () => {
    let scans = 0;
    const entry = { key: 'p1', writerId: A, seq: 500, stamp: STAMP_ZERO, value: null, check: 0 };
    const dots = (): never[] => {
      scans++;
      return [];
    };
    const state = { ...buildFeedState(upTo(4)), view: { ...EMPTY, get: () => [entry], dots } };
    const listeners: ((row: RowChange) => void)[] = [];
    const watch: StartWatch = ({ listener }) => {
      listeners.push(listener);
      return () => undefined;
    };
    const feed = streamChanges(
      { readState: () => state, watch },
      resumeFrom(upTo(4)),
      AbortSignal.timeout(5000),
    );
    await feed.next();
    state.bucket.vector.add(A, 5, 1000);
    for (const listener of listeners) {
      listener({ bucket: 'b', key: 'p1', value: null, version: `${A}.500`, timestamp: '' });
    }
    const { value } = (await feed.next()) as { value: unknown };
    expect(scans).toBe(0);
    expect(value).toMatchObject({ rows: [{ key: 'p1' }], cursor: resumeFrom(upTo(1000)).cursor });
  });

  test('waits for a limited time if the peer lacks writes that the cursor covers', async () => {
    const state = buildFeedState(upTo(4));
    const source = { readState: () => state, watch: () => () => undefined };
    const { signal } = new AbortController();
    const first = streamChanges(source, resumeFrom(upTo(5)), signal).next();
    state.bucket.vector.add(A, 5, 5);
    expect((await first).value).toMatchObject({ rows: [], isUpToDate: true });
    const waitMs = 60;
    const ahead = streamChanges(source, resumeFrom(upTo(6)), signal, waitMs);
    await expect(ahead.next()).rejects.toMatchObject({
      code: 'CURSOR_EXPIRED',
      details: { reason: 'behind' },
    });
  });

  test('gives a durable consumer a batch only after a flush, and fails if the flush fails', async () => {
    const state = buildFeedState(upTo(4));
    const whenFlushed = (): Promise<void> => Promise.reject(new Error('the disk has failed'));
    const source = { readState: () => state, watch: () => () => undefined, whenFlushed };
    const reader = { kind: 'consumer', caughtUpAt: 0 } as const;
    const since = cursorToText(SCOPE, { ...PLAIN, covered: NONE, gcWatermark: NONE, initial: NONE, reader });
    const { signal } = new AbortController();
    await streamChanges(source, resumeFrom(NONE), signal).next();
    const durable = streamChanges(source, new FeedReader(state.bucket, SCOPE.prefix, since), signal);
    await expect(durable.next()).rejects.toThrow('the disk has failed');
  });

  test('is notified when the buffer has dropped expirations', () => {
    let emit: Watcher['listener'] = () => undefined;
    const buffer = new ChangeBuffer(({ listener }) => {
      emit = listener;
      return () => undefined;
    });
    const removal = { key: 'p', writerId: A, seq: 1, stamp: STAMP_ZERO, expiredAt: 1 };
    expect(buffer.take().hasGap).toBe(true);
    expect(buffer.take().hasGap).toBe(false);
    for (let i = 0; i <= 20_000; i++) {
      emit({ bucket: 'b', key: 'p', value: null, version: `${A}.1`, timestamp: '', expiresAt: 1 }, removal);
    }
    expect(buffer.take().hasGap).toBe(true);
    expect(buffer.take().hasGap).toBe(false);
  });
});

describe('a feed that was up to date', () => {
  const ROW = { bucket: 'b', key: 'p', value: null, version: `${A}.1`, timestamp: '' };
  afterEach(() => void jest.restoreAllMocks());

  /** Returns the kinds of batches for these reads. The consumer takes `msPerBatch` for each batch. */
  async function follow(reads: ('more' | 'last' | 'unreadable')[], msPerBatch: number): Promise<string[]> {
    let now = 0;
    jest.spyOn(performance, 'now').mockImplementation(() => now);
    const reader = resumeFrom(NONE);
    const remaining = ['last', ...reads];
    jest.spyOn(reader, 'read').mockImplementation(() => {
      const read = remaining.shift();
      if (read === 'unreadable') throw new RumeurError('CATCHING_UP', 'planted');
      return { rows: [ROW], isLast: read === 'last' };
    });
    const source = { readState: () => buildFeedState(NONE), watch: () => () => undefined };
    const kinds: string[] = [];
    for await (const batch of streamChanges(source, reader, new AbortController().signal)) {
      if (batch.isInterrupted) kinds.push('interrupted');
      else kinds.push(batch.isUpToDate ? 'up to date' : 'rows');
      if (remaining.length === 0) break;
      now += msPerBatch;
    }
    return kinds.slice(1);
  }

  test('reports an unreadable copy once, and then its recovery', async () => {
    expect(await follow(['unreadable', 'unreadable', 'last'], 0)).toEqual(['interrupted', 'up to date']);
  });

  test('reports a lasting backlog once, and then its end', async () => {
    const kinds = await follow(['more', 'more', 'more', 'last'], 600);
    expect(kinds).toEqual(['rows', 'rows', 'interrupted', 'rows', 'up to date']);
  });

  test('reports only the end of a short backlog', async () => {
    const kinds = await follow(['more', 'last', 'more', 'last', 'last'], 600);
    expect(kinds).toEqual(['rows', 'up to date', 'rows', 'up to date', 'rows']);
  });

  test('reports a lasting backlog also inside a batch', async () => {
    jest.spyOn(FeedReader.prototype, 'isPartial', 'get').mockReturnValueOnce(false).mockReturnValue(true);
    expect(await follow(['more', 'more', 'more'], 600)).toEqual(['rows', 'rows', 'interrupted', 'rows']);
  });
});

test('the merged feed of a view reaches a state, although its shards take turns at having a backlog', async () => {
  const rows = [{ bucket: 'b', key: 'p', value: null, version: `${A}.1`, timestamp: '' }];
  async function* readShard(firstPage: number): AsyncGenerator<FeedBatch> {
    for (let page = firstPage; page < 40; page++) {
      await nextTurn();
      const isLast = page % 4 === 0;
      yield { rows, cursor: isLast ? 'last' : 'more', isUpToDate: isLast, hasMore: !isLast };
    }
  }
  const cursors = ['start', 'start'];
  const states = new Set<string>();
  for await (const { hasMore } of mergeFeeds('b', cursors, [readShard(1), readShard(3)], 'view')) {
    if (!hasMore) states.add(cursors.join());
  }
  expect(states).toEqual(new Set(['last,last']));
});

test('a reader that meets an expired value waits until the peer has reported all expiries of that time', () => {
  const entry = sealEntry({
    key: 'p1',
    writerId: A,
    seq: 1,
    stamp: STAMP_ZERO,
    value: '1',
    meta: { expiresAt: 5 },
  });
  const view = { ...EMPTY, get: () => [entry], dots: () => [entry] };
  const state = { ...buildFeedState(upTo(1)), view, now: () => 5 };
  const reader = new FeedReader(state.bucket, SCOPE.prefix, 'start');
  expect(reader.read({ ...state, expiries: { ...state.expiries, nextAt: 5 } }).isLast).toBe(false);
  expect(reader.read(state).isLast).toBe(true);
});
