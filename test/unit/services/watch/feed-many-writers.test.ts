import { describe, expect, test } from '@jest/globals';
import { cursorToText } from '../../../../src/services/watch/cursor-codec.ts';
import { type FeedState, FeedReader } from '../../../../src/services/watch/feed-reader.ts';
import { type TableStore, WriterTables } from '../../../../src/services/watch/writer-tables.ts';
import { type WriterId, WRITERS_BUCKET } from '../../../../src/model/base/ids.ts';
import { Random } from '../../../../src/model/base/random.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import { highest } from '../../../../src/model/base/intervals.ts';
import type { PolicyName } from '../../../../src/model/policies/policy.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { type BucketState, openBucket } from '../../../../src/replica/core/bucket-state.ts';
import { createCounters } from '../../../../src/replica/core/replica-core.ts';
import { Turn } from '../../../../src/replica/core/turn.ts';
import { BUCKET } from '../../replica/builders.ts';
import { TestStore } from '../../replica/store.ts';

/** Builds a vector in which each of `writers` writers has made `seq` writes. */
function buildVector(writers: number, seq: number): VersionVector {
  const rows = Array.from({ length: writers }, (_, n) => [writer(n), [1, seq]] as const);
  return new VersionVector(rows);
}

/** Returns the n-th writer id. The prime factor makes neighbouring ids differ in several digits. */
const writer = (n: number): WriterId => String(n * 7919).padStart(21, 'w') as WriterId;

/**
 * Holds a single copy of the data. To simulate another peer, tests create a new `WriterTables`, which has no
 * cache and knows only the stored data.
 */
class FeedFixture implements TableStore {
  readonly store = new TestStore();
  readonly bucket: BucketState;
  readonly system = openBucket(WRITERS_BUCKET, 'lww', undefined);
  isDiskFull = false;
  time = 0;
  #stamps = 1_000_000;

  constructor(writers: number, policy: PolicyName = 'lww') {
    this.bucket = openBucket(BUCKET, policy, undefined);
    for (let n = 0; n < writers; n++) this.put(n, `k${n}`, '0');
  }

  put(
    n: number,
    key: string,
    value: string | null,
    { at = this.#nextStamp(), bucket = this.bucket } = {},
  ): void {
    const turn = new Turn({ mono: 0, wall: 0 }, this.store, createCounters());
    const writerId = writer(n);
    const seq = highest(bucket.vector.get(writer(n))) + 1;
    turn.apply(bucket, sealEntry({ writerId, seq, stamp: createStamp(at), key, value }));
    turn.cover(bucket, writerId, [seq, seq]);
    const { persist } = turn.finish(0);
    if (persist) this.store.commit(persist);
  }

  #nextStamp(): number {
    return ++this.#stamps;
  }

  readonly view = (): TestStore => this.store;
  readonly now = (): number => this.time;
  readonly write: TableStore['write'] = (ops) => {
    if (this.isDiskFull) return Promise.reject(new Error('the disk is full'));
    for (const { key, value } of ops) this.put(0, key, value, { bucket: this.system });
    return Promise.resolve();
  };

  get state(): FeedState {
    return {
      view: this.store,
      bucket: this.bucket,
      vectorRollbacks: 0,
      expiries: { emittedUpTo: 0, lastExpiredAt: 0 },
      now: () => 0,
    };
  }

  open(since: string, tables = new WriterTables(this)): FeedReader {
    return new FeedReader(this.bucket, '', since, { tables });
  }

  /** Reads the feed to the end, and resumes on a different simulated peer after each page. */
  follow(since: string, between = (): void => undefined) {
    const values = new Map<string, string | null>();
    const cursors = [since];
    let rows = 0;
    let isLast = false;
    while (!isLast) {
      const reader = this.open(cursors.at(-1) as string);
      expect(reader.isAheadOf(this.bucket)).toBe(false);
      expect(cursors.length).toBeLessThan(50);
      const page = reader.read(this.state);
      for (const { key, value } of page.rows) values.set(key, value);
      rows += page.rows.length;
      isLast = page.isLast;
      cursors.push(reader.cursor);
      if (!isLast) between();
    }
    const lengths = cursors.map(({ length }) => length);
    expect(Math.max(...lengths)).toBeLessThan(2000);
    return { values, rows, cursor: cursors.at(-1) as string };
  }
}

