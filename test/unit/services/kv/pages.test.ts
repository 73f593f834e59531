import { describe, expect, test } from '@jest/globals';
import { MAX_SKIPPED_CELLS } from '../../../../src/services/kv/reads/page-builder.ts';
import { closedError } from '../../../../src/runtime/replica-loop.ts';
import { Reader } from '../../../../src/services/kv/reads/reader.ts';
import type { Page, Row, ScanRange } from '../../../../src/contract/types/rows.ts';
import { toGroupedCaller } from '../../../../src/model/base/fair-share.ts';
import { MAX_CELLS_PER_TURN } from '../../../../src/services/kv/reads/set-reader.ts';
import type { RumeurError } from '../../../../src/model/base/errors.ts';
import type { BucketName, WriterId } from '../../../../src/model/base/ids.ts';
import type { Cell } from '../../../../src/model/cell.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import { toSetMemberKey } from '../../../../src/model/policies/set.ts';
import type { PolicyName } from '../../../../src/model/policies/policy.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import { openBucket } from '../../../../src/replica/core/bucket-state.ts';
import type { StoreView } from '../../../../src/replica/state/store-interface.ts';

const WRITER_ID = 'writer-00000000000000' as WriterId;

/** Sorted keys with their values. `null` is a tombstone. */
type Content = readonly (readonly [key: string, value: string | null])[];

const getKey = (cell: Cell = []): string => cell[0]?.key ?? '';

