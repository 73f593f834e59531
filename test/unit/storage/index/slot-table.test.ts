import { expect, test } from '@jest/globals';
import fc, { scaleRuns } from '../../../tools/properties.js';
import { SlotTable } from '../../../../src/storage/index/slot-table.js';

test('a SlotTable returns the fields of every write that has not been forgotten', () => {
  const step = fc.record({
    push: fc.integer({ min: 0, max: 9_000 }),
    forget: fc.double({ min: 0, max: 1, noNaN: true }),
  });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 8 }), (steps) => {
      const table = new SlotTable();
      const checkAt = (slot: number): number => Math.imul(slot + 1, 0x9e37_79b1) >>> 0;
      const expectSlot = (slot: number): void => {
        expect(table.check(slot)).toEqual(checkAt(slot));
        expect(table.valueEnd(slot)).toEqual(checkAt(slot) >>> 1);
        expect(table.isCurrent(slot)).toEqual(slot % 3 !== 0);
      };
      let firstKept = 0;
      for (const { push, forget } of steps) {
        for (let i = 0; i < push; i++) {
          const slot = table.end;
          table.push(checkAt(slot), checkAt(slot) >>> 1);
          if (slot % 3 === 0) table.markSuperseded(slot);
        }
        firstKept = Math.max(firstKept, Math.floor(table.end * forget));
        table.forgetBelow(firstKept);
        for (let slot = firstKept; slot < table.end; slot += 1 + Math.floor((table.end - firstKept) / 50)) {
          expectSlot(slot);
        }
        if (table.end > firstKept) expectSlot(table.end - 1);
      }
      expect(table.end).toBe(steps.reduce((sum, { push }) => sum + push, 0));
    }),
    { numRuns: scaleRuns(50) },
  );
});
