import { describe, expect, test } from '@jest/globals';
import { type FeedState, FeedReader } from '../../../../src/services/watch/feed-reader.ts';
import { isPartialCursor } from '../../../../src/contract/types/watch-and-topic-events.ts';
import { joinCursors, splitCursor } from '../../../../src/services/watch/sharded-feed.ts';
import { BUCKET, TestReplica } from '../../replica/builders.ts';

const buildBatch = (name: string, count: number) =>
  Array.from({ length: count }, (_, i) => [`${name}${i}`, 'v'] as const);

const getFeedState = ({ storage, bucket }: TestReplica): FeedState => ({
  view: storage,
  bucket,
  vectorRollbacks: 0,
  expiries: { emittedUpTo: 0, lastExpiredAt: 0 },
  now: () => 0,
});

/**
 * Returns the keys of each page. If `isResumed` is true, each page is read by a new reader that resumes from
 * the previous page's cursor.
 */
function readPages(subject: TestReplica, since: string, { isResumed }: { isResumed: boolean }): string[][] {
  const pages: string[][] = [];
  let reader = new FeedReader(subject.bucket, '', since);
  for (;;) {
    const { rows, isLast } = reader.read(getFeedState(subject));
    pages.push(rows.map(({ key }) => key));
    if (isLast) return pages;
    if (isResumed) reader = new FeedReader(subject.bucket, '', reader.cursor);
  }
}

test('neither a page of the feed nor a cursor ever ends in the middle of a batch', () => {
  const subject = new TestReplica();
  for (const name of ['a', 'b', 'c']) subject.write(...buildBatch(name, 900));
  subject.write(['b0', 'overwritten']);
  const pages = readPages(subject, 'start', { isResumed: true });
  // Newest first: the overwrite with batch c, then the rest of batch b, then batch a.
  expect(pages.map((keys) => keys.length)).toEqual([901, 899, 900]);
  expect(pages[0]).toContain('b0');
});

test('a delete whose tombstone was collected is in the same page as its batch', () => {
  const subject = new TestReplica({ durable: true });
  subject.write(['old', 'v']);
  const { cursor } = new FeedReader(subject.bucket, '', 'now');
  subject.write(['old', null], ['new', 'v']);
  subject.write(...buildBatch('later', 900));
  subject.advance(60_000);
  expect(subject.storage.get(BUCKET, 'old')).toEqual([]);
  const pages = readPages(subject, cursor, { isResumed: false });
  expect(pages.at(-1)).toEqual(['old', 'new']);
});

describe('a batch whose key was renewed 5 MiB later', () => {
  function writeAndRenew(subject: TestReplica, y: string | null): void {
    subject.write(['x', 'batch'], ['y', y]);
    for (let i = 0; i < 80; i++) subject.write([`filler${i}`, 'v'.repeat(64 * 1024)]);
    subject.handle({ kind: 'writes', writes: [{ bucket: BUCKET, ops: [{ key: 'x', touch: true }] }] });
  }

  test.each(['batch', null])('keeps the cursors of resumed readers partial until y is %s', (y) => {
    const subject = new TestReplica({ durable: true });
    subject.write(['y', 'old']);
    let { cursor } = new FeedReader(subject.bucket, '', 'now');
    subject.write(...buildBatch('earlier', 900));
    writeAndRenew(subject, y);
    subject.advance(60_000);
    const pages: string[][] = [];
    do {
      const reader = new FeedReader(subject.bucket, '', cursor);
      const page = reader.read(getFeedState(subject));
      pages.push(page.rows.map(({ key }) => key));
      cursor = reader.cursor;
    } while (isPartialCursor(cursor));
    expect(pages).toHaveLength(3);
    expect(pages[0]).toContain('x');
    expect(pages[2]).toContain('y');
  });

  test('makes the cursor of a sharded feed partial', () => {
    const subject = new TestReplica();
    writeAndRenew(subject, 'batch');
    const reader = new FeedReader(subject.bucket, '', 'start');
    reader.read(getFeedState(subject));
    const joined = joinCursors(BUCKET, [reader.cursor, 'start']);
    expect(isPartialCursor(joined)).toBe(true);
    expect(splitCursor(BUCKET, 2, joined)).toEqual([reader.cursor, 'start']);
  });
});
