import { expect, test } from '@jest/globals';
import fc, { scaleRuns } from '../../../tools/properties.ts';
import { compareUtf8 } from '../../../../src/model/base/compare-utf8.ts';
import { RECORD_PREFIX } from '../../../../src/model/idempotency-record-keys.ts';
import { BucketIndex } from '../../../../src/storage/index/bucket-index.ts';

/** U+10000 sorts before U+FFEE in UTF-16, but after it in UTF-8. */
const PREFIXES = ['', 'a', '\u{10000}', '\uffee', '\u0000', RECORD_PREFIX];
const POOL_SIZE = 4_000;
/** A multiplicative hash, so that keys are not inserted in sorted order. */
const scramble = (i: number): number => Math.imul(i, 0x9e3779b1) >>> 0;
const toKey = (i: number): string => `${PREFIXES[i % PREFIXES.length]}${scramble(i)}`;

/** Applies each change to an index and to a plain set of keys. */
class Pair {
  readonly index = new BucketIndex();
  readonly #keys = new Set<string>();

  insert(from: number, count: number): this {
    for (let i = from; i < from + count; i++) {
      if (!this.#keys.has(toKey(i))) this.index.insert(toKey(i), i);
      this.#keys.add(toKey(i));
    }
    return this;
  }

  remove(from: number, count: number): void {
    for (let i = from; i < from + count; i++) {
      if (this.#keys.delete(toKey(i))) this.index.remove(toKey(i));
    }
  }

  compare(prefix: string): void {
    const expected = [...this.#keys].filter((key) => key.startsWith(prefix)).sort(compareUtf8);
    expect([...this.index.keysWithin({ prefix })].join()).toBe(expected.join());
  }
}

test('a range read equals a sorted array, whichever writes happen between the steps of the build', async () => {
  const round = fc.record({
    change: fc.constantFrom('insert', 'remove'),
    from: fc.nat(POOL_SIZE),
    count: fc.nat(1_000),
    read: fc.option(fc.constantFrom(...PREFIXES), { freq: 2 }),
  });
  await fc.assert(
    fc.property(fc.array(round, { minLength: 2, maxLength: 8 }), (rounds) => {
      const pair = new Pair().insert(POOL_SIZE / 8, (3 * POOL_SIZE) / 4);
      for (const { change, from, count, read } of rounds) {
        pair.index.buildOrder();
        pair[change](from, count);
        if (read !== null) pair.compare(read);
      }
      pair.compare('');
    }),
    { numRuns: scaleRuns(60), plugins: [fc.unbiased()] },
  );
});

test('the order is correct if the key map is split into shards during the build', () => {
  const pair = new Pair().insert(0, 65_000);
  expect(pair.index.buildOrder()).toBe(false);
  pair.insert(65_000, 1_000).remove(500, 2_000);
  pair.insert(1_000, 500).compare('');
});

test('the heap estimate includes the order only after it is built, and returns to zero', () => {
  const pair = new Pair().insert(0, POOL_SIZE);
  const unordered = pair.index.keyBytes;
  pair.compare(RECORD_PREFIX);
  pair.compare('\u0000');
  expect(pair.index.keyBytes).toBe(unordered);
  pair.index.buildOrder();
  pair.remove(0, POOL_SIZE);
  pair.insert(0, POOL_SIZE).compare('');
  expect(pair.index.keyBytes).toBeGreaterThan(unordered);
  pair.remove(0, POOL_SIZE);
  expect(pair.index.keyBytes).toBe(0);
});
