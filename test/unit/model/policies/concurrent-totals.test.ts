import { expect, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import type { Cell } from '../../../../src/model/cell.ts';
import { compareEntries, type Entry, sealEntry } from '../../../../src/model/entry.ts';
import { counter } from '../../../../src/model/policies/counter.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import { buildPastVector, toPastWriterId } from '../../../tools/build-past-vector.ts';

const small = fc.integer({ min: 1, max: 4 });
const context = fc.tuple(small, small).map(([writers, writes]) => buildPastVector(writers, writes));
const write = fc.record({
  key: fc.constant('k'),
  writerId: fc.nat(7).map(toPastWriterId),
  seq: small,
  stamp: small.map((millis) => createStamp(millis)),
  value: fc.option(fc.constant('[1,0]')),
  context: fc.oneof(fc.constant(undefined), context),
});
const writes = fc.array(write.map(sealEntry));

const admitAll = (cell: Cell, entries: readonly Entry[]): Cell =>
  entries.reduce((current, entry) => counter.admit(current, entry) ?? current, cell);

test('adding concurrent totals in one step equals admitting each of them', async () => {
  await fc.assert(
    fc.property(writes, writes, (stored, incoming) => {
      const cell = admitAll([], stored);
      const concurrent = counter.findConcurrent?.(cell, incoming) ?? [];
      expect(cell.concat(concurrent).sort(compareEntries)).toEqual(admitAll(cell, concurrent));
    }),
    { numRuns: 100 },
  );
});
