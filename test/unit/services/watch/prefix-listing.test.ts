import { expect, jest, test } from '@jest/globals';
import { type FeedPage, type FeedState, FeedReader } from '../../../../src/services/watch/feed-reader.ts';
import { BUCKET, op, push, TestReplica } from '../../replica/builders.ts';

const PREFIX = 'p/';
const KEYS = 6000;
/** A fifth of the keys have the prefix, which takes two steps to list and several pages to read. */
const getKey = (i: number): string => (i % 5 === 0 ? `${PREFIX}${i}` : `other${i}`);

function createSubject(policy: 'lww' | 'fww' = 'lww'): TestReplica {
  const subject = new TestReplica({ buckets: { [BUCKET]: { policy } } });
  for (let from = 0; from < KEYS; from += 100) {
    subject.write(...Array.from({ length: 100 }, (_, i) => [getKey(from + i), 'v'.repeat(100)] as const));
  }
  return subject;
}

const getState = ({ storage, bucket }: TestReplica): FeedState => ({
  view: storage,
  bucket,
  vectorRollbacks: 0,
  expiries: { emittedUpTo: 0, lastExpiredAt: 0 },
  now: () => 0,
});

const readPage = (subject: TestReplica, reader: FeedReader): FeedPage => reader.read(getState(subject));

test('a feed of a prefix reads no other writes, and frees its listing', () => {
  const subject = createSubject();
  const scans = jest.spyOn(subject.storage, 'dots');
  const listings = { writes: 0 };
  const page = readPage(subject, new FeedReader(subject.bucket, 'p/599', 'start', { listings }));
  expect(page.rows.map(({ key }) => key)).toEqual(['p/5990', 'p/5995']);
  expect(page.isLast).toBe(true);
  expect(scans).not.toHaveBeenCalled();
  expect(listings.writes).toBe(0);
});

test.each([
  ['lww', false],
  ['lww', true],
  ['fww', false],
  ['fww', true],
] as const)('%s, resumed: %s: writes between the steps arrive exactly once', (policy, isResumed) => {
  const subject = createSubject(policy);
  const link = subject.connect('a');
  const listings = { writes: 0 };
  let seq = 0;
  const disturb = (): void => {
    seq++;
    // The remote writes are older than the listed ones, and the local ones are newer.
    subject.receive(link, push(op('a', seq, seq - 1000, `${PREFIX}remote${seq}`)));
    subject.write([`${PREFIX}local${seq}`, 'v']);
    if (policy === 'lww') subject.write([getKey(seq * 500), 'new'], [getKey(KEYS - seq * 5), null]);
  };
  let reader = new FeedReader(subject.bucket, PREFIX, 'start', { listings });
  expect(readPage(subject, reader)).toEqual({ rows: [], isLast: false });
  const versions: string[] = [];
  const copy = new Map<string, string | null>();
  for (;;) {
    disturb();
    const { rows, isLast } = readPage(subject, reader);
    versions.push(...rows.map(({ version }) => version));
    for (const { key, value } of rows) copy.set(key, value);
    if (isLast) break;
    if (!isResumed || rows.length === 0) continue;
    reader.close();
    reader = new FeedReader(subject.bucket, PREFIX, reader.cursor, { listings });
  }
  const stored = [...subject.storage.cells(subject.bucket.name, { prefix: PREFIX })].flat();
  expect(Object.fromEntries(copy)).toEqual(Object.fromEntries(stored.map(({ key, value }) => [key, value])));
  expect(copy.has(`${PREFIX}remote2`)).toBe(true);
  expect(new Set(versions).size).toBe(versions.length);
  expect(listings.writes).toBe(0);
});

test('a feed scans the bucket if other listings use all the memory', () => {
  const subject = createSubject();
  const listings = { writes: Number.MAX_SAFE_INTEGER };
  const page = readPage(subject, new FeedReader(subject.bucket, 'p/599', 'start', { listings }));
  expect(page.rows).toHaveLength(2);
  expect(page.isLast).toBe(false);
});
