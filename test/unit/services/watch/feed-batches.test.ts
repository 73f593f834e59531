import { expect, test } from '@jest/globals';
import { type FeedState, FeedReader } from '../../../../src/services/watch/feed-reader.js';
import { BUCKET, Subject } from '../../replica/builders.js';

const batchOf = (name: string, count: number) =>
  Array.from({ length: count }, (_, i) => [`${name}${i}`, 'v'] as const);

const presentOf = ({ storage, bucket }: Subject): FeedState => ({
  view: storage,
  bucket,
  vectorRollbacks: 0,
  repairRemoved: 0,
  now: () => 0,
});

/** Returns the keys of each page. Every page is read from the cursor of the one before, or by one reader. */
function readPages(subject: Subject, since: string, isResumed: boolean): string[][] {
  const pages: string[][] = [];
  for (let reading = new FeedReader(subject.bucket, '', since); ;) {
    const { rows, isLast } = reading.read(presentOf(subject));
    pages.push(rows.map(({ key }) => key));
    if (isLast) return pages;
    if (isResumed) reading = new FeedReader(subject.bucket, '', reading.cursor);
  }
}

test('a page of the feed, and so a cursor, never ends inside a batch', () => {
  const subject = new Subject();
  for (const name of ['a', 'b', 'c']) subject.write(...batchOf(name, 900));
  subject.write(['b0', 'overwritten']);
  const pages = readPages(subject, 'start', true);
  expect(pages.map((keys) => keys.length)).toEqual([901, 899, 900]);
  expect(pages[0]).toContain('b0');
});

test('a delete whose tombstone is gone comes in the page of its batch', () => {
  const subject = new Subject({ durable: true });
  subject.write(['old', 'v']);
  const { cursor } = new FeedReader(subject.bucket, '', 'now');
  subject.write(['old', null], ['new', 'v']);
  subject.write(...batchOf('later', 900));
  subject.pass(60_000);
  expect(subject.storage.get(BUCKET, 'old')).toEqual([]);
  expect(readPages(subject, cursor, false).at(-1)).toEqual(['old', 'new']);
});
