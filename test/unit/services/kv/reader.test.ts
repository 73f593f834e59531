import { describe, expect, test } from '@jest/globals';
import { Reader } from '../../../../src/services/kv/reads/reader.ts';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import type { BucketName, WriterId } from '../../../../src/model/base/ids.ts';
import type { Cell } from '../../../../src/model/cell.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import { toSetMemberKey } from '../../../../src/model/policies/set.ts';
import type { PolicyName } from '../../../../src/model/policies/policy.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import { openBucket } from '../../../../src/replica/core/bucket-state.ts';
import type { IndexRange } from '../../../../src/model/base/key-range.ts';
import type { StoreView } from '../../../../src/replica/state/store-interface.ts';

const WRITER_ID = 'writer-00000000000000' as WriterId;
let seq = 0;
function write(key: string, value: string): Entry {
  seq++;
  return sealEntry({ writerId: WRITER_ID, seq, stamp: createStamp(seq), key, value });
}

/**
 * Builds a minimal `StoreView`. Each element of `cells` holds the entries of one key, and the elements must
 * be sorted by key.
 */
function buildView(cells: readonly Cell[]): StoreView {
  const isWithin = ({ prefix = '', after = '' }: IndexRange, key = ''): boolean =>
    key.startsWith(prefix) && key > after;
  return {
    get: (_bucket, key) => cells.find(([first]) => first?.key === key) ?? [],
    cells: (_bucket, range) => cells.filter(([first]) => isWithin(range, first?.key)),
    dots: () => [],
    collectable: () => [],
  };
}

function open(policy: PolicyName, cells: readonly Cell[]) {
  const bucket = openBucket('b' as BucketName, policy, undefined);
  const reader = new Reader(buildView(cells), Date.now);
  return { reader, bucket };
}

test('during recovery, rejects reads that could return a missing key, a partial sum or a partial list', () => {
  const cells: Cell[] = [[write('a', '[1,0]')]];
  const error = new RumeurError('DISK_FAILED', 'the store is recovering');
  const lww = open('lww', []).bucket;
  const counter = open('counter', []).bucket;
  const set = open('set', []).bucket;
  const siblings = open('siblings', []).bucket;
  const reader = new Reader(buildView(cells), Date.now, undefined, () => error);
  expect(reader.read(lww, 'a')).toBe('[1,0]');
  for (const read of [
    () => reader.read(lww, 'b'),
    () => reader.read(counter, 'a'),
    () => reader.read(set, 'a'),
    () => reader.siblings(siblings, 'a'),
    () => reader.members(set, 'a', { limit: 1 }),
    () => reader.scan(lww, { limit: 1 }),
  ]) {
    expect(read).toThrow(error);
  }
});

describe('size limits', () => {
  test('a set too large for one value is read in pages', async () => {
    const padding = 'm'.repeat(1000);
    const elements = Array.from({ length: 9000 }, (_, i) => String(i).padStart(4, '0') + padding);
    const cells = elements.map((element): Cell => [write(toSetMemberKey('k', element), 'true')]);
    const { reader, bucket } = open('set', cells);
    const tooLarge = expect.objectContaining({ code: 'TOO_LARGE' });
    await expect(reader.read(bucket, 'k')).rejects.toEqual(tooLarge);
    await expect(reader.scan(bucket, { limit: 10 })).rejects.toEqual(tooLarge);
    expect(reader.scan(bucket, { limit: 10, keysOnly: true })).toMatchObject({ rows: [{ key: 'k' }] });
    const first = reader.members(bucket, 'k', { limit: 10_000 });
    expect(first.rows.length).toBeGreaterThan(8000);
    expect(first.after).toBe(first.rows.at(-1));
    const rest = reader.members(bucket, 'k', { limit: 10_000, after: first.after ?? '' });
    expect(rest.after).toBeUndefined();
    expect(first.rows.length + rest.rows.length).toBe(9000);
  });

  test('a keys-only scan reads no values, and does not count them against the page size', async () => {
    const cells = ['a', 'b', 'c'].map((key): Cell => [write(key, `"${'x'.repeat(100)}"`)]);
    const { reader, bucket } = open('lww', cells);
    const { rows, after } = await reader.scan(bucket, { limit: 10, maxBytes: 2, keysOnly: true });
    expect(rows.map(({ key, value }) => [key, value])).toEqual([
      ['a', ''],
      ['b', ''],
    ]);
    expect(after).toBe('b');
  });
});
