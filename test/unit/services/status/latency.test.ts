import { describe, expect, test } from '@jest/globals';
import {
  LatencyTracker,
  PEER_FAULTS,
  WindowedHistogram,
} from '../../../../src/services/status/latency-tracker.js';
import { ERROR_CODES, type ErrorCode, RumeurError } from '../../../../src/model/base/errors.js';
import { createStamp } from '../../../../src/model/timestamp.js';
import { STATUSES } from '../../../../src/server/http/errors.js';

const MINUTE = 60_000;
const START = 1_000 * MINUTE;

describe('recent times', () => {
  test('are told to within an eighth, for a microsecond as for a day', () => {
    for (const unit of [0.001, 1, 864_000]) {
      const recent = new WindowedHistogram(() => START);
      for (let i = 1; i <= 100; i++) recent.add(i * unit, 1);
      const { p50Ms, p95Ms, p99Ms, count } = recent.read()?.times ?? {};
      expect(count).toBe(100);
      const shares = [Number(p50Ms) / 50, Number(p95Ms) / 95, Number(p99Ms) / 99].map((one) => one / unit);
      for (const share of shares) expect(Math.abs(share - 1)).toBeLessThan(0.125);
    }
  });

  test('are forgotten after 5 minutes, also by a clock that is set', () => {
    let now = START;
    const recent = new WindowedHistogram(() => now);
    recent.add(1, 1);
    now += 4 * MINUTE;
    recent.add(100, 1);
    expect(recent.read()?.times).toMatchObject({ count: 2, p50Ms: 1, p99Ms: 100 });
    now += MINUTE;
    expect(recent.read()?.times).toMatchObject({ count: 1, p50Ms: 100 });
    now = START - 60 * MINUTE;
    expect(recent.read()).toBeUndefined();
    recent.add(10, 1);
    expect(recent.read()?.times).toMatchObject({ count: 1, p50Ms: 10 });
  });

  test('are mostly only counted where there are many', () => {
    const recent = new WindowedHistogram(() => START);
    let timed = 0;
    for (let i = 0; i < 100_000; i++) {
      const count = recent.nextWeight();
      if (count === 0) continue;
      timed++;
      recent.add(1, count);
    }
    expect(timed).toBeLessThan(100_000 / 12);
    expect(Math.abs((recent.read()?.times.count ?? 0) / 100_000 - 1)).toBeLessThan(0.001);
  });
});

describe('LatencyTracker', () => {
  test('count as failed what the peer could not do, not what could not be done', async () => {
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
    expect(tracker.read().writes).toMatchObject({ count: 4, successRate: 0.5, p99Ms: expect.any(Number) });
  });

  test('count as failed the errors with an HTTP status of 500 or more, except NOT_LEADER', () => {
    const faults = ERROR_CODES.filter((code) => STATUSES[code] >= 500 && code !== 'NOT_LEADER');
    expect([...PEER_FAULTS].sort()).toEqual(faults.sort());
  });

  test('tell how long writes of others were on their way, but of those from before the start', () => {
    let now = START;
    const tracker = new LatencyTracker(() => now);
    now += 1000;
    tracker.recordArrival(createStamp(START - 1), now);
    expect(tracker.read()).toEqual({});
    tracker.recordArrival(createStamp(START + 900), now);
    // By a clock that is ahead.
    tracker.recordArrival(createStamp(START + 2000), now);
    expect(tracker.read().replication).toMatchObject({ count: 2, p50Ms: 1, p99Ms: 100 });
  });
});
