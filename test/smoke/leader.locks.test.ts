import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { type Lock, Peer } from '../../src/index.js';
import { eventually } from '../tools/eventually.js';
import { call, connect } from '../tools/socket-client.js';
import { codeOf, http, leaderOf, openVoters } from '../tools/voters.js';

let peers: Peer[];
let one: Peer, two: Peer, three: Peer;

beforeAll(async () => {
  peers = [one, two, three] = await openVoters();
  // To load HTTP holds up this process for longer than the locks below last.
  await http('GET', `${two.url}/locks`);
});
afterAll(() => Promise.all(peers.map((peer) => peer.close())));

const waiting = (count: number): Promise<boolean> =>
  eventually(`${count} wait`, async () => (await two.locks.query()).pending.length === count);

async function loss({ signal }: Lock): Promise<void> {
  if (!signal.aborted) await once(signal, 'abort');
  signal.throwIfAborted();
}

test('one holds it at a time, each with a higher token', async () => {
  const tokens: number[] = [];
  const count = (peer: Peer): Promise<unknown> =>
    peer.locks.request('n', async ({ fencingToken }) => {
      tokens.push(fencingToken);
      await peer.set('n', ((await peer.get<number>('n')) ?? 0) + 1);
    });
  await Promise.all([...peers, ...peers, ...peers].map(count));
  expect(await one.get('n', { consistency: 'linearizable' })).toBe(9);
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
});

test('it is shared, not available, given up, and released by an error', async () => {
  const mistake = new TypeError('of the callback');
  const held = two.locks.request('s', { mode: 'shared' }, async ({ fencingToken }) => {
    expect(await three.locks.request('s', { mode: 'shared' }, ({ mode }) => mode)).toBe('shared');
    expect(await one.locks.request('s', { ifAvailable: true }, (lock) => lock)).toBeNull();
    const patience = new AbortController();
    const asked = three.locks.request('s', { signal: patience.signal }, () => 'held');
    await waiting(1);
    expect(await one.locks.query()).toEqual({
      held: [{ name: 's', mode: 'shared', by: 'node2', fencingToken }],
      pending: [{ name: 's', mode: 'exclusive', by: 'node3' }],
    });
    patience.abort('enough');
    await expect(asked).rejects.toBe('enough');
    throw mistake;
  });
  await expect(held).rejects.toBe(mistake);
  expect(await one.locks.query()).toEqual({ held: [], pending: [] });
});

test('over HTTP it runs out unless it is renewed; a program renews its own, also after a long wait', async () => {
  const url = `${two.url}/locks/h`;
  await one.locks.request('kept', { ttlMs: 600 }, async (kept) => {
    const [, { id, fencingToken }] = await http('POST', `${url}?ttl=0.8`);
    expect(await http('POST', `${url}?timeoutMs=5`)).toMatchObject([423, { code: 'LOCKED' }]);
    expect(await http('PUT', `${url}?id=${String(id)}`)).toMatchObject([200, { fencingToken, ttlMs: 800 }]);
    expect(await three.locks.request('h', { ttlMs: 600 }, ({ signal }) => signal.aborted)).toBe(false);
    expect(await http('PUT', `${url}?id=${String(id)}`)).toMatchObject([410, { code: 'LOCK_LOST' }]);
    expect(await http('DELETE', `${url}?id=${String(id)}`)).toMatchObject([200, { released: false }]);
    expect(kept.signal.aborted).toBe(false);
  });
});

test('timeoutMs limits the wait', async () => {
  await one.locks.request('limit', async () => {
    const began = performance.now();
    expect(await codeOf(two.locks.request('limit', { timeoutMs: 150 }, () => 1))).toBe('LOCKED');
    expect(performance.now() - began).toBeGreaterThanOrEqual(150);
    const options = { timeoutMs: 20, ifAvailable: true };
    expect(await three.locks.request('limit', options, (lock) => lock)).toBeNull();
    expect((await one.locks.query()).pending).toEqual([]);
  });
  expect(await two.locks.request('limit', { timeoutMs: 5000 }, () => 'held')).toBe('held');
});

test('a forced release passes the lock on with a higher token, at any peer', async () => {
  for (const peer of peers) {
    const [, { id, fencingToken }] = await http('POST', `${one.url}/locks/stuck?ttl=3600`);
    const next = two.locks.request('stuck', (lock) => lock.fencingToken);
    await waiting(1);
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
      const asked = fetch(url, { method: 'POST', signal: hangUp.signal }).catch(() => undefined);
      const socket = await connect(peer.url);
      socket.emit('lock', 'queue', { id: 'own', timeoutMs: 60_000 });
      await waiting(2);
      hangUp.abort();
      await Promise.all([asked, waiting(1)]);
      socket.disconnect();
      await waiting(0);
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

test('who has kept its timers from running learns at once that it may be lost', async () => {
  const blocked = (lock: Lock): void => {
    for (const until = performance.now() + 2000; !lock.signal.aborted && performance.now() < until;);
    lock.signal.throwIfAborted();
  };
  expect(await codeOf(two.locks.request('b', { ttlMs: 200 }, blocked))).toBe('LOCK_LOST');
});

test('without a bucket for locks the error shows the config', async () => {
  await using alone = await Peer.open({ port: 0, log: { level: 'silent' } });
  await expect(alone.locks.request('a', () => 1)).rejects.toMatchObject({
    code: 'UNSUPPORTED_BY_POLICY',
    hint: expect.stringContaining('"policy": "leader"'),
  });
});

test('holders and those who wait outlast the leader, but not their peer, nor the majority', async () => {
  const leader = await leaderOf(peers);
  [two, three] = peers.filter((peer) => peer !== leader) as [Peer, Peer];
  const closing = (peer: Peer) => (lock: Lock) => peer.close().then(() => loss(lock));
  const { fencingToken, next } = await two.locks.request('e', async (lock) => {
    const asked = three.locks.request('e', (later) => later.fencingToken);
    await waiting(1);
    await expect(leader.locks.request('own', closing(leader))).rejects.toThrow(/has been closed/);
    await waiting(1);
    expect(lock.signal.aborted).toBe(false);
    return { fencingToken: lock.fencingToken, next: asked };
  });
  expect(await next).toBeGreaterThan(fencingToken);
  await expect(two.locks.request('e', { ttlMs: 300 }, closing(three))).rejects.toThrow(/not be renewed/);
});