function firstAtOrAbove(cells: readonly Cell[], key: string): number {
  let low = 0;
  let high = cells.length;
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (getKey(cells[middle]) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * Opens a reader on `content`. Also tracks the largest number of stored keys that the reader visits in one
 * iteration of the event loop.
 */
function open(policy: PolicyName, content: Content) {
  const cells = content.map(([key, value], i): Cell => [
    sealEntry({
      writerId: WRITER_ID,
      seq: i + 1,
      stamp: createStamp(i + 1),
      key,
      value,
    }),
  ]);
  const visited = { inThisTurn: 0, max: 0 };
  const endTurn = (): void => {
    visited.inThisTurn = 0;
  };
  const view: StoreView = {
    get: (_bucket, key) => cells.find(([first]) => first?.key === key) ?? [],
    *cells(_bucket, { prefix = '', after = '' }) {
      const from = after > prefix ? after : prefix;
      for (let i = firstAtOrAbove(cells, from); i < cells.length; i++) {
        const cell = cells[i] ?? [];
        const key = getKey(cell);
        if (key <= after) continue;
        if (!key.startsWith(prefix)) return;
        // The first visit of a turn schedules the reset of the count.
        if (visited.inThisTurn === 0) setImmediate(endTurn);
        visited.inThisTurn++;
        visited.max = Math.max(visited.max, visited.inThisTurn);
        yield cell;
      }
    },
    dots: () => [],
    collectable: () => [],
  };
  let closed: RumeurError | undefined;
  return {
    reader: new Reader(view, Date.now, () => closed),
    close: () => {
      closed = closedError();
    },
    bucket: openBucket('b' as BucketName, policy, undefined),
    visited,
  };
}

const buildKeys = (count: number, name: (i: number) => string): string[] =>
  Array.from({ length: count }, (_, i) => name(i));
const digits = (i: number): string => String(i).padStart(6, '0');
const tombstones = (keys: readonly string[]): Content => keys.map((key) => [key, null]);

/** Reads all pages. */
async function readAllPages<T>(
  read: (position: { after?: string }) => Page<T> | Promise<Page<T>>,
): Promise<(readonly T[])[]> {
  const pages: (readonly T[])[] = [];
  let after: string | undefined;
  do {
    const position = after === undefined ? {} : { after };
    const page: Page<T> = await read(position);
    pages.push(page.rows);
    after = page.after;
    await new Promise((resolve) => setImmediate(resolve));
  } while (after !== undefined);
  return pages;
}

const formatRow = ({ key, value }: Row): string => `${key}=${value}`;

describe('a scan over many deleted keys', () => {
  const deletedCount = 3 * MAX_SKIPPED_CELLS;
  const content: Content = [
    ['a', '1'],
    ...tombstones(buildKeys(deletedCount, (i) => `d${digits(i)}`)),
    ['e', '2'],
    ['f', '3'],
  ];

  test.each(['lww', 'siblings', 'counter'] as const)(
    'is split into several pages in a %s bucket',
    async (policy) => {
      const toCounterTotal = (value: string | null) => (value === null ? null : `[${value},0]`);
      const totals: Content = content.map(([key, value]) => [key, toCounterTotal(value)]);
      const stored = policy === 'counter' ? totals : content;
      const { reader, bucket, visited } = open(policy, stored);
      const range: ScanRange = { limit: 1000 };
      const pages = await readAllPages((position) => reader.scan(bucket, { ...range, ...position }));
      expect(pages.map((rows) => rows.map(formatRow))).toEqual([['a=1'], [], ['e=2', 'f=3']]);
      expect(visited.max).toBeLessThanOrEqual(MAX_SKIPPED_CELLS + 4);
    },
  );

  test('resumes after the last row when a page reaches its limit', async () => {
    const { reader, bucket } = open('lww', [
      ['a', '1'],
      ['b', '2'],
      ['c', null],
      ['d', '3'],
    ]);
    expect(await reader.scan(bucket, { limit: 2 })).toMatchObject({
      rows: [{ key: 'a' }, { key: 'b' }],
      after: 'c',
    });
    const rest = await reader.scan(bucket, { limit: 2, after: 'c' });
    expect(rest).toEqual({ rows: [expect.objectContaining({ key: 'd' })] });
  });

  test('has no further page when only deleted keys follow', async () => {
    const { reader, bucket } = open('lww', [
      ['a', '1'],
      ['b', null],
    ]);
    expect(await reader.scan(bucket, { limit: 1 })).toEqual({
      rows: [expect.objectContaining({ key: 'a' })],
    });
  });
});

describe('a set with many removed members', () => {
  const deletedCount = 3 * MAX_CELLS_PER_TURN;
  const content: Content = [
    [toSetMemberKey('k', 'a'), 'true'],
    ...tombstones(buildKeys(deletedCount, (i) => toSetMemberKey('k', `m${digits(i)}`))),
    [toSetMemberKey('k', 'z'), 'true'],
    ...tombstones(buildKeys(deletedCount, (i) => toSetMemberKey('l', digits(i)))),
    [toSetMemberKey('l', 'z'), 'true'],
    [toSetMemberKey('m', 'x'), 'true'],
  ];

  test('returns its members in several pages', async () => {
    const { reader, bucket, visited } = open('set', content);
    const pages = await readAllPages((position) => reader.members(bucket, 'k', { limit: 10, ...position }));
    expect(pages).toEqual([['a'], [], ['z']]);
    expect(visited.max).toBeLessThanOrEqual(MAX_SKIPPED_CELLS + 2);
  });

  test('appears once in the key list, even if a page ends inside it', async () => {
    const { reader, bucket, visited } = open('set', content);
    const range: ScanRange = { limit: 10, keysOnly: true };
    const pages = await readAllPages((position) => reader.scan(bucket, { ...range, ...position }));
    expect(pages.flat().map(({ key }) => key)).toEqual(['k', 'l', 'm']);
    expect(pages.length).toBeGreaterThan(2);
    expect(visited.max).toBeLessThanOrEqual(MAX_SKIPPED_CELLS + 4);
  });

  test('is read as one value over several turns', async () => {
    const { reader, bucket, visited } = open('set', content);
    const value = reader.read(bucket, 'k');
    expect(value).toBeInstanceOf(Promise);
    expect(await value).toBe('["a","z"]');
    const rows = await readAllPages((position) => reader.scan(bucket, { limit: 10, ...position }));
    expect(rows.flat().map(formatRow)).toEqual(['k=["a","z"]', 'l=["z"]', 'm=["x"]']);
    // The scan has two phases: it first finds the sets, and then reads the members of each set. The maximum
    // number of stored keys that it visits is therefore the sum of two limits.
    expect(visited.max).toBeLessThanOrEqual(MAX_SKIPPED_CELLS + MAX_CELLS_PER_TURN + 10);
  });

  test('a scan of many small sets also takes several turns', async () => {
    const many = buildKeys(3 * MAX_CELLS_PER_TURN, (i) => toSetMemberKey(digits(i), 'x'));
    const sets: Content = many.map((key) => [key, 'true']);
    const { reader, bucket, visited } = open('set', sets);
    const { rows } = await reader.scan(bucket, { limit: 2.5 * MAX_CELLS_PER_TURN });
    expect(rows).toHaveLength(2.5 * MAX_CELLS_PER_TURN);
    // This test allows the scan to visit more keys per event loop iteration, because the scan finds all the
    // requested keys in its first iteration.
    expect(visited.max).toBeLessThanOrEqual(3.5 * MAX_CELLS_PER_TURN + 4);
  });

  test('a small set is read synchronously', () => {
    const { reader, bucket } = open('set', content);
    expect(reader.read(bucket, 'm')).toBe('["x"]');
    expect(reader.read(bucket, 'none')).toBeUndefined();
  });

  test('all subjects together leave half of the long reads to other callers', async () => {
    const { reader, bucket } = open('set', content);
    const readAs = (account: number): unknown => {
      const callerId = toGroupedCaller('jwt', String(account));
      const budget = { callerId, check: () => undefined, spend: () => undefined };
      return reader.withBudget(budget, () => reader.read(bucket, 'k'));
    };
    const reads = Array.from({ length: 8 }, (_, account) => readAs(account));
    expect(() => readAs(8)).toThrow(expect.objectContaining({ code: 'OVERLOADED' }));
    reads.push(...Array.from({ length: 8 }, () => reader.read(bucket, 'k')));
    expect(await Promise.all(reads)).toHaveLength(16);
  });

  test('at most 16 reads that span several event loop iterations run at a time', async () => {
    const { reader, bucket } = open('set', content);
    const reads = Array.from({ length: 16 }, () => reader.read(bucket, 'k'));
    expect(() => reader.read(bucket, 'k')).toThrow(
      expect.objectContaining({ code: 'OVERLOADED', hint: expect.stringContaining('smembers') }),
    );
    expect(reader.read(bucket, 'm')).toBe('["x"]');
    for (const read of reads) await read;
    expect(await reader.read(bucket, 'k')).toBe('["a","z"]');
  });

  test('a running read fails when the peer closes', async () => {
    const { reader, bucket, close } = open('set', content);
    const value = reader.read(bucket, 'k');
    close();
    await expect(value).rejects.toMatchObject({ code: 'CLOSED' });
  });
});
