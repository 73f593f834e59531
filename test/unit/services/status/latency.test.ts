import { describe, expect, test } from '@jest/globals';
import { LatencyTracker, WindowedHistogram } from '../../../../src/services/status/latency-tracker.ts';
import { type ErrorCode, RumeurError } from '../../../../src/model/base/errors.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';

const MINUTE = 60_000;
const START = 1_000 * MINUTE;

describe('WindowedHistogram', () => {
  test('reports percentiles within 12.5%, from a microsecond to a day', () => {
    for (const unit of [0.001, 1, 864_000]) {
      const histogram = new WindowedHistogram(() => START);
      for (let i = 1; i <= 100; i++) histogram.add(i * unit, 1);
      const { p50Ms, p95Ms, p99Ms, count } = histogram.read()?.times ?? {};
      expect(count).toBe(100);
      const getRelativeError = (measuredMs: unknown, percentile: number): number => {
        const exactMs = percentile * unit;
        return Math.abs(Number(measuredMs) - exactMs) / exactMs;
      };
      expect(getRelativeError(p50Ms, 50)).toBeLessThan(0.125);
      expect(getRelativeError(p95Ms, 95)).toBeLessThan(0.125);
      expect(getRelativeError(p99Ms, 99)).toBeLessThan(0.125);
    }
  });

  test('drops samples after 5 minutes, and when the clock is set back', () => {
    let now = START;
    const histogram = new WindowedHistogram(() => now);
    histogram.add(1, 1);
    now += 4 * MINUTE;
    histogram.add(100, 1);
    expect(histogram.read()?.times).toMatchObject({ count: 2, p50Ms: 1, p99Ms: 100 });
    now += MINUTE;
    expect(histogram.read()?.times).toMatchObject({ count: 1, p50Ms: 100 });
    now = START - 60 * MINUTE;
    expect(histogram.read()).toBeUndefined();
    histogram.add(10, 1);
    expect(histogram.read()?.times).toMatchObject({ count: 1, p50Ms: 10 });
  });

  test('times only a sample of frequent events, and still estimates their count', () => {
    const histogram = new WindowedHistogram(() => START);
    let timed = 0;
    for (let i = 0; i < 100_000; i++) {
      const count = histogram.nextWeight();
      if (count === 0) continue;
      timed++;
      histogram.add(1, count);
    }
    expect(timed).toBeLessThan(100_000 / 12);
    const estimated = histogram.read()?.times.count ?? 0;
    const relativeError = Math.abs(estimated / 100_000 - 1);
    expect(relativeError).toBeLessThan(0.001);
  });
});

describe('LatencyTracker', () => {
  test('counts faults of the peer as failures, but not client errors', async () => {
    const tracker = new LatencyTracker(() => START);
    expect(tracker.read()).toEqual({});
    const fail = (code: ErrorCode): Promise<never> => Promise.reject(new RumeurError(code, code));
    await expect(tracker.track(fail('DISK_FULL'))).rejects.toMatchObject({ code: 'DISK_FULL' });
    const failed = { count: 1, successRate: 0, p50Ms: null, p95Ms: null, p99Ms: null };
    expect(tracker.read()).toEqual({ writes: failed });
    await expect(tracker.track(fail('PRECONDITION_FAILED'))).rejects.toMatchObject({
      code: 'PRECONDITION_FAILED',
    });
    expect(await tracker.track(Promise.resolve('done'))).toBe('done');
    await expect(tracker.track(fail('DISK_FAILED'))).rejects.toMatchObject({ code: 'DISK_FAILED' });
    // Only the two disk errors count as failures.
    expect(tracker.read().writes).toMatchObject({ count: 4, successRate: 0.5, p99Ms: expect.any(Number) });
  });

  test('does not count NOT_LEADER as a failure of the peer', async () => {
    const tracker = new LatencyTracker(() => START);
    const refusal = new RumeurError('NOT_LEADER', 'Not the leader');
    await expect(tracker.track(Promise.reject(refusal))).rejects.toBe(refusal);
    expect(tracker.read().writes?.successRate).toBe(1);
  });

  test('records the replication delay, except for writes made before this peer started', () => {
    let now = START;
    const tracker = new LatencyTracker(() => now);
    now += 1000;
    tracker.recordArrivals(1, createStamp(START - 1), now);
    expect(tracker.read()).toEqual({});
    tracker.recordArrivals(1, createStamp(START + 900), now);
    // The writer's clock is ahead.
    tracker.recordArrivals(1, createStamp(START + 2000), now);
    expect(tracker.read().replication).toMatchObject({ count: 2, p50Ms: 1, p99Ms: 100 });
  });
});
