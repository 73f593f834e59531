import { expect, test } from '@jest/globals';
import fc, { scaleRuns } from '../../../tools/properties.ts';
import { compareUtf8 } from '../../../../src/model/base/compare-utf8.ts';
import { SortedKeys } from '../../../../src/model/base/sorted-keys.ts';

type Step = readonly [action: 'put' | 'remove' | 'read', keyIndex: number];

/**
 * The pool of keys. It is small enough that keys are often removed and added again, but large enough to fill
 * several blocks.
 */
const KEYS = Array.from({ length: 3_000 }, (_, i) => {
  // Multiplying by a prime shuffles the numbers. The two prefixes sort differently in UTF-8 and UTF-16.
  const text = String((i * 7919) % 3_000);
  if (i % 5 === 0) return `\u{10000}${text}`;
  if (i % 7 === 0) return `\uffee${text}`;
  return text;
});

function play(steps: readonly Step[]): void {
  const present = new Set<string>();
  const order = new SortedKeys();
  const compare = (from: string): void => {
    const expected = [...present].filter((key) => compareUtf8(key, from) >= 0).sort(compareUtf8);
    expect([...order.within({ from })]).toEqual(expected);
    expect([...order.within({ from, reverse: true })]).toEqual(expected.toReversed());
  };
  for (const [what, n] of steps) {
    const key = KEYS[n] as string;
    if (what === 'read') {
      compare(key);
    } else if (what === 'put' && !present.has(key)) {
      present.add(key);
      order.add(key);
    } else if (what === 'remove' && present.has(key)) {
      present.delete(key);
      order.remove(key);
    }
  }
  compare('');
}

const keyIndex = fc.integer({ min: 0, max: KEYS.length - 1 });

test('returns keys in UTF-8 byte order after additions and removals', async () => {
  const few = fc.tuple(fc.constantFrom('put', 'remove', 'read'), fc.integer({ min: 0, max: 9 }));
  await fc.assert(fc.property(fc.array(few, { maxLength: 60 }), (steps) => play(steps)));
});

test('keeps the order across several blocks', async () => {
  const run = fc.record({
    what: fc.constantFrom('put', 'remove'),
    from: keyIndex,
    count: fc.integer({ min: 1, max: 1_500 }),
    read: keyIndex,
  });
  await fc.assert(
    fc.property(fc.array(run, { maxLength: 8 }), (runs) => {
      const steps = runs.flatMap(({ what, from, count, read }): Step[] => [
        ...Array.from({ length: count }, (_, i) => [what, (from + i) % KEYS.length] as Step),
        ['read', read],
      ]);
      play(steps);
    }),
    { numRuns: scaleRuns(60) },
  );
});
