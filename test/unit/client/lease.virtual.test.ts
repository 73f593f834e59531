import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, jest, test } from '@jest/globals';
import { Lease } from '../../../src/client/locks/lease.ts';
import { SleepDetector } from '../../../src/client/locks/sleep-detector.ts';
import { startStopwatch } from '../../../src/client/locks/stopwatch.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const TTL_MS = 30_000;
const reply = () => Promise.resolve(1);
const client = {
  warn: () => undefined,
  retryMs: 0,
  sleepDetector: new SleepDetector(),
  lock: reply,
  renew: reply,
  unlock: reply,
};

let lease: Lease;
afterEach(() => {
  lease.end();
  jest.restoreAllMocks();
});

test('a held lock costs nothing until its renewal is due', async () => {
  const age = jest.fn(startStopwatch());
  lease = new Lease(client, { name: 'backup', id: '1', ttlMs: TTL_MS }, age);
  age.mockClear();
  await sleep(TTL_MS / 4);
  expect(age).not.toHaveBeenCalled();
});

test('a lock that has expired while the machine slept is lost at once', async () => {
  lease = new Lease(client, { name: 'backup', id: '1', ttlMs: TTL_MS }, startStopwatch());
  const onAbort = jest.fn();
  lease.signal.addEventListener('abort', onAbort);
  jest.spyOn(Date, 'now').mockReturnValue(Date.now() + TTL_MS);
  await sleep(300);
  expect(onAbort).toHaveBeenCalledTimes(1);
});
