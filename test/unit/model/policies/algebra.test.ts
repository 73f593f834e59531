import { describe, expect, test } from '@jest/globals';
import fc, { scaleRuns } from '../../../tools/properties.ts';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import { dotToText } from '../../../../src/model/vector/dot.ts';
import { compareEntries, compareWrites, type Entry, sealEntry } from '../../../../src/model/entry.ts';
import { getPolicy } from '../../../../src/model/policies/get-policy.ts';
import { POLICIES } from '../../../../src/model/policies/policy.ts';
import type { Stamp } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import { listDots, fold } from './world.ts';

const numRuns = scaleRuns(120);

/**
 * These generators produce arbitrary writes, including forged contexts and decreasing timestamps, because
 * replicas must converge even if some peers are dishonest.
 */
const dot = fc.record({
  writerId: fc.constantFrom('a', 'b', 'c').map((letter) => letter.repeat(21) as WriterId),
  seq: fc.integer({ min: 1, max: 4 }),
});
const context = fc.array(dot, { maxLength: 9, size: 'max' }).map((dots) => {
  const vector = new VersionVector();
  for (const { writerId, seq } of dots) vector.add(writerId, seq, seq);
  return vector;
});
const entry = fc
  .record({
    dot,
    stamp: fc.bigInt({ min: 1n, max: 6n }).map((n) => n as Stamp),
    value: fc.constantFrom(null, 'true', '[3,1]', '[4,0]'),
    context: fc.option(context, { nil: undefined }),
  })
  .map((drawn) => {
    const write = { key: 'k', ...drawn.dot, stamp: drawn.stamp, value: drawn.value };
    if (!drawn.context) return sealEntry(write);
    return sealEntry({ ...write, context: drawn.context });
  });
const entries = fc.uniqueArray(entry, { maxLength: 8, size: 'max', selector: dotToText });
const shuffledTwice = (list: readonly Entry[]): fc.Arbitrary<Entry[]> =>
  fc.shuffledSubarray([...list, ...list], { minLength: 2 * list.length, maxLength: 2 * list.length });

describe.each(POLICIES)('the CRDT laws of %s, with arbitrary writes', (name) => {
  const policy = getPolicy(name);
  const isSuperseder = (a: Entry, b: Entry): boolean => {
    const survivors = listDots(fold(policy, [b, a]));
    return survivors.join() === dotToText(a);
  };

  test('is commutative and idempotent', async () => {
    await fc.assert(
      fc.property(
        entries.chain((list) => fc.tuple(fc.constant(list), shuffledTwice(list))),
        ([list, shuffled]) => {
          const cell = fold(policy, list);
          expect(listDots(fold(policy, shuffled))).toEqual(listDots(cell));
          expect([...cell].sort(compareEntries)).toEqual(cell);
          for (const held of list) expect(policy.admit(cell, held)).toBeUndefined();
        },
      ),
      { numRuns },
    );
  });

  test('is associative: merging partial states equals applying all writes', async () => {
    await fc.assert(
      fc.property(entries, fc.nat(), fc.nat(), (list, x, y) => {
        // A random suffix and a random prefix of the writes, which may overlap.
        const a = list.slice(x % (list.length + 1));
        const b = list.slice(0, y % (list.length + 1));
        const stateOfA = fold(policy, a);
        const stateOfB = fold(policy, b);
        const merged = fold(policy, stateOfA, stateOfB);
        expect(listDots(merged)).toEqual(listDots(fold(policy, [...a, ...b])));
      }),
      { numRuns },
    );
  });

  test(`a superseding write is always ${policy.superseder}`, async () => {
    await fc.assert(
      fc.property(entry, entry, (a, b) => {
        fc.pre(dotToText(a) !== dotToText(b) && isSuperseder(a, b));
        const expectedOrder = policy.superseder === 'newer' ? 1 : -1;
        expect(Math.sign(compareWrites(a, b))).toBe(expectedOrder);
      }),
      // Under `siblings`, so few random pairs qualify that the default of 100 skips is sometimes too low.
      { numRuns: Math.ceil(numRuns / 10), maxSkipsPerRun: 10_000 },
    );
  });

  test('picks the same winner among two writes that share a dot, whichever arrives first', async () => {
    await fc.assert(
      fc.property(entry, entry, (a, b) => {
        const twin = sealEntry({ ...b, writerId: a.writerId, seq: a.seq });
        const cell = fold(policy, [a, twin]);
        expect(cell).toHaveLength(1);
        expect(fold(policy, [twin, a])).toEqual(cell);
      }),
      { numRuns },
    );
  });

  test('does not modify the cell that it is given', async () => {
    await fc.assert(
      fc.property(entries, entry, (list, next) => {
        const cell = Object.freeze([...fold(policy, list)]);
        const before = listDots(cell);
        policy.admit(cell, next);
        expect(listDots(cell)).toEqual(before);
      }),
      { numRuns: Math.ceil(numRuns / 3) },
    );
  });
});
