import { expect, test } from '@jest/globals';
import fc, { tries } from '../../../tools/properties.js';
import { OriginFrames } from '../../../../src/storage/index/origin-frames.js';
import type { Entry } from '../../../../src/model/entry.js';
import type { Placed } from '../../../../src/storage/index/frame-location.js';

interface Drawn {
  readonly first: number;
  readonly length: number;
  readonly segment: number;
}

const drawn = fc.record({
  first: fc.integer({ min: 1, max: 60 }),
  length: fc.integer({ min: 0, max: 12 }),
  segment: fc.integer({ min: 1, max: 4 }),
});

/** As much of a frame as is looked at. */
const placed = ({ first, length, segment }: Drawn): Placed =>
  ({ frame: { first, last: first + length }, segment }) as unknown as Placed;

test('what the frames of a range hold is found in order', () => {
  const range = fc.tuple(fc.integer({ min: 1, max: 75 }), fc.integer({ min: 0, max: 30 }));
  fc.assert(
    fc.property(
      fc.array(drawn, { maxLength: 30 }),
      fc.integer({ min: 0, max: 4 }),
      range,
      (list, gone, [lo, more]) => {
        const frames = new OriginFrames();
        const all = list.map(placed);
        for (const one of all) frames.add(one);
        const left = all.filter(({ segment }) => segment !== gone);
        expect(frames.forget(gone)).toBe(left.length > 0);
        const hi = lo + more;
        const seqsOf = ({ frame: { first, last } }: Placed): number[] =>
          Array.from({ length: last - first + 1 }, (_, i) => first + i).filter(
            (seq) => seq >= lo && seq <= hi,
          );
        const expected = left.flatMap(seqsOf).sort((a, b) => a - b);
        for (const order of ['rising', 'falling'] as const) {
          const open = (one: Placed): Entry[] => seqsOf(one).map((seq) => ({ seq }) as Entry);
          const seqs = [...frames.entries(lo, hi, order, open)].map(({ seq }) => seq);
          expect(seqs).toEqual(order === 'rising' ? expected : expected.reverse());
        }
      },
    ),
    { numRuns: tries(500) },
  );
});
