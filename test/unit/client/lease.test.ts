import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { Lease } from '../../../src/client/locks/lease.ts';
import { SleepDetector } from '../../../src/client/locks/sleep-detector.ts';

const TTL_MS = 3000;
const reply = () => Promise.resolve(1);
const client = {
  warn: () => undefined,
  retryMs: 0,
  sleepDetector: new SleepDetector(),
  lock: reply,
  renew: reply,
  unlock: reply,
};

describe('a signal that was taken before the event loop was blocked for a whole TTL', () => {
  let lease: Lease;
  let ageMs: number;
  beforeEach(() => {
    ageMs = 0;
    lease = new Lease(client, { name: 'backup', id: '1', ttlMs: TTL_MS }, () => ageMs);
  });
  afterEach(() => lease.end());

  function takeSignalAndBlock(): AbortSignal {
    const { signal } = lease;
    expect(signal.aborted).toBe(false);
    ageMs = TTL_MS;
    return signal;
  }

  test('is aborted', () => {
    expect(takeSignalAndBlock().aborted).toBe(true);
  });

  test('has a reason', () => {
    expect(takeSignalAndBlock().reason).toMatchObject({ code: 'LOCK_LOST' });
  });

  test('throws from throwIfAborted', () => {
    const signal = takeSignalAndBlock();
    expect(() => signal.throwIfAborted()).toThrow(/could not be renewed/);
  });

  test('is not aborted after the lock was released', () => {
    const signal = takeSignalAndBlock();
    lease.end();
    expect(signal.aborted).toBe(false);
  });
});
