import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { ConditionVariable } from '../../../src/plumbing/async/condition-variable.ts';
import { FairShare } from '../../../src/model/base/fair-share.ts';
import { HeldCalls } from '../../../src/services/held-calls.ts';

beforeEach(() => {
  jest.useFakeTimers();
});
afterEach(() => {
  jest.useRealTimers();
});

/** Returns a full connection that holds the calls 1 and 2. */
function holdTwoCalls() {
  const state = { room: 0, released: [] as unknown[] };
  const memory = new FairShare(10_000);
  const drained = new ConditionVariable();
  const host = {
    whenDrained: () => drained.wait(),
    isFull: () => state.released.length >= state.room,
    run: ([id]: unknown[]) => void state.released.push(id),
  };
  const held = new HeldCalls(host, memory, 'caller');
  held.tryHold([1]);
  held.tryHold([2]);
  return { state, memory, held, drained };
}

test('releases only the calls for which the connection has room, as soon as it drains', async () => {
  const { state, drained } = holdTwoCalls();
  state.room = 1;
  drained.notify();
  await jest.advanceTimersByTimeAsync(0);
  expect(state.released).toEqual([1]);
});

test('stops holding calls when the connection stays full', async () => {
  const { state, held } = holdTwoCalls();
  await jest.advanceTimersByTimeAsync(5_000);
  expect(state.released).toEqual([1, 2]);
  expect(held.tryHold([3])).toBe(false);
});

test('releases the earlier calls before one that exceeds the memory limit', () => {
  const { state, memory, held } = holdTwoCalls();
  expect(held.tryHold([3, 'x'.repeat(10_000)])).toBe(false);
  expect(state.released).toEqual([1, 2]);
  expect(memory.total).toBe(0);
});
