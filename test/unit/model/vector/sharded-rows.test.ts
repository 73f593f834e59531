import { describe, expect, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import { toHex } from '../../../../src/model/base/bytes.ts';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import { MAX_SMALL_WRITER_IDS, VersionVector } from '../../../../src/model/vector/version-vector.ts';

/** Returns the n-th writer id. The prime factor makes neighbouring ids differ in several digits. */
const writer = (n: number): WriterId => String(n * 7919).padStart(21, 'w') as WriterId;
/**
 * The number of writer ids. It is just above `MAX_SMALL_WRITER_IDS`, so that random changes take a vector
 * across that threshold in both directions.
 */
const WRITERS = MAX_SMALL_WRITER_IDS + 2;

/** A version vector, paired with a plain set of the versions that it should contain. */
interface Modelled {
  readonly vector: VersionVector;
  readonly dots: Set<string>;
}

function listDots(vector: VersionVector): string[] {
  const dots: string[] = [];
  for (const [writerId] of vector.entries()) {
    for (const seq of [1, 2]) {
      if (vector.covers({ writerId, seq })) dots.push(writerId + seq);
    }
  }
  return dots.sort();
}

const change = fc.record({
  kind: fc.constantFrom('add', 'remove', 'clone', 'merge', 'compare'),
  a: fc.nat(2),
  b: fc.nat(2),
  writerId: fc.integer({ min: WRITERS - 5, max: WRITERS + 2 }).map(writer),
  seq: fc.integer({ min: 1, max: 2 }),
});

function compare(a: Modelled, b: Modelled): void {
  const onlyInA = [...a.dots].filter((dot) => !b.dots.has(dot)).sort();
  const isEqual = onlyInA.length === 0 && a.dots.size === b.dots.size;
  expect(listDots(a.vector.minus(b.vector))).toEqual(onlyInA);
  expect(a.vector.within(b.vector)).toBe(onlyInA.length === 0);
  expect(a.vector.equals(b.vector)).toBe(isEqual);
  const hasSameHash = toHex(a.vector.hash()) === toHex(b.vector.hash());
  expect(hasSameHash).toBe(isEqual);
  const patched = b.vector.patched(a.vector.diff(b.vector));
  expect(patched.toText()).toBe(a.vector.toText());
}

describe('large version vectors', () => {
  test('behave like sets of dots, although copies share their shards', async () => {
    await fc.assert(
      fc.property(fc.array(change, { minLength: 20, maxLength: 40 }), (changes) => {
        const all = [0, 1, 2].map((): Modelled => {
          const vector = new VersionVector(Array.from({ length: WRITERS }, (_, n) => [writer(n), [1, 1]]));
          return { vector, dots: new Set(listDots(vector)) };
        });
        for (const { kind, a, b, writerId, seq } of changes) {
          const target = all[a] as Modelled;
          const source = all[b] as Modelled;
          if (kind === 'clone') {
            all[a] = { vector: source.vector.clone(), dots: new Set(source.dots) };
          } else if (kind === 'compare') {
            compare(target, source);
          } else if (kind === 'merge') {
            target.vector.merge(source.vector);
            for (const dot of source.dots) target.dots.add(dot);
          } else if (kind === 'add') {
            target.vector.add(writerId, seq, seq);
            target.dots.add(writerId + seq);
          } else {
            target.vector.removeAll(writerId, [seq, seq]);
            target.dots.delete(writerId + seq);
          }
        }
        for (const { vector, dots } of all) {
          expect(listDots(vector)).toEqual([...dots].sort());
          const rebuilt = new VersionVector([...vector.entries()].reverse());
          expect(toHex(vector.hash())).toBe(toHex(rebuilt.hash()));
        }
      }),
      { numRuns: 40 },
    );
  });
});

test('subtracts large vectors of very different sizes', () => {
  const build = (length: number, set: number[]): VersionVector =>
    new VersionVector(Array.from({ length }, (_, n) => [writer(n), set]));
  const all = build(3 * WRITERS, [1, 3]);
  const some = build(WRITERS + 1, [2, 2]);
  some.add(writer(0), 1, 3);
  const expected = all.clone();
  for (const [writerId, set] of some.entries()) expected.removeAll(writerId, set);
  const rest = all.minus(some);
  expect(rest.equals(expected)).toBe(true);
  expect(rest.overlaps(some)).toBe(false);
  expect(rest.overlaps(all)).toBe(true);
});
