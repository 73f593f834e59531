import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { once } from 'node:events';
import type { Lock, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { call, connect } from '../../tools/socket-client.ts';
import { getOutcomeCode, http, waitForLeader, openVoters } from '../../tools/voters.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
let peers: Peer[];
let one: Peer;
let two: Peer;
let three: Peer;

beforeAll(async () => {
  [one, two, three] = await openVoters(fixture);
  peers = [one, two, three];
});
afterAll(() => fixture.close());

const waitForPending = (count: number): Promise<boolean> =>
  eventually(`${count} requests are pending`, async () => (await two.locks.query()).pending.length === count);

async function waitForLoss({ signal }: Lock): Promise<void> {
  if (!signal.aborted) await once(signal, 'abort');
  signal.throwIfAborted();
}

test('a lock has one holder at a time, and each new holder gets a higher fencing token', async () => {
  const tokens: number[] = [];
  const count = (peer: Peer): Promise<unknown> =>
    peer.locks.request('n', async ({ fencingToken }) => {
      tokens.push(fencingToken);
      const previous = (await peer.get<number>('n')) ?? 0;
      await peer.set('n', previous + 1);
    });
  await Promise.all([...peers, ...peers, ...peers].map(count));
  expect(await one.get('n', { consistency: 'linearizable' })).toBe(9);
  const strictlyAscending = [...new Set(tokens)].sort((a, b) => a - b);
  expect(tokens).toEqual(strictlyAscending);
});

test('supports shared mode, ifAvailable and abort, and releases the lock when the callback throws', async () => {
  const thrown = new TypeError('of the callback');
  const held = two.locks.request('s', { mode: 'shared' }, async ({ fencingToken }) => {
    expect(await three.locks.request('s', { mode: 'shared' }, ({ mode }) => mode)).toBe('shared');
    expect(await one.locks.request('s', { ifAvailable: true }, (lock) => lock)).toBeNull();
    const controller = new AbortController();
    const pendingRequest = three.locks.request('s', { signal: controller.signal }, () => 'held');
    await waitForPending(1);
    expect(await one.locks.query()).toEqual({
      held: [{ name: 's', mode: 'shared', by: 'node2', fencingToken }],
      pending: [{ name: 's', mode: 'exclusive', by: 'node3' }],
    });
    controller.abort('enough');
    await expect(pendingRequest).rejects.toBe('enough');
    throw thrown;
  });
  await expect(held).rejects.toBe(thrown);
  // A slow release continues in the background. The wait ends before the lock could expire.
  await eventually('the lock is released', async () => (await one.locks.query()).held.length === 0, {
    withinMs: 5000,
  });
  expect(await one.locks.query()).toEqual({ held: [], pending: [] });
});

test('an HTTP lock expires unless renewed; the library renews its locks, even after a long wait', async () => {
  const url = `${two.url}/locks/h`;
  await one.locks.request('kept', { ttlMs: 3000 }, async (kept) => {
    const [, { id, fencingToken }] = await http('POST', `${url}?ttl=3.2`);
    expect(await http('POST', `${url}?timeoutMs=5`)).toMatchObject([423, { code: 'LOCKED' }]);
    expect(await http('PUT', `${url}?id=${String(id)}`)).toMatchObject([200, { fencingToken, ttlMs: 3200 }]);
    // This request waits until the HTTP lock expires, which takes longer than its own TTL.
    const isLostWhenGranted = await three.locks.request('h', { ttlMs: 3000 }, ({ signal }) => signal.aborted);
    expect(isLostWhenGranted).toBe(false);
    expect(await http('PUT', `${url}?id=${String(id)}`)).toMatchObject([410, { code: 'LOCK_LOST' }]);
    expect(await http('DELETE', `${url}?id=${String(id)}`)).toMatchObject([200, { released: false }]);
    expect(kept.signal.aborted).toBe(false);
  });
});

test('timeoutMs limits the wait', async () => {
  await one.locks.request('limit', async () => {
    const began = performance.now();
    const waiting = two.locks.request('limit', { timeoutMs: 150 }, () => 1);
    expect(await getOutcomeCode(waiting)).toBe('LOCKED');
    expect(performance.now() - began).toBeGreaterThanOrEqual(150);
    const options = { timeoutMs: 20, ifAvailable: true };
    expect(await three.locks.request('limit', options, (lock) => lock)).toBeNull();
    expect((await one.locks.query()).pending).toEqual([]);
  });
  expect(await two.locks.request('limit', { timeoutMs: 5000 }, () => 'held')).toBe('held');
});

test('a forced release on any peer grants the lock to the next waiter, with a higher fencing token', async () => {
  for (const peer of peers) {
    const [, { id, fencingToken }] = await http('POST', `${one.url}/locks/stuck?ttl=3600`);
    const next = two.locks.request('stuck', (lock) => lock.fencingToken);
    await waitForPending(1);
    expect(await peer.locks.forceUnlock('stuck')).toEqual([
      { name: 'stuck', mode: 'exclusive', by: 'node1', fencingToken },
    ]);
    expect(await next).toBeGreaterThan(fencingToken as number);
    expect(await http('PUT', `${one.url}/locks/stuck?id=${String(id)}`)).toMatchObject([410, {}]);
  }
  expect(await http('DELETE', `${two.url}/lock-holders/stuck`)).toMatchObject([200, { holders: [] }]);
});

test('a waiter that disconnects leaves the queue, over HTTP and Socket.IO', async () => {
  await one.locks.request('queue', async () => {
    for (const peer of peers) {
      const hangUp = new AbortController();
      const url = `${peer.url}/locks/queue?timeoutMs=60000`;
      const pendingRequest = fetch(url, { method: 'POST', signal: hangUp.signal }).catch(() => undefined);
      const socket = await connect(peer.url);
      socket.emit('lock', 'queue', { id: 'own', timeoutMs: 60_000 });
      await waitForPending(2);
      hangUp.abort();
      await Promise.all([pendingRequest, waitForPending(1)]);
      socket.disconnect();
      await waitForPending(0);
    }
  });
  expect(await one.locks.query()).toEqual({ held: [], pending: [] });
});

test('a disconnect does not release a lock that was granted', async () => {
  const socket = await connect(two.url);
  await call(socket, 'lock', 'granted', { id: 'own' });
  socket.emit('lock', 'granted', { id: 'own' });
  socket.disconnect();
  expect(await http('POST', `${two.url}/locks/granted?timeoutMs=100`)).toMatchObject([423, {}]);
  expect(await http('DELETE', `${one.url}/locks/granted?id=own`)).toMatchObject([200, { released: true }]);
});

test('a holder that blocks the event loop sees at once that its lock may be lost', async () => {
  const blocked = (lock: Lock): void => {
    const until = performance.now() + 2000;
    while (!lock.signal.aborted && performance.now() < until) {
      // Block the event loop.
    }
    lock.signal.throwIfAborted();
  };
  expect(await getOutcomeCode(two.locks.request('b', { ttlMs: 200 }, blocked))).toBe('LOCK_LOST');
});

test('without a leader bucket, the error shows the required config', async () => {
  await using alone = await fixture.openWith();
  await expect(alone.locks.request('a', () => 1)).rejects.toMatchObject({
    code: 'UNSUPPORTED_BY_POLICY',
    hint: expect.stringContaining('"policy": "leader"'),
  });
});

test('holders and waiters survive a leader change, but not the loss of their peer or of the quorum', async () => {
  const leader = await waitForLeader(peers);
  // The leader will close, and `waitForPending` queries `two`, so these must be the followers.
  [two, three] = peers.filter((peer) => peer !== leader) as [Peer, Peer];
  const closeAndWaitForLoss = async (peer: Peer, lock: Lock): Promise<void> => {
    await peer.close();
    await waitForLoss(lock);
  };
  const { fencingToken, next } = await two.locks.request('e', async (lock) => {
    const pendingRequest = three.locks.request('e', (later) => later.fencingToken);
    await waitForPending(1);
    const heldByLeader = leader.locks.request('own', (own) => closeAndWaitForLoss(leader, own));
    await expect(heldByLeader).rejects.toThrow(/has been closed/);
    await waitForPending(1);
    expect(lock.signal.aborted).toBe(false);
    return { fencingToken: lock.fencingToken, next: pendingRequest };
  });
  expect(await next).toBeGreaterThan(fencingToken);
  const heldWithoutQuorum = two.locks.request('e', { ttlMs: 300 }, (lock) =>
    closeAndWaitForLoss(three, lock),
  );
  await expect(heldWithoutQuorum).rejects.toThrow(/not be renewed/);
});
