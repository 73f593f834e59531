import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { PacedQueue } from '../../../src/integrations/stores/paced-queue.ts';

beforeEach(() => {
  jest.useFakeTimers();
});
afterEach(() => {
  jest.useRealTimers();
});

test('spreads a burst over the delay, and then stops its timer', () => {
  const onDue = jest.fn();
  const queue = new PacedQueue<number>(1000, onDue);
  for (let i = 0; i < 1000; i++) queue.add(String(i), i);
  for (let tick = 0; tick < 6; tick++) {
    onDue.mockClear();
    jest.advanceTimersByTime(166);
    expect(onDue.mock.calls.length).toBeLessThan(200);
  }
  expect(queue.size).toBe(0);
  expect(jest.getTimerCount()).toBe(0);
});

test('lets a steady flow wait for most of the delay, and never longer', () => {
  const delays: number[] = [];
  const queue = new PacedQueue<number>(1000, (addedAt) => delays.push(performance.now() - addedAt));
  for (let i = 0; i < 1000; i++) {
    queue.add(String(i), performance.now());
    jest.advanceTimersByTime(5);
  }
  expect(delays.at(-1)).toBeGreaterThan(800);
  expect(Math.max(...delays)).toBeLessThanOrEqual(1000);
});
