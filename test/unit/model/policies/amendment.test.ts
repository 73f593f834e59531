import { expect, test } from '@jest/globals';
import { toVersionRef, withoutShadowed } from '../../../../src/model/renewals-and-invalidations.ts';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import type { Cell } from '../../../../src/model/cell.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import { lww } from '../../../../src/model/policies/lww.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import fc from '../../../tools/properties.ts';

const writerId = 'o'.repeat(21) as WriterId;
const versionAt = (seq: number) => ({ writerId, seq, stamp: createStamp(seq) });

/**
 * @param amends For a TTL renewal or an invalidation, the sequence number of the write that it applies to.
 */
const write = (seq: number, value: string | null, amends?: number): Entry =>
  sealEntry({
    ...versionAt(seq),
    key: 'k',
    value,
    meta: amends === undefined ? undefined : { amends: toVersionRef(versionAt(amends)) },
  });

const admitAll = (entries: readonly Entry[]): Cell =>
  entries.reduce<Cell>((cell, entry) => lww.admit(cell, entry) ?? cell, []);

test('sets, deletes, renewals and invalidations converge in any order, even if they refer to forged versions', async () => {
  const drawn = fc.tuple(
    fc.constantFrom('1', null),
    fc.option(fc.integer({ min: 1, max: 9 }), { nil: undefined }),
  );
  const histories = fc
    .array(drawn, { maxLength: 8 })
    .map((rows) => rows.map(([value, amends], i) => write(i + 1, value, amends)));
  const historiesWithShuffle = histories.chain((entries) => {
    const shuffled = fc.shuffledSubarray(entries, { minLength: entries.length });
    return fc.tuple(fc.constant(entries), shuffled);
  });
  await fc.assert(
    fc.property(historiesWithShuffle, ([entries, shuffled]) => {
      expect(admitAll([...shuffled, ...shuffled])).toEqual(admitAll(entries));
    }),
  );
});

test.each<[name: string, entries: Entry[], winningSeq: number]>([
  ['a renewal replaces its version', [write(1, '1'), write(2, '1', 1)], 2],
  ['a delete wins against a later renewal', [write(1, '1'), write(2, null), write(3, '1', 1)], 2],
  ['a set wins against a later invalidation', [write(1, '1'), write(2, '2'), write(3, null, 1)], 2],
  ['an invalidation wins against a later renewal', [write(1, '1'), write(2, null, 1), write(3, '1', 1)], 2],
  ['a reference to a future version does not block later sets', [write(1, '1', 9), write(2, '2')], 2],
])('%s', (_, entries, winner) => {
  const visible = withoutShadowed(admitAll(entries));
  expect(visible.map(({ seq }) => seq)).toEqual([winner]);
});
