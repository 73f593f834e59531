import { describe, expect, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import { collectEntries } from '../../../../src/protocol/frame/frame-builder.ts';
import type { StoreBatch } from '../../../../src/replica/state/store-interface.ts';
import { Turn } from '../../../../src/replica/core/turn.ts';
import { EPOCH, buildFrame, op, writerId, TestReplica } from '../builders.ts';

const formatDot = (entry: Entry): string => `${entry.writerId.charAt(0)}${entry.seq}`;

interface TurnAction {
  readonly via: string;
  readonly writes: readonly [key: string, at: number][];
}

/**
 * Generates one action to perform within a `Turn`. An action either applies the writes of a frame, applies
 * writes that have no frame, or removes keys.
 */
const turnAction: fc.Arbitrary<TurnAction> = fc.record({
  via: fc.constantFrom('frame', 'frame', 'alone', 'removal'),
  writes: fc.array(fc.tuple(fc.constantFrom('a', 'b', 'c', 'd'), fc.nat(9)), { minLength: 1, maxLength: 3 }),
});

/**
 * Applies the writes to `before` in order, and returns the result. Each write replaces the value of its key.
 */
const applyEntries = (entries: Iterable<Entry>, before: ReadonlyMap<string, string>): Map<string, string> => {
  const after = new Map(before);
  for (const entry of entries) after.set(entry.key, formatDot(entry));
  return after;
};

const applyPuts = ({ puts }: StoreBatch, before: ReadonlyMap<string, string>): Map<string, string> => {
  const after = new Map(before);
  for (const { key, after: cell } of puts) {
    if (cell.length === 0) after.delete(key);
    else after.set(key, cell.map(formatDot).join('+'));
  }
  return after;
};

describe('the store batch of a turn', () => {
  test('includes frames only when they are equivalent to its puts', async () => {
    // Counts the batches with frames, to prove that the check has examined some.
    let framed = 0;
    const check = (policy: 'lww' | 'siblings', turns: readonly TurnAction[][]): void => {
      const subject = new TestReplica({ buckets: { default: { policy } } });
      let seq = 0;
      let held = new Map<string, string>();
      for (const actions of turns) {
        const turn = new Turn({ mono: 0, wall: EPOCH }, subject.storage, subject.replica.core.counters);
        for (const { via, writes } of actions) {
          const ops = writes.map(([key, at], i) => op('a', seq + i + 1, at, key));
          seq += ops.length;
          for (const write of ops) {
            if (via === 'removal') {
              for (const old of turn.get(subject.bucket, write.key)) turn.remove(subject.bucket, old);
            } else {
              turn.apply(subject.bucket, sealEntry(write));
            }
          }
          if (via === 'frame') turn.keepFrame(buildFrame(...ops));
        }
        const { persist } = turn.finish(0, undefined);
        if (!persist) continue;
        const next = applyPuts(persist, held);
        if (persist.frames) {
          framed++;
          const entries = collectEntries(persist.frames);
          expect(applyEntries(entries, held)).toEqual(next);
          const keys = new Set(entries.map(({ key }) => key));
          const areDistinct = keys.size === entries.length;
          const overwrites = [...keys].some((key) => held.has(key));
          expect(persist.areNew).toBe(areDistinct && !overwrites);
        }
        subject.storage.commit(persist);
        held = next;
      }
    };
    await fc.assert(
      fc.property(
        fc.constantFrom('lww', 'siblings'),
        fc.array(fc.array(turnAction, { maxLength: 3 }), { maxLength: 6 }),
        check,
      ),
    );
    expect(framed).toBeGreaterThan(0);
  });

  test('omits the frames if an applied write has no frame and the write in a frame was not applied', () => {
    const subject = new TestReplica();
    subject.receiveWrites(subject.connect('A'), op('b', 1, 9, 'x'));
    const turn = new Turn({ mono: 0, wall: EPOCH }, subject.storage, subject.replica.core.counters);
    turn.apply(subject.bucket, sealEntry(op('a', 1, 1, 'alone')));
    turn.apply(subject.bucket, sealEntry(op('a', 2, 2, 'x')));
    turn.keepFrame(buildFrame(op('a', 2, 2, 'x')));
    const { persist } = turn.finish(0, undefined);
    expect(persist?.puts.map(({ key }) => key)).toEqual(['alone']);
    expect(persist?.frames).toBeUndefined();
    expect(subject.bucket.vector.get(writerId('a'))).toEqual([]);
  });
});
