import { describe, expect, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import { dotToText } from '../../../../src/model/vector/dot.ts';
import type { Dot } from '../../../../src/model/vector/dot.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';

const WRITER_IDS = ['a', 'b', 'c'].map((letter) => letter.repeat(21) as WriterId);
const dot = fc.record({ writerId: fc.constantFrom(...WRITER_IDS), seq: fc.integer({ min: 1, max: 12 }) });
const dots = fc.array(dot, { maxLength: 25 });

function buildVector(list: readonly Dot[]): VersionVector {
  const vector = new VersionVector();
  for (const { writerId, seq } of list) vector.add(writerId, seq, seq);
  return vector;
}

const merged = (...vectors: VersionVector[]): string => {
  const result = new VersionVector();
  for (const vector of vectors) result.merge(vector);
  return result.toText();
};

const all = WRITER_IDS.flatMap((writerId) =>
  Array.from({ length: 13 }, (_, i) => ({ writerId, seq: i + 1 })),
);

describe('a version vector', () => {
  test('merge is commutative, associative and idempotent', async () => {
    await fc.assert(
      fc.property(dots, dots, dots, (x, y, z) => {
        const a = buildVector(x);
        const b = buildVector(y);
        const c = buildVector(z);
        expect(merged(a, b)).toBe(merged(b, a));
        const ab = buildVector([...x, ...y]);
        expect(merged(ab, c)).toBe(merged(a, buildVector([...y, ...z])));
        expect(merged(a, a)).toBe(a.toText());
      }),
    );
  });

  test('covers, minus, within and count agree with a Set', async () => {
    await fc.assert(
      fc.property(dots, dots, (x, y) => {
        const a = buildVector(x);
        const b = buildVector(y);
        const inA = new Set(x.map(dotToText));
        const inB = new Set(y.map(dotToText));
        const rest = a.minus(b);
        for (const d of all) {
          const text = dotToText(d);
          expect(a.covers(d)).toBe(inA.has(text));
          expect(rest.covers(d)).toBe(inA.has(text) && !inB.has(text));
        }
        expect(a.count()).toBe(inA.size);
        expect(a.within(b)).toBe([...inA].every((d) => inB.has(d)));
        expect(rest.size === 0).toBe(a.within(b));
      }),
    );
  });

  test('equals another vector exactly when both cover the same dots', async () => {
    await fc.assert(
      fc.property(dots, dots, (x, y) => {
        const a = buildVector(x);
        const b = buildVector(y);
        expect(a.equals(b)).toBe(a.toText() === b.toText());
        expect(a.equals(buildVector([...x].reverse()))).toBe(true);
        expect(a.equals(a.clone())).toBe(true);
      }),
    );
  });

  test('has the same hash regardless of insertion order', async () => {
    await fc.assert(
      fc.property(dots, fc.integer(), (x, turn) => {
        const cut = turn % Math.max(x.length, 1);
        const shifted = [...x.slice(cut), ...x.slice(0, cut)].reverse();
        const a = buildVector(x);
        const b = buildVector(shifted);
        expect(b.hash()).toEqual(a.hash());
        const rebuilt = new VersionVector([...a.entries()].reverse());
        expect(rebuilt.hash()).toEqual(a.hash());
      }),
    );
  });

  test('updates its hash after additions and removals', () => {
    const vector = buildVector([{ writerId: WRITER_IDS[0] as WriterId, seq: 1 }]);
    const former = vector.hash();
    vector.add(WRITER_IDS[1] as WriterId, 3, 4);
    expect(vector.hash()).not.toEqual(former);
    vector.removeAll(WRITER_IDS[1] as WriterId, [1, 9]);
    expect(vector.hash()).toEqual(former);
    expect(vector.size).toBe(1);
    vector.removeAll(WRITER_IDS[2] as WriterId, [1, 9]);
    expect(vector.hash()).toEqual(former);
  });

  test('a clone is independent of its original', () => {
    const vector = buildVector([{ writerId: WRITER_IDS[0] as WriterId, seq: 1 }]);
    const copy = vector.clone();
    vector.add(WRITER_IDS[0] as WriterId, 2, 2);
    expect(copy.toText()).toBe(`${'a'.repeat(21)}:1-1;`);
  });

  test('can be built from dots in any order, with duplicates', async () => {
    await fc.assert(
      fc.property(dots, (x) => {
        expect(VersionVector.fromDots(x).toText()).toBe(buildVector(x).toText());
      }),
    );
  });
});
