import { expect, test } from '@jest/globals';
import fc, { scaleRuns } from '../../../tools/properties.ts';
import { type FrameLocation, WriterFrames } from '../../../../src/storage/index/writer-frames.ts';
import type { Entry } from '../../../../src/model/entry.ts';

interface FrameSpec {
  readonly first: number;
  readonly length: number;
  readonly segment: number;
}

const frameSpec = fc.record({
  first: fc.integer({ min: 1, max: 60 }),
  length: fc.integer({ min: 0, max: 12 }),
  segment: fc.integer({ min: 1, max: 4 }),
});

/** Builds a stub with only the fields that `WriterFrames` reads. */
const location = ({ first, length, segment }: FrameSpec): FrameLocation =>
  ({ frame: { first, last: first + length, stamp: () => 0n }, segment }) as unknown as FrameLocation;

test('yields the entries of a range in order, even from overlapping frames', async () => {
  const range = fc.tuple(fc.integer({ min: 1, max: 75 }), fc.integer({ min: 0, max: 30 }));
  await fc.assert(
    fc.property(
      fc.array(frameSpec, { minLength: 1, maxLength: 30 }),
      fc.integer({ min: 0, max: 4 }),
      range,
      (list, removedSegment, [lo, more]) => {
        const all = list.map(location);
        const frames = new WriterFrames(all[0] as FrameLocation);
        for (const located of all.slice(1)) frames.add(located);
        const left = all.filter(({ segment }) => segment !== removedSegment);
        const remaining = frames.forget(removedSegment);
        expect(remaining).toHaveLength(left.length);
        const hi = lo + more;
        const listSeqs = ({ frame }: FrameLocation): number[] => {
          const inFrame = Array.from({ length: frame.last - frame.first + 1 }, (_, i) => frame.first + i);
          return inFrame.filter((seq) => seq >= lo && seq <= hi);
        };
        const expected = left.flatMap(listSeqs).sort((a, b) => a - b);
        for (const order of ['rising', 'falling'] as const) {
          const open = (located: FrameLocation): Entry[] =>
            listSeqs(located).map((seq) => ({ seq }) as Entry);
          const seqs = [...frames.entries(lo, hi, order, open)].map(({ seq }) => seq);
          const ordered = order === 'rising' ? expected : expected.toReversed();
          expect(seqs).toEqual(ordered);
        }
      },
    ),
    { numRuns: scaleRuns(500) },
  );
});
