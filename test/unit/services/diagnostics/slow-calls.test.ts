import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { performance as nodePerformance } from 'node:perf_hooks';
import type { LogEvent } from '../../../../src/replica/core/inputs-and-effects.ts';
import { ThrottledCallers } from '../../../../src/services/auth/throttled-callers.ts';
import { CallRecorder } from '../../../../src/services/diagnostics/call-recorder.ts';
import { EventLoopMonitor } from '../../../../src/services/diagnostics/event-loop-monitor.ts';
import { FlushTimes, startDiskTimer } from '../../../../src/storage/flush-times.ts';

let activeMs: number;

beforeEach(() => {
  activeMs = 0;
  jest.useFakeTimers({ now: 0 });
  jest.spyOn(nodePerformance, 'now').mockImplementation(() => Date.now());
  jest
    .spyOn(nodePerformance, 'eventLoopUtilization')
    .mockImplementation(() => ({ active: activeMs, idle: 0, utilization: 0 }));
});
afterEach(() => {
  jest.restoreAllMocks();
  jest.useRealTimers();
});

function block(ms: number): void {
  activeMs += ms;
  jest.advanceTimersByTime(ms);
}

describe('the event loop', () => {
  function runIntervals(monitor: EventLoopMonitor, count: number, blockMs: number): void {
    for (let i = 0; i < count; i++) {
      for (let ms = 0; ms < 2_000; ms += blockMs + 25) {
        block(blockMs);
        jest.advanceTimersByTime(25);
      }
      monitor.endInterval();
    }
  }

  test('is blocked while the blocks recur, and is not probed once it is idle', () => {
    const monitor = new EventLoopMonitor();
    runIntervals(monitor, 4, 400);
    expect(monitor.read()).toMatchObject({ isBlocked: true, longestMs: 400 });
    runIntervals(monitor, 5, 0);
    expect(monitor.read()?.isBlocked).toBe(false);
    expect(jest.getTimerCount()).toBe(0);
  });

  test('is probed for only one interval after a little work', () => {
    const monitor = new EventLoopMonitor();
    runIntervals(monitor, 1, 0);
    block(260);
    monitor.endInterval();
    runIntervals(monitor, 1, 0);
    expect(jest.getTimerCount()).toBe(0);
  });

  test('is blocked by long tasks with idle intervals between them', () => {
    const monitor = new EventLoopMonitor();
    for (let i = 0; i < 4; i++) {
      runIntervals(monitor, 3, 0);
      block(1_500);
      monitor.endInterval();
    }
    expect(monitor.read()?.isBlocked).toBe(true);
  });

  test('is not blocked by many short tasks, or by one long one', () => {
    const monitor = new EventLoopMonitor();
    runIntervals(monitor, 10, 50);
    runIntervals(monitor, 1, 9_000);
    expect(monitor.read()?.isBlocked).toBe(false);
  });
});

describe('the disk', () => {
  test.each([
    [300, 50, 350],
    [5, 400, 5],
  ])('after a wait of %i ms and a block of %i ms has taken %i ms', (waitMs, blockMs, expected) => {
    const readMs = startDiskTimer();
    jest.advanceTimersByTime(waitMs);
    block(blockMs);
    expect(readMs()).toBe(expected);
  });

  test('is judged by the median of its recent flushes', () => {
    const times = new FlushTimes();
    for (const ms of [900, 900, 900]) times.add(ms);
    expect(times.medianMs).toBeUndefined();
    for (const ms of [1, 2, 3, 4]) times.add(ms);
    expect(times.medianMs).toBe(4);
    jest.advanceTimersByTime(15_000);
    expect(times.medianMs).toBeUndefined();
  });
});

test('a caller is throttled only while it stays at its limit', () => {
  const callers = new ThrottledCallers();
  const caller = { limit: 'limits.token.bytesPerSecond', token: 'shop' };
  callers.add(caller);
  expect(callers.list()).toEqual([]);
  for (let second = 0; second < 2; second++) {
    jest.advanceTimersByTime(1_000);
    callers.add(caller);
  }
  expect(callers.list()).toEqual([caller]);
  jest.advanceTimersByTime(10_000);
  expect(callers.list()).toEqual([]);
});

test('a caller that makes two short bursts is not throttled', () => {
  const callers = new ThrottledCallers();
  for (let burst = 0; burst < 2; burst++) {
    for (let call = 0; call < 100; call++) callers.add({ limit: 'limits.token.bytesPerSecond' });
    jest.advanceTimersByTime(4_000);
  }
  expect(callers.list()).toEqual([]);
});

describe('calls', () => {
  const SLOW = { operation: 'set', bucket: undefined, caller: 'shop', outcome: 'ok', durationMs: 1_000 };
  let log: LogEvent[];
  let recorder: CallRecorder;
  beforeEach(() => {
    log = [];
    recorder = new CallRecorder(100, (event) => log.push(event));
  });

  test('are logged at a limited rate', () => {
    for (let i = 0; i < 100; i++) recorder.record(SLOW);
    expect(log).toHaveLength(10);
    jest.advanceTimersByTime(5_000);
    recorder.record(SLOW);
    expect(log.at(-1)?.fields).toEqual({ ...SLOW, bucket: 'default', skipped: 90 });
  });

  test('that wait by design count towards the rate, but are not slow', () => {
    for (const operation of ['lock', 'clear', 'watch', 'clusterStatus']) {
      recorder.record({ ...SLOW, operation });
    }
    recorder.record({ ...SLOW, outcome: 'TIMEOUT', durationMs: 9.9 });
    jest.advanceTimersByTime(2_000);
    expect(log).toEqual([]);
    expect(recorder.endInterval()).toMatchObject({
      callsPerSecond: 2,
      errorsPerSecond: 0.5,
      callLatency: { count: 1, p99Ms: 10 },
    });
    expect(recorder.endInterval().callLatency).toBeNull();
  });
});
