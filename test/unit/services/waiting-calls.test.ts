import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { findTraits } from '../../../src/contract/operations/operation-table.ts';
import { RumeurError } from '../../../src/model/base/errors.ts';
import { getRemainingMs } from '../../../src/services/call-waits.ts';
import { type Wait, type WaitingCall, WaitingCalls } from '../../../src/services/waiting-calls.ts';

let calls: WaitingCalls;
let started: string[];
/** The reasons to wait that have ended. */
let ended: Set<string>;

beforeEach(() => {
  jest.useFakeTimers({ doNotFake: ['queueMicrotask'] });
  calls = new WaitingCalls();
  started = [];
  ended = new Set();
});
afterEach(() => void jest.useRealTimers());

const waitFor = (reason: string, more?: Partial<Wait>): Wait => ({
  isOver: () => ended.has(reason),
  holdsKeys: true,
  ...more,
});

async function end(reason: string): Promise<void> {
  ended.add(reason);
  calls.notify();
  await Promise.resolve();
}

/** @param text the operation and its keys, such as `getMany a b` */
function describeCall(text: string, more?: Partial<WaitingCall>): WaitingCall {
  const [name = '', ...keys] = text.split(' ');
  return {
    operation: { traits: findTraits(name) },
    caller: { auth: {} },
    args: [keys],
    options: {},
    ...more,
  };
}

function run(text: string, wait?: Wait, more?: Partial<WaitingCall>): void {
  void calls.run(describeCall(text, more), () => started.push(text), wait);
}

test('a waiting call does not block a call of another key, bucket or connection', () => {
  const { signal } = new AbortController();
  run('get a', waitFor('lag'));
  run('set a');
  run('set b');
  run('delete a', undefined, { options: { bucket: 'other' } });
  run('incr a', undefined, { caller: { auth: {}, disconnectSignal: () => signal } });
  expect(started).toEqual(['set b', 'delete a', 'incr a']);
});

test('a call whose wait is over passes an earlier one of another key', async () => {
  run('get a', waitFor('lag'));
  run('set b', waitFor('room'));
  await end('room');
  expect(started).toEqual(['set b']);
});

test('the calls of a key keep their order across two reasons to wait', async () => {
  run('set a', waitFor('room'));
  run('getMany a b', waitFor('lag'));
  run('set b');
  await end('lag');
  expect(started).toEqual([]);
  await end('room');
  expect(started).toEqual(['set a', 'getMany a b', 'set b']);
  expect(jest.getTimerCount()).toBe(0);
});

test('a call keeps its place if its next stage makes it wait again', async () => {
  const awaitRoom = (): void => run('set a', waitFor('room'));
  void calls.run(describeCall('set a'), awaitRoom, waitFor('session', { holdsKeys: false }));
  run('get a', waitFor('lag'));
  await end('session');
  await end('lag');
  expect(started).toEqual([]);
  await end('room');
  expect(started).toEqual(['set a', 'get a']);
});

const TIMED = { createTimeoutError: () => new RumeurError('CATCHING_UP', 'the time has run out') };

/** Runs a call with a timeout, and lists it as `<text> failed` if it fails. */
function runWithin(timeoutMs: number, text: string, reason: string): void {
  const call = describeCall(text, { options: { timeoutMs } });
  calls
    .hold(call, () => started.push(text), waitFor(reason, TIMED))
    .catch(() => started.push(`${text} failed`));
}

test('a call fails at its own deadline, also behind an earlier call', async () => {
  ended.add('nothing');
  runWithin(10_000, 'get a', 'lag');
  runWithin(200, 'set a', 'nothing');
  runWithin(200, 'get c', 'lag');
  await jest.advanceTimersByTimeAsync(199);
  expect(started).toEqual([]);
  await jest.advanceTimersByTimeAsync(1);
  expect(started).toEqual(['set a failed', 'get c failed']);
  await end('lag');
  expect(started.at(-1)).toBe('get a');
});

test('the next stage gets only the time that the wait has left', async () => {
  const call = describeCall('set a', { options: { timeoutMs: 1_000 } });
  const remainingMs = calls.hold(call, ({ options }) => getRemainingMs(options), waitFor('lag'));
  jest.advanceTimersByTime(700);
  await end('lag');
  expect(await remainingMs).toBe(300);
});

test('a pause of the process does not use up a wait', async () => {
  runWithin(1_000, 'get a', 'lag');
  const clock = jest.spyOn(performance, 'now').mockReturnValue(performance.now() + 30_000);
  jest.advanceTimersToNextTimer();
  clock.mockRestore();
  await jest.advanceTimersByTimeAsync(0);
  expect(started).toEqual([]);
});

test('a scan follows every call of its bucket, but only a bulk delete blocks all keys', async () => {
  run('get a', waitFor('lag'));
  run('entries');
  run('set b');
  run('clear');
  run('set c');
  expect(started).toEqual(['set b']);
  await end('lag');
  expect(started).toEqual(['set b', 'get a', 'entries', 'clear', 'set c']);
});

test('a call that throws rejects, and the next one still starts', async () => {
  const fail = (): never => {
    throw new Error('moved');
  };
  const failed = calls.hold(describeCall('get a'), fail, waitFor('lag'));
  run('set a');
  await end('lag');
  await expect(failed).rejects.toThrow('moved');
  expect(started).toEqual(['set a']);
});

test('a failed event rejects only its own call', async () => {
  const event = Promise.reject(new Error('no leader'));
  const failed = calls.holdUntil(describeCall('set a'), event, () => started.push('set a'), {
    holdsKeys: true,
  });
  run('get a');
  await expect(failed).rejects.toThrow('no leader');
  expect(started).toEqual(['get a']);
});
