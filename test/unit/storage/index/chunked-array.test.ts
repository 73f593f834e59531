import { expect, test } from '@jest/globals';
import fc, { tries } from '../../../tools/properties.js';
import { ChunkedArray } from '../../../../src/storage/index/chunked-array.js';

test('a column gives back what was pushed, as long as it is not forgotten', () => {
  const step = fc.record({
    push: fc.integer({ min: 0, max: 9_000 }),
    forget: fc.double({ min: 0, max: 1, noNaN: true }),
  });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 8 }), (steps) => {
      const column = new ChunkedArray();
      const valueAt = (place: number): number => Math.imul(place + 1, 0x9e37_79b1) >>> 0;
      let least = 0;
      for (const { push, forget } of steps) {
        for (let i = 0; i < push; i++) column.push(valueAt(column.end));
        least = Math.max(least, Math.floor(column.end * forget));
        column.forgetBelow(least);
        for (let place = least; place < column.end; place += 1 + Math.floor((column.end - least) / 50))
          expect(column.get(place)).toBe(valueAt(place));
        if (column.end > least) expect(column.get(column.end - 1)).toBe(valueAt(column.end - 1));
      }
      expect(column.end).toBe(steps.reduce((sum, { push }) => sum + push, 0));
    }),
    { numRuns: tries(50) },
  );
});
