import { describe, expect, test } from '@jest/globals';
import fc from '../../../tools/properties.ts';
import { STAMP_ZERO, createStamp, stampMillis } from '../../../../src/model/timestamp.ts';
import { HybridClock } from '../../../../src/replica/core/hybrid-clock.ts';
import { computeMedianOffset } from '../../../../src/replica/core/clock-offset.ts';

const DRIFT = 60_000;

describe('HybridClock', () => {
  test('never goes back, however the wall clock jumps', async () => {
    const jumps = fc.array(fc.integer({ min: 0, max: 2 ** 42 }), { minLength: 1, maxLength: 50 });
    await fc.assert(
      fc.property(jumps, (walls) => {
        const clock = new HybridClock(STAMP_ZERO, DRIFT);
        let last = STAMP_ZERO;
        for (const wall of walls) {
          const next = clock.next(wall, undefined);
          expect(next).toBeGreaterThan(last);
          expect(next).toBeGreaterThanOrEqual(createStamp(wall));
          last = next;
        }
      }),
    );
  });

  test('returns a timestamp above the replaced write and all observed timestamps', () => {
    const clock = new HybridClock(createStamp(100), DRIFT);
    expect(clock.next(50, createStamp(200))).toBe(createStamp(200, 1));
    clock.observe(createStamp(300));
    clock.observe(createStamp(250));
    expect(clock.next(50, undefined)).toBe(createStamp(300, 1));
    expect(clock.next(400, undefined)).toBe(createStamp(400));
  });

  test('carries a counter overflow into the milliseconds, even at the drift limit', () => {
    const clock = new HybridClock(createStamp(DRIFT, 0xfffe), DRIFT);
    expect(clock.next(0, undefined)).toBe(createStamp(DRIFT, 0xffff));
    expect(clock.next(0, undefined)).toBe(createStamp(DRIFT + 1));
  });

  test('treats a timestamp beyond the drift limit as in the future', () => {
    const clock = new HybridClock(STAMP_ZERO, DRIFT);
    expect(clock.isBeyondHorizon(createStamp(1000 + DRIFT, 0xffff), 1000)).toBe(false);
    const future = createStamp(1001 + DRIFT);
    expect(clock.isBeyondHorizon(future, 1000)).toBe(true);
    const dueAt = clock.dueAt(stampMillis(future));
    expect(clock.isBeyondHorizon(future, dueAt)).toBe(false);
  });

  test('reports that it ran ahead when its own last timestamp is in the future', () => {
    // The check tolerates one second on top of the drift limit.
    const clock = new HybridClock(createStamp(1000 + DRIFT), DRIFT);
    expect(clock.ranAhead(0)).toBe(false);
    expect(clock.ranAhead(-1)).toBe(true);
    clock.restart(999);
    expect(clock.ranAhead(999)).toBe(false);
    expect(clock.next(999, undefined)).toBe(createStamp(999, 1));
  });
});

describe('computeMedianOffset', () => {
  test.each([
    ['no neighbours', [], 0],
    ['one wrong neighbour', [7_200_000], 0],
    ['two neighbours that agree on a positive offset', [7_000, 7_001], 7_000],
    ['two neighbours that agree on a negative offset', [-7_001, -7_000], -7_000],
    ['two neighbours that are wrong in opposite directions', [-7_000, 7_000], 0],
    ['one correct and one wrong neighbour', [3, 7_000], 3],
    ['one correct and two wrong neighbours', [1, 7_000, 7_000], 1],
    ['three neighbours that agree', [7_000, 7_001, 7_002], 7_000],
    ['two correct and two wrong neighbours', [0, 1, 7_000, 7_000], 1],
  ])('%s', (_, neighbours, expected) => {
    expect(computeMedianOffset(neighbours)).toBe(expected);
  });

  test('never exceeds the offset that half of the neighbours report', async () => {
    const offset = fc.integer({ min: -1e6, max: 1e6 });
    await fc.assert(
      fc.property(fc.array(offset, { minLength: 1, maxLength: 9 }), (neighbours) => {
        const own = computeMedianOffset(neighbours);
        if (own === 0) return;
        const isAtLeastAsFar = (reported: number) => (own > 0 ? reported >= own : reported <= own);
        const asFar = neighbours.filter(isAtLeastAsFar).length;
        expect(asFar).toBeGreaterThanOrEqual(neighbours.length / 2);
      }),
    );
  });
});
