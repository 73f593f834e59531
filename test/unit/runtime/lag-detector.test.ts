import { expect, test } from '@jest/globals';
import { LagDetector, NO_LAG } from '../../../src/runtime/lag-detector.ts';

test('a loop that runs when it is due has no lag', () => {
  const detector = new LagDetector(10_000);
  for (let now = 0; now < 5_000; now = detector.dueAt + 50) {
    expect(detector.update(now, true, false)).toBe(false);
  }
  expect(detector.read(detector.dueAt)).toEqual(NO_LAG);
});

test('a read sees a gap before the loop does, and the loop then remembers it', () => {
  const detector = new LagDetector(10_000);
  detector.update(0, true, false);
  expect(detector.read(700)).toEqual({ ...NO_LAG, laggedAt: 700 });
  expect(detector.update(1_100, true, false)).toBe(true);
  expect(detector.read(1_200)).toEqual({ ...NO_LAG, laggedAt: 1_100, stalledAt: 1_100 });
  expect(detector.read(12_000).timedOutAt).toBe(12_000);
});

test('a backlog is a lag although the loop keeps running', () => {
  const detector = new LagDetector(10_000);
  const start = performance.now();
  detector.onReceived();
  for (let ms = 100; ms <= 500; ms += 100) detector.update(start + ms, true, ms < 500);
  expect(detector.read(start + 600).laggedAt).toBe(start + 500);
});

test('a peer without links needs no timer, and cannot lag', () => {
  const detector = new LagDetector(10_000);
  detector.update(0, false, false);
  expect(detector.dueAt).toBe(Infinity);
  expect(detector.read(60_000)).toEqual(NO_LAG);
});

test.each([
  [300, true],
  [5_000, false],
])('pauses of 600 ms after every %i ms of work count as repeated: %s', (workMs, isRepeated) => {
  const detector = new LagDetector(10_000);
  let now = 0;
  for (let pauses = 0; pauses < 10; pauses++) {
    for (const end = now + workMs; now < end; now += 100) detector.update(now, true, false);
    now += 600;
  }
  const { stalledAt, keepsPausingUntil } = detector.read(now);
  expect(stalledAt).toBe(-Infinity);
  expect(keepsPausingUntil > 0).toBe(isRepeated);
});
