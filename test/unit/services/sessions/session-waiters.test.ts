import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { OPERATION_TABLE } from '../../../../src/contract/operations/operation-table.ts';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import { TableRegistry } from '../../../../src/model/base/table-registry.ts';
import {
  MAX_SESSION_WAITS,
  SessionWaiters,
  type WaitRequest,
} from '../../../../src/services/sessions/session-waiters.ts';
import { WaitingCalls } from '../../../../src/services/waiting-calls.ts';

const WAIT_MS = 1_000;

let tables: TableRegistry;
let waiters: SessionWaiters;
let received: number;
let started: string[];

beforeEach(() => {
  jest.useFakeTimers({ doNotFake: ['queueMicrotask'] });
  tables = new TableRegistry();
  waiters = new SessionWaiters(new WaitingCalls(), tables);
  received = 0;
  started = [];
});
afterEach(() => {
  expect(tables.read()[0]?.size).toBe(0);
  expect(jest.getTimerCount()).toBe(0);
  jest.useRealTimers();
});

/** Starts a call that needs `needed` writes, and returns its outcome. */
async function call(
  name: string,
  needed: number,
  { callerId, ...more }: Partial<WaitRequest> & { callerId?: string } = {},
): Promise<string> {
  const isReady = (): boolean => received >= needed;
  const request = { bucket: 'b', weight: 1, isReady, getSignal: () => undefined };
  const get = {
    operation: { traits: OPERATION_TABLE.get },
    caller: { auth: { callerId } },
    args: ['k'],
    options: {},
  };
  try {
    await waiters.run(get, { ...request, waitMs: WAIT_MS, ...more }, () => started.push(name));
    return 'done';
  } catch (error) {
    return (error as RumeurError).code;
  }
}

test('a commit starts the waiting calls without a timer', async () => {
  const outcome = call('first', 1);
  received = 1;
  waiters.notify();
  expect(await outcome).toBe('done');
});

test('a call overtakes a call that is behind, but not one that has become ready', () => {
  void call('first', 1);
  void call('other session', 0);
  received = 1;
  void call('second', 1);
  expect(started).toEqual(['other session', 'first', 'second']);
});

test('a call does not check the waiting calls of other callers', async () => {
  const isReady = jest.fn(() => false);
  const flood = call('flood', 1, { callerId: 'a', isReady });
  await call('other', 0, { callerId: 'b' });
  waiters.close(new RumeurError('CLOSED', 'closed'));
  expect(await flood).toBe('CLOSED');
  expect(isReady.mock.calls.length).toBe(1);
});

test('a call that times out or is cancelled never runs', async () => {
  const cancelled = call('cancelled', 1, { getSignal: () => AbortSignal.abort() });
  const late = call('late', 2);
  received = 1;
  jest.advanceTimersByTime(WAIT_MS);
  expect(await cancelled).toBe('SESSION_BEHIND');
  expect(await late).toBe('SESSION_BEHIND');
  expect(started).toEqual([]);
});

test('one caller can use only half of the waits', async () => {
  const flood = Array.from({ length: MAX_SESSION_WAITS }, () => call('flood', 1, { callerId: 'a' }));
  const other = call('other', 1, { callerId: 'b' });
  expect(tables.read()[0]?.size).toBe(MAX_SESSION_WAITS / 2 + 1);
  waiters.close(new RumeurError('CLOSED', 'closed'));
  expect(await flood.at(-1)).toBe('SESSION_BEHIND');
  expect(await other).toBe('CLOSED');
});

test('a call does not run if its writes arrive after a freeze that outlasts its wait', async () => {
  const outcome = call('stale', 1);
  const clock = jest.spyOn(performance, 'now').mockReturnValue(performance.now() + 30_000);
  received = 1;
  waiters.notify();
  const code = await outcome;
  clock.mockRestore();
  expect(code).toBe('SESSION_BEHIND');
  expect(started).toEqual([]);
});