describe('a feed cursor of a bucket with many past writers', () => {
  test.each(['lww', 'fww'] as const)('under %s stays under 2 KB and repeats nothing', (policy) => {
    const data = new FeedFixture(2000, policy);
    const { values, rows, cursor } = data.follow('start');
    expect(values.size).toBe(2000);
    expect(rows).toBe(2000);
    expect(encodeURIComponent(cursor)).toBe(cursor);
    expect(data.follow(cursor).rows).toBe(0);
  });

  test('skips no write when inactive writers write again and old writes arrive during the scan', () => {
    const data = new FeedFixture(2000);
    const random = Random.fromNumber(1);
    let writers = 2000;
    let rounds = 0;
    const { values } = data.follow('start', () => {
      if (rounds >= 6) return;
      rounds++;
      for (let i = 0; i < 30; i++) {
        const pastWriter = random.integer(0, 1999);
        const key = `k${random.integer(0, 1999)}`;
        const value = i % 5 === 0 ? null : String(writers);
        data.put(pastWriter, key, value);
        // The timestamp of this write lies in the range that the scan has already read.
        const at = 1_000_000 + random.integer(1, 2000);
        data.put(writers, `late${writers}`, '1', { at });
        writers++;
      }
    });
    const current = [...data.store.cells(BUCKET, {})].flat();
    const getReported = (key: string) => values.get(key) ?? null;
    const skipped = current.filter(({ key, value }) => getReported(key) !== value);
    expect(skipped).toEqual([]);
  });

  test("resumes in the middle of one writer's writes, and after more than a page of new writes", () => {
    const data = new FeedFixture(100);
    for (let i = 0; i < 2000; i++) data.put(i % 3, `old${i}`, '1');
    let added = 0;
    const { values, rows } = data.follow('start', () => {
      while (added < 1500) {
        data.put(1, `new${added}`, '1');
        added++;
      }
    });
    expect(values.size).toBe(3600);
    expect(rows).toBe(3600);
  });

  test('reports a new sibling of an entry that the scan has passed', () => {
    const data = new FeedFixture(2000, 'siblings');
    const first = data.open('start');
    first.read(data.state);
    data.put(5000, 'k1999', '1', { at: 1_001_990 });
    expect(data.follow(first.cursor).values.has('k1999')).toBe(true);
  });

  test('remains valid while thousands of writers come and go', () => {
    const data = new FeedFixture(100);
    const tables = new WriterTables(data);
    const { cursor } = data.open('now', tables);
    for (let n = 100; n < 1500; n++) {
      data.put(n, `k${n}`, '0');
      if (n % 10 === 0) expect(data.open('now', tables).cursor.length).toBeLessThan(1000);
    }
    expect(data.follow(cursor).rows).toBe(1400);
  });

  test('waits if the peer lacks the writer table that the cursor refers to, or has a wrong table', () => {
    const issuer = new FeedFixture(100);
    const other = new FeedFixture(100);
    const reader = other.open(issuer.open('now').cursor);
    expect(reader.isAheadOf(other.bucket)).toBe(true);
    const [table] = [...issuer.store.cells(WRITERS_BUCKET, {})].flat();
    if (!table) throw new Error('no writer table was stored');
    const { key, value } = table;
    const wrong = JSON.parse(String(value)) as { rows: unknown[] };
    const truncated = JSON.stringify({ ...wrong, rows: wrong.rows.slice(1) });
    other.put(0, key, truncated, { bucket: other.system });
    expect(reader.isAheadOf(other.bucket)).toBe(true);
    other.put(0, key, value, { bucket: other.system });
    expect(reader.isAheadOf(other.bucket)).toBe(false);
  });

  test('lists all writers if the table cannot be stored', async () => {
    const data = new FeedFixture(100);
    data.isDiskFull = true;
    const reader = data.open('now');
    await reader.storing;
    expect(data.open(reader.cursor).isAheadOf(data.bucket)).toBe(false);
  });
});

describe('writer tables', () => {
  test('are not created for a small number of writers, and are not created twice for the same writers', () => {
    const few = new FeedFixture(24);
    few.follow('start');
    expect(few.system.permanentKeys).toBe(0);
    const many = new FeedFixture(2000);
    for (let i = 0; i < 3; i++) many.follow('start');
    expect(many.system.permanentKeys).toBe(1);
  });

  test('are never created from the cursor of a client', () => {
    const data = new FeedFixture(0);
    const forged = buildVector(500, 2 ** 50);
    const cursor = {
      covered: forged,
      gcWatermark: forged,
      initial: forged,
      expiry: { upTo: 0 },
      reader: { kind: 'feed' },
    } as const;
    const reader = data.open(cursorToText({ bucket: BUCKET, prefix: '' }, cursor));
    expect(reader.isAheadOf(data.bucket)).toBe(true);
    const tableMarker = '*';
    expect(reader.cursor).not.toContain(tableMarker);
    expect(data.system.permanentKeys).toBe(0);
    expect(data.bucket.vector.size).toBe(0);
  });

  test('are rate-limited while the same writers keep writing', () => {
    const data = new FeedFixture(0);
    const tables = new WriterTables(data);
    for (let seq = 1; seq < 100; seq++) {
      tables.select(BUCKET, buildVector(200, seq));
    }
    expect(data.system.permanentKeys).toBe(33);
  });

  test('are deleted two generations later', () => {
    const data = new FeedFixture(0);
    const tables = new WriterTables(data);
    const names = Array.from({ length: 9 }, (_, i) => {
      const vector = buildVector(17_000, i + 1);
      return tables.select(BUCKET, vector)?.name ?? '';
    });
    const later = new WriterTables(data);
    const findTable = (i: number) => later.resolve(BUCKET, names[i] as string);
    expect(findTable(3)).toBeUndefined();
    expect(findTable(4)).toBeDefined();
    expect(findTable(8)).toBeDefined();
  });
});
