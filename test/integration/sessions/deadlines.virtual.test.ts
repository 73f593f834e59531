/** How long a peer waits for the writes of a session, and for a holder. */
import { afterAll, afterEach, beforeAll, expect, jest, test } from '@jest/globals';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../src/client/connect.ts';
import type { Peer } from '../../../src/index.ts';
import { SessionWaiters } from '../../../src/services/sessions/session-waiters.ts';
import { eventually } from '../../tools/eventually.ts';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(90_000);
const fixture = new PeerFixture(buildFastDefaults());
const openHolder = (): Promise<Peer> =>
  fixture.open('holder', { peers: [front.url], labels: { tier: 'data' } });
let front: Peer;
let holder: Peer;

beforeAll(async () => {
  front = await fixture.open('front');
  holder = await openHolder();
  await waitUntilLinked(front, holder);
  await waitForHolders(front, 'default', 2);
  await front.createBucket('forwarded', { on: ['tier=data'] });
  await waitForHolders(front, 'forwarded', ['holder']);
  await Promise.all([front.whenReady(), holder.whenReady()]);
});
afterEach(() => {
  jest.restoreAllMocks();
});
afterAll(() => fixture.close());

test.each(['default', 'forwarded'])(
  'a session may wait for the time of its call, in the %s bucket',
  async (bucket) => {
    const run = jest.spyOn(SessionWaiters.prototype, 'run');
    const getWaitMs = async (call: Promise<unknown>): Promise<number | undefined> => {
      await call;
      const waitMs = run.mock.lastCall?.[1].waitMs;
      run.mockClear();
      return waitMs;
    };
    const request = async (query: string, init?: RequestInit): Promise<string> => {
      const headers = { 'Rumeur-Session': 'new' };
      const response = await fetch(`${front.url}/key/k?bucket=${bucket}${query}`, { headers, ...init });
      return response.text();
    };
    const options = { bucket, timeoutMs: 30_000 };
    expect(await getWaitMs(front.session().set('k', 1, options))).toBe(30_000);
    expect(await getWaitMs(front.session().get('k', { bucket }))).toBe(5_000);
    expect(await getWaitMs(request('&timeoutMs=30000', { method: 'PUT', body: '1' }))).toBe(30_000);
    expect(await getWaitMs(request(''))).toBe(5_000);
    // A library client repeats the call, possibly at another peer.
    await using client = await connect(front.url, { timeoutMs: 60_000 });
    expect(await getWaitMs(client.session().set('k', 1, options))).toBe(1_000);
  },
);

test('a forwarded call has only the time that the wait for its holder has left', async () => {
  await holder.close();
  await eventually('the link has closed', async () => {
    const peers = await front.getPeers();
    return peers.every(({ state }) => state !== 'connected');
  });
  const run = jest.spyOn(SessionWaiters.prototype, 'run');
  const written = front.session().set('k', 1, { bucket: 'forwarded', timeoutMs: 30_000 });
  await sleep(10_000);
  holder = await openHolder();
  await written;
  expect(run.mock.lastCall?.[1].waitMs).toBeLessThanOrEqual(20_000);
  await holder.whenReady();
});

test('calls with time left outlast the restart of the only holder', async () => {
  await using client = await connect(front.url, { timeoutMs: 60_000 });
  await holder.close();
  await eventually('the link has closed', async () => {
    const peers = await front.getPeers();
    return peers.every(({ state }) => state !== 'connected');
  });
  const outcomes = Promise.allSettled([
    front.bucket('forwarded').set('embedded', 1, { timeoutMs: 60_000 }),
    client.bucket('forwarded').set('remote', 1),
  ]);
  // This is longer than one attempt of the client.
  await sleep(3_500);
  holder = await openHolder();
  expect(await outcomes).toMatchObject([{ status: 'fulfilled' }, { status: 'fulfilled' }]);
});
