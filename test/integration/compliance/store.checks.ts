import { expect } from '@jest/globals';
import { type BucketName, DEFAULT_BUCKET, type WriterId } from '../../../src/model/base/ids.ts';
import type { IndexRange } from '../../../src/model/base/key-range.ts';
import type { StoreView } from '../../../src/replica/state/store-interface.ts';
import { WRITER_IDS, plain, plainRow, type StoreModel } from './store.model.ts';

export const BUCKETS = [DEFAULT_BUCKET, 'other' as BucketName];
/**
 * The test keys. They include keys that sort differently in UTF-16 and UTF-8, keys at prefix boundaries, and
 * a key of the maximum length.
 */
export const KEYS = [
  'a',
  'ab',
  'abc',
  'b',
  'é',
  '\ue000',
  '\uffff',
  '\u{10000}',
  '\u{10ffff}',
  '\u{10ffff}a',
  'k'.repeat(1024),
];
const RANGES: IndexRange[] = ['', 'a', 'ab', '\uffff', '\u{10ffff}', 'zzz'].flatMap((prefix) =>
  ['', 'a', 'abc', '\ue000', '\u{10ffff}', 'zz'].flatMap((bound) => [
    { prefix, after: bound },
    { prefix, from: bound },
    { prefix, to: bound },
    { prefix, after: bound, reverse: true },
    { prefix, from: bound, reverse: true },
    { prefix, to: bound, reverse: true },
  ]),
);
const MAX_SEQ = Number.MAX_SAFE_INTEGER;
const SEQ_RANGES = [
  [1, MAX_SEQ],
  [2, 5],
  [4, 4],
  [5, 2],
  [60_000, 140_000],
] as const;

/** Asserts that every kind of read returns the same result from the store as from the model. */
export function expectSame(
  store: StoreView,
  model: StoreModel,
  ranges: readonly IndexRange[] = RANGES,
): void {
  for (const bucket of BUCKETS) {
    for (const key of KEYS) {
      const actual = plain(store.get(bucket, key));
      const expected = plain(model.get(bucket, key));
      expect(actual).toEqual(expected);
    }
    for (const range of ranges) {
      const actual = [...store.cells(bucket, range)].map(plain);
      const expected = model.cells(bucket, range).map(plain);
      expect(actual).toEqual(expected);
    }
    for (const writerId of WRITER_IDS) expectSameDots(store, model, bucket, writerId);
  }
}

function expectSameDots(store: StoreView, model: StoreModel, bucket: BucketName, writerId: WriterId): void {
  for (const [lo, hi] of SEQ_RANGES) {
    for (const order of ['falling', 'rising'] as const) {
      const dots = [...store.dots(bucket, writerId, lo, hi, order)].map(plainRow);
      expect(dots).toEqual(model.dots(bucket, writerId, lo, hi, order));
    }
    const tombstones = [...store.collectable(bucket, writerId, lo, hi)].map(plainRow);
    expect(tombstones).toEqual(model.collectable(bucket, writerId, lo, hi));
  }
}
