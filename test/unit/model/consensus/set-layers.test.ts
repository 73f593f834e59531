import { expect, test } from '@jest/globals';
import type { BucketName, WriterId } from '../../../../src/model/base/ids.ts';
import type { Cell } from '../../../../src/model/cell.ts';
import { type Entry, sealEntry } from '../../../../src/model/entry.ts';
import { leader, toIndexStamp } from '../../../../src/model/policies/leader.ts';
import { toRowChange } from '../../../../src/services/watch/row-change.ts';

const writerId = 'w'.repeat(21) as WriterId;

function write(seq: number, value: unknown, below?: number): Entry {
  const meta = below === undefined ? undefined : { layer: [below, 1, 1] as const };
  return sealEntry({
    key: 'set',
    writerId,
    seq,
    stamp: toIndexStamp(seq, true),
    value: JSON.stringify(value),
    meta,
  });
}

const LOG = [
  write(1, ['old']),
  write(2, ['a', 'b']),
  write(3, { added: ['c'], removed: [] }, 2),
  write(4, { added: ['c', 'd'], removed: [] }, 2),
  write(5, { added: [], removed: ['a', 'c'] }, 4),
];
/** The value after each write of the log. */
const STATES = ['["old"]', '["a","b"]', '["a","b","c"]', '["a","b","c","d"]', '["b","d"]'];

const permute = (entries: readonly Entry[]): Entry[][] =>
  entries.length === 0
    ? [[]]
    : entries.flatMap((first, i) => permute(entries.toSpliced(i, 1)).map((rest) => [first, ...rest]));

test('in any order of arrival, a watch sees only states that the set had, and ends with the last', () => {
  for (const order of permute(LOG)) {
    let cell: Cell = [];
    let lastValue: string | null | undefined;
    for (const entry of order) {
      cell = leader.admit(cell, entry) ?? cell;
      const change = toRowChange(leader, { bucket: 'default' as BucketName, entry, cell }, () => 0);
      if (!change) continue;
      const seq = Number(change.version.split('.')[1]);
      expect(change.value).toBe(STATES[seq - 1]);
      lastValue = change.value;
    }
    expect(cell.map(({ seq }) => seq)).toEqual([2, 4, 5]);
    expect(lastValue).toBe(STATES.at(-1));
  }
});
