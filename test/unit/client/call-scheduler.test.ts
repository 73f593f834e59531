import { describe, expect, test } from '@jest/globals';
import { MAX_WAITING_BYTES } from '../../../src/client/client-limits.ts';
import { CallOrder, type KeyAccess } from '../../../src/contract/operations/call-order.ts';
import { CallWindow, type QueuedCall } from '../../../src/client/flow/call-window.ts';
import { ConditionVariable } from '../../../src/plumbing/async/condition-variable.ts';

describe('the order of calls', () => {
  test.each<[KeyAccess, KeyAccess, boolean]>([
    ['read', 'read', true],
    ['increment', 'increment', true],
    ['read', 'write', false],
    ['write', 'read', false],
    ['exclusive', 'exclusive', false],
    ['clear', 'write', false],
    ['write', 'clear', false],
  ])('%s and %s overlap: %s', (first, second, isFree) => {
    const order = new CallOrder();
    order.enter(['a'], first);
    expect(order.enter(['a'], second).isFree).toBe(isFree);
    expect(order.enter(['b'], second).isFree).toBe(true);
  });

  test('transactions that only check a key overlap, but keep their order with its writes', () => {
    const order = new CallOrder();
    const write = order.enter(['shared'], 'exclusive');
    const first = order.enter(['shared', 'a'], 'exclusive', ['shared']);
    const second = order.enter(['shared', 'b'], 'exclusive', ['shared']);
    const laterWrite = order.enter(['shared'], 'exclusive');
    expect(first.isFree).toBe(false);
    order.leave(write);
    expect(second.isFree).toBe(true);
    order.leave(second);
    expect(laterWrite.isFree).toBe(false);
    order.leave(first);
    expect(laterWrite.isFree).toBe(true);
  });

  test('holds a call back until all earlier calls have left, even if one stopped waiting', () => {
    const order = new CallOrder();
    const first = order.enter(['a'], 'exclusive');
    const second = order.enter(['a', 'b'], 'exclusive');
    const third = order.enter(['a'], 'exclusive');
    order.leave(second);
    expect(third.isFree).toBe(false);
    order.leave(first);
    expect(third.isFree).toBe(true);
    order.leave(third);
    expect(order.size).toBe(0);
  });

  test('lets no write overtake a batch that waits for another key', () => {
    const order = new CallOrder();
    const read = order.enter(['a'], 'read');
    order.enter(['a', 'b'], 'write');
    const writes = Array.from({ length: 50_000 }, () => order.enter(['b'], 'write'));
    expect(writes.some(({ isFree }) => isFree)).toBe(false);
    order.leave(read);
    expect(writes.every(({ isFree }) => isFree)).toBe(true);
  });
});

describe('a full window', () => {
  const CALL: QueuedCall = { name: 'set', options: {}, bytes: 0, deadline: Infinity, signal: undefined };

  function fillWindow() {
    const window = new CallWindow({ calls: 1, bytes: 1 });
    const released = new ConditionVariable();
    const promise = released.wait();
    const release = (): void => released.notify();
    void window.run(CALL, () => promise);
    return { window, release };
  }

  test('never starts a call whose deadline has passed', async () => {
    const { window, release } = fillWindow();
    const started: string[] = [];
    const late = window.run({ ...CALL, deadline: 0 }, () => started.push('late'));
    const patient = window.run(CALL, () => started.push('patient'));
    await expect(late).rejects.toMatchObject({ code: 'TIMEOUT' });
    release();
    await patient;
    expect(started).toEqual(['patient']);
  });

  test('refuses calls beyond its memory limit', async () => {
    const { window, release } = fillWindow();
    void window.run({ ...CALL, bytes: MAX_WAITING_BYTES }, () => 1);
    await expect(window.run(CALL, () => 1)).rejects.toMatchObject({ code: 'OVERLOADED' });
    release();
  });

  test('does not delay the calls of another bucket', () => {
    expect(fillWindow().window.run({ ...CALL, options: { bucket: 'other' } }, () => 'done')).toBe('done');
  });

  test('does not delay the renewal of a lock', () => {
    expect(fillWindow().window.run({ ...CALL, name: 'renewLock' }, () => 'renewed')).toBe('renewed');
  });
});
