import { expect, test } from '@jest/globals';
import fc, { tries } from '../../../tools/properties.js';
import { compareUtf8 } from '../../../../src/model/base/bytes.js';
import { SortedKeys } from '../../../../src/replica/state/sorted-keys.js';

type Step = readonly ['put' | 'take' | 'read', number];

/** Few enough to go and come back, enough to fill several blocks. */
const KEYS = Array.from({ length: 3_000 }, (_, i) => {
  const text = String((i * 7919) % 3_000);
  return i % 5 === 0 ? `\u{10000}${text}` : i % 7 === 0 ? `\uffee${text}` : text;
});

function play(steps: readonly Step[]): void {
  const there = new Set<string>();
  const order = new SortedKeys();
  const compare = (least: string): void => {
    const expected = [...there].filter((key) => compareUtf8(key, least) >= 0).sort(compareUtf8);
    expect([...order.within({ from: least })]).toEqual(expected);
    expect([...order.within({ from: least, reverse: true })]).toEqual(expected.toReversed());
  };
  for (const [what, n] of steps) {
    const key = KEYS[n] as string;
    if (what === 'read') compare(key);
    else if (what === 'put' && !there.has(key)) {
      there.add(key);
      order.add(key);
    } else if (what === 'take' && there.delete(key)) order.remove(key);
  }
  compare('');
}

const place = fc.integer({ min: 0, max: KEYS.length - 1 });

test('keys that come, go and come back are read in the order of their bytes', () => {
  const few = fc.tuple(fc.constantFrom('put', 'take', 'read'), fc.integer({ min: 0, max: 9 }));
  fc.assert(fc.property(fc.array(few, { maxLength: 60 }), (steps) => play(steps as Step[])));
});

test('so are many, in several blocks', () => {
  const run = fc.record({
    what: fc.constantFrom('put', 'take'),
    from: place,
    count: fc.integer({ min: 1, max: 1_500 }),
    read: place,
  });
  fc.assert(
    fc.property(fc.array(run, { maxLength: 8 }), (runs) => {
      const steps = runs.flatMap(({ what, from, count, read }): Step[] => [
        ...Array.from({ length: count }, (_, i) => [what, (from + i) % KEYS.length] as Step),
        ['read', read],
      ]);
      play(steps);
    }),
    { numRuns: tries(60) },
  );
});
