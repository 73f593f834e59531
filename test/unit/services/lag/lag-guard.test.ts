import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { OPERATION_TABLE } from '../../../../src/contract/operations/operation-table.ts';
import { TableRegistry } from '../../../../src/model/base/table-registry.ts';
import { lww } from '../../../../src/model/policies/lww.ts';
import type { Engine } from '../../../../src/runtime/engine.ts';
import { NO_LAG } from '../../../../src/runtime/lag-detector.ts';
import { LagGuard, MAX_LAGGED_CALLS } from '../../../../src/services/lag/lag-guard.ts';
import { WaitingCalls } from '../../../../src/services/waiting-calls.ts';

// A lag and its waits end with time, which a busy machine must not use up.
beforeEach(() => void jest.spyOn(performance, 'now').mockReturnValue(1_000_000));
afterEach(() => void jest.restoreAllMocks());

/** A client reads a key at a peer that has just lagged. The catch-up ends when the test calls `endCatchUp`. */
function holdRead() {
  let endCatchUp = (): void => undefined;
  const catchUp = new Promise((_resolve, reject) => {
    endCatchUp = () => reject(new Error('the replica has failed'));
  });
  const engine = {
    lag: { ...NO_LAG, laggedAt: performance.now() },
    inspector: { canStore: true, measureCatchUp: () => ({}) },
    bucket: () => ({ policy: lww }),
    request: () => catchUp,
  } as unknown as Engine;
  const guard = new LagGuard({
    engine,
    catchUp: { isPending: false, delaysReads: false },
    waitingCalls: new WaitingCalls(),
    tables: new TableRegistry(),
  });
  const connection = new AbortController();
  const caller = { auth: { callerId: 'app' }, attemptMs: 1_000, disconnectSignal: () => connection.signal };
  const call = (name: 'get' | 'set', bucket = 'default') =>
    guard.run(
      { operation: { traits: OPERATION_TABLE[name] }, caller, args: ['k'], options: { bucket } },
      () => name,
    );
  const readElsewhere = () =>
    guard.run(
      { operation: { traits: OPERATION_TABLE.get }, caller: { auth: {} }, args: ['k'], options: {} },
      () => 'get',
    );
  return { call, readElsewhere, read: call('get'), connection, endCatchUp };
}

test('a write waits behind a read of its key, but not behind one in another bucket', async () => {
  const { call, endCatchUp } = holdRead();
  const write = call('set');
  expect(write).toBeInstanceOf(Promise);
  expect(call('set', 'other')).toBe('set');
  endCatchUp();
  expect(await write).toBe('set');
});

test.each(['disconnected', 'timed out'])(
  'a waiting write does not run if its client has %s',
  async (reason) => {
    const { call, read, connection, endCatchUp } = holdRead();
    const write = call('set');
    if (reason === 'disconnected') connection.abort();
    else jest.spyOn(performance, 'now').mockReturnValue(performance.now() + 30_000);
    endCatchUp();
    await expect(write).rejects.toMatchObject({ code: 'CATCHING_UP' });
    expect(await read).toBe('get');
  },
);

test('a caller that fills its share of the table is refused, and other callers still wait', async () => {
  const { call, readElsewhere, endCatchUp } = holdRead();
  const burst = Array.from({ length: MAX_LAGGED_CALLS / 2 - 1 }, (_, i) =>
    Promise.resolve(call('get', `b${i}`)),
  );
  expect(() => call('get', 'last')).toThrow(expect.objectContaining({ code: 'CATCHING_UP' }));
  const other = readElsewhere();
  expect(other).toBeInstanceOf(Promise);
  endCatchUp();
  await Promise.all([...burst, other]);
});
