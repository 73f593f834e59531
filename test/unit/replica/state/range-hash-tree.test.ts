import { describe, expect, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import { SetHash } from '../../../../src/model/state-hash.ts';
import { hashEntry } from '../../../tools/hash-entry.ts';
import { RANGE_SHIFTS, type RangeLevel } from '../../../../src/protocol/hash-tree-blocks.ts';
import { RangeHashTree } from '../../../../src/replica/state/range-hash-tree.ts';
import { op, writerId } from '../builders.ts';

const LEVELS = Object.keys(RANGE_SHIFTS).map(Number) as RangeLevel[];

const hashEntries = (entries: Iterable<Entry>): Uint8Array => {
  const sum = new SetHash();
  for (const entry of entries) sum.add(hashEntry(entry));
  return sum.toBytes();
};

const getBlockIndex = (seq: number, level: RangeLevel): number => Math.floor(seq / 2 ** RANGE_SHIFTS[level]);

/** Generates sequence numbers that are close together, near block boundaries, or very large. */
const seq = fc.oneof(
  fc.integer({ min: 1, max: 40 }),
  fc
    .tuple(fc.constantFrom(16, 1024, 65_536, 2 ** 20, 2 ** 52), fc.integer({ min: -2, max: 2 }))
    .map(([at, by]) => at + by),
  fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
);
const dot = fc.tuple(fc.constantFrom('a', 'b'), seq);

describe('RangeHashTree', () => {
  test('hashes exactly the current entries, in total and in every block of every level', async () => {
    const bound = dot.map(([, seqOfDot]) => seqOfDot);
    const steps = fc.array(dot, { maxLength: 40 });
    await fc.assert(
      fc.property(steps, bound, bound, (dots, firstBound, secondBound) => {
        const sums = new RangeHashTree();
        const held = new Map<string, Entry>();
        // If a version is generated a second time, remove its entry instead of adding it.
        for (const [letter, at] of dots) {
          const name = `${letter}${at}`;
          const entry = sealEntry(op(letter, at, 1, `k${at}`));
          if (held.has(name)) {
            held.delete(name);
            sums.update(-1, entry.writerId, at, hashEntry(entry));
          } else {
            held.set(name, entry);
            sums.update(1, entry.writerId, at, hashEntry(entry));
          }
        }
        const all = [...held.values()];
        expect(sums.total.toBytes()).toEqual(hashEntries(all));
        const low = Math.min(firstBound, secondBound);
        const high = Math.max(firstBound, secondBound);
        for (const level of LEVELS) {
          const ranges = [
            { from: 0, to: Infinity },
            { from: getBlockIndex(low, level), to: getBlockIndex(high, level) },
          ];
          for (const letter of ['a', 'b', 'c']) {
            for (const { from, to } of ranges) {
              const own = all.filter((entry) => entry.writerId === writerId(letter));
              const occupied = new Set(own.map((entry) => getBlockIndex(entry.seq, level)));
              const indexes = [...occupied]
                .filter((index) => index >= from && index <= to)
                .sort((a, b) => a - b);
              const expected = indexes.map((index) => {
                const inBlock = own.filter((entry) => getBlockIndex(entry.seq, level) === index);
                return { index, sum: hashEntries(inBlock) };
              });
              expect([...sums.blocks(writerId(letter), level, from, to)]).toEqual(expected);
            }
          }
        }
      }),
    );
  });
});
