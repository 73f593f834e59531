import { expect, test } from '@jest/globals';
import type { WriterId } from '../../../../src/model/base/ids.ts';
import type { Cell } from '../../../../src/model/cell.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import { prepareErasure } from '../../../../src/model/erasure/prepare-erasure.ts';
import { counter, counterValue } from '../../../../src/model/policies/counter.ts';
import { MAX_THINNED_TOTALS } from '../../../../src/model/policies/counter-erasure.ts';
import type { WriteContent, WriterState } from '../../../../src/model/policies/policy.ts';
import { createStamp, STAMP_ZERO } from '../../../../src/model/timestamp.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';

const createWriter = (letter: string, isCutOff: boolean): WriterState => ({
  writerId: letter.repeat(21) as WriterId,
  firstSeq: 1,
  vector: new VersionVector(),
  droppedUpTo: STAMP_ZERO,
  isCutOff,
});

function admit(cell: Cell, { writerId }: WriterState, time: number, content: WriteContent | undefined): Cell {
  const entry = sealEntry({
    key: 'k',
    writerId,
    seq: time,
    stamp: createStamp(time),
    value: null,
    ...content,
  });
  return counter.admit(cell, entry) ?? cell;
}

/** Adds 1 at each time. */
function count(times: readonly number[], isCutOff = true, expiry = {}): Cell {
  const shop = createWriter('s', isCutOff);
  const op = { key: 'k', increment: 1, ...expiry };
  return times.reduce<Cell>((cell, time) => admit(cell, shop, time, counter.prepare(cell, op, shop)), []);
}

const listTimes = (first: number, length: number): number[] => Array.from({ length }, (_, i) => first + i);

test('an erasure between two bursts removes exactly the first, and only once', () => {
  const office = createWriter('o', false);
  const erasure = { before: createStamp(5_000) };
  const cell = count([...listTimes(1_000, 500), ...listTimes(9_000, 30)]);
  expect(cell[0]?.meta?.earlierTotals).toHaveLength(MAX_THINNED_TOTALS);
  const erased = admit(cell, office, 10_000, prepareErasure(counter, cell, erasure, office));
  expect(counterValue(erased)).toBe(30);
  expect(prepareErasure(counter, erased, erasure, office)).toBeUndefined();
});

function readAfterErasure(cell: Cell, time: number): number {
  const office = createWriter('o', false);
  const tombstone = prepareErasure(counter, cell, { before: createStamp(time) }, office);
  return counterValue(tombstone ? admit(cell, office, 10_000, tombstone) : cell);
}

test('an erasure at any point of 250 increments removes exactly the earlier ones', () => {
  const cell = count(listTimes(1, 250));
  for (const time of listTimes(1, 250)) expect(readAfterErasure(cell, time)).toBe(251 - time);
});

test('an erasure within a longer burst loses no later increment', () => {
  const cell = count(listTimes(1, 400));
  for (const time of listTimes(1, 400)) {
    expect(readAfterErasure(cell, time)).toBeGreaterThanOrEqual(401 - time);
  }
});

test('a linked peer and the window of a rate limit store no earlier totals', () => {
  expect(count([1, 2], false)[0]?.meta).toBeUndefined();
  expect(count([1, 2], true, { expiresAt: 60_000 })[0]?.meta).toEqual({ expiresAt: 60_000 });
});
