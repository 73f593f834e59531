/** How long the cluster client repeats a call for which its peers have waited in vain. */
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { ClusterInvoker } from '../../../../src/client/cluster/cluster-invoker.ts';
import type { EndpointPool } from '../../../../src/client/cluster/endpoint-pool.ts';
import type { RemoteRequest } from '../../../../src/client/sessions/plain-session.ts';
import { sleep } from '../../../../src/plumbing/async/abort.ts';
import { RumeurError } from '../../../../src/model/base/errors.ts';

const TIMEOUT_MS = 10_000;
/** A write of this key always succeeds. Its value is its duration in milliseconds. */
const HEALTHY_KEY = 'healthy';

beforeEach(() => {
  jest.useFakeTimers();
});
afterEach(() => {
  jest.useRealTimers();
});

async function settle(calls: Promise<unknown>[]): Promise<{ code: string; at: number }[]> {
  const outcomes = calls.map(async (call) => {
    const code = await call.then(
      () => 'OK',
      (error: unknown) => (error as RumeurError).code,
    );
    return { code, at: performance.now() };
  });
  await jest.advanceTimersByTimeAsync(TIMEOUT_MS);
  return Promise.all(outcomes);
}

describe.each([
  ['SESSION_BEHIND', 1_000],
  ['BUCKET_UNAVAILABLE', 3_000],
] as const)('after %s', (code, waitMs) => {
  /** Returns a client with one endpoint for each time at which a peer becomes able to serve calls. */
  function openClient(readyTimes: number[], clientTimeoutMs = TIMEOUT_MS): ClusterInvoker {
    const endpoints = readyTimes.map((readyAt) => ({
      reserveExpiry: () => undefined,
      async send({ args, timeoutMs }: RemoteRequest<'set'>) {
        if (args[0] === HEALTHY_KEY) {
          await sleep(Number(args[1]));
          return { value: {} };
        }
        const lagMs = readyAt - performance.now();
        if (lagMs > 0) await sleep(Math.min(lagMs, waitMs, timeoutMs));
        if (performance.now() >= readyAt) return { value: {} };
        if (timeoutMs <= waitMs) throw new RumeurError('TIMEOUT', 'no reply', { details: { sent: true } });
        throw new RumeurError(code, 'the peer has waited');
      },
    }));
    const select = (_route: unknown, tried?: Set<unknown>): unknown =>
      endpoints.find((endpoint) => !tried?.has(endpoint)) ?? endpoints[0];
    const pool = { select, dialUntried: () => false, isLeaderBucket: () => false };
    return new ClusterInvoker(pool as unknown as EndpointPool, { timeoutMs: clientTimeoutMs });
  }

  test('a call moves to the next peer at once, even with little time left', async () => {
    const outcomes = await settle([openClient([Infinity, 0], 1.5 * waitMs).call('get', ['k'])]);
    expect(outcomes).toEqual([{ code: 'OK', at: waitMs }]);
  });

  test('a read fails by name if its deadline ends the wait at the next peer', async () => {
    const outcomes = await settle([openClient([Infinity, Infinity], 1.5 * waitMs).call('get', ['k'])]);
    expect(outcomes).toMatchObject([{ code }]);
  });

  test('a call succeeds if its only peer becomes ready', async () => {
    const client = openClient([6_000]);
    const outcomes = await settle([client.call('get', ['a']), client.call('delete', ['b'])]);
    expect(outcomes).toMatchObject([{ code: 'OK' }, { code: 'OK' }]);
  });

  test('a read reaches the third peer, even with little time left', async () => {
    const outcomes = await settle([openClient([Infinity, Infinity, 0], 2.5 * waitMs).call('get', ['k'])]);
    expect(outcomes).toMatchObject([{ code: 'OK' }]);
  });

  test('a queued call is sent once the call before it has succeeded', async () => {
    const client = openClient([1.9 * waitMs], 2.5 * waitMs);
    const outcomes = await settle([client.call('set', ['k', '1']), client.call('set', ['k', '2'])]);
    expect(outcomes).toMatchObject([{ code: 'OK' }, { code: 'OK' }]);
  });

  test('a queued call of another bucket is still sent', async () => {
    const client = openClient([Infinity]);
    const write = (ms: number) => client.call('set', [HEALTHY_KEY, `${ms}`], { bucket: 'other' });
    const outcomes = await settle([client.call('get', ['k']), write(TIMEOUT_MS - 100), write(1)]);
    expect(outcomes).toMatchObject([{ code }, { code: 'OK' }, { code: 'OK' }]);
  });

  test.each([1, 2, 12])(
    'the calls of a key fail by name before their deadline, with %i peers',
    async (count) => {
      const client = openClient(Array<number>(count).fill(Infinity));
      const writes = ['1', '2', '3'].map((value) => client.call('set', ['k', value]));
      const outcomes = await settle([...writes, client.call('get', ['k'])]);
      expect(outcomes.map((outcome) => outcome.code)).toEqual([code, code, code, code]);
      expect(outcomes[0]?.at).toBeGreaterThanOrEqual(TIMEOUT_MS - 2 * waitMs);
    },
  );
});
