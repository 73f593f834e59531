import { expect, test } from '@jest/globals';
import fc, { scaleRuns } from '../../../tools/properties.ts';
import { SlotTable } from '../../../../src/storage/index/slot-table.ts';

test('a SlotTable returns the fields of every write that has not been forgotten', async () => {
  const step = fc.record({
    push: fc.integer({ min: 0, max: 9_000 }),
    forget: fc.double({ min: 0, max: 1, noNaN: true }),
  });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 8 }), (steps) => {
      const table = new SlotTable();
      // Derive the fields of a slot from its number, with a multiplicative hash that uses all 32 bits.
      const checkAt = (slot: number): number => Math.imul(slot + 1, 0x9e37_79b1) >>> 0;
      const valueEndAt = (slot: number): number => Math.floor(checkAt(slot) / 2);
      const expectSlot = (slot: number): void => {
        expect(table.check(slot)).toEqual(checkAt(slot));
        expect(table.valueEnd(slot)).toEqual(valueEndAt(slot));
        expect(table.isCurrent(slot)).toEqual(slot % 3 !== 0);
      };
      let firstKept = 0;
      for (const { push, forget } of steps) {
        for (let i = 0; i < push; i++) {
          const slot = table.end;
          table.push(checkAt(slot), valueEndAt(slot));
          if (slot % 3 === 0) table.markSuperseded(slot);
        }
        firstKept = Math.max(firstKept, Math.floor(table.end * forget));
        table.forgetBelow(firstKept);
        // Check about 50 evenly spaced slots.
        const stride = 1 + Math.floor((table.end - firstKept) / 50);
        for (let slot = firstKept; slot < table.end; slot += stride) {
          expectSlot(slot);
        }
        if (table.end > firstKept) expectSlot(table.end - 1);
      }
      expect(table.end).toBe(steps.reduce((sum, { push }) => sum + push, 0));
    }),
    { numRuns: scaleRuns(50) },
  );
});
