import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.ts';
import type { Peer } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';
import { findFreePorts } from '../../../tools/ports.ts';
import { Proxy } from '../../../tools/proxy.ts';
import { buildFastDefaults, FAST_GOSSIP, PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let cluster: PeerFixture;
beforeEach(() => {
  cluster = new PeerFixture(buildFastDefaults());
});
afterEach(() => cluster.close());

const ON_A = { on: ['site=a'] };

async function openPair(): Promise<[holder: Peer, other: Peer]> {
  const a = await cluster.open('a', { labels: { site: 'a' } });
  const b = await cluster.open('b', { peers: [a.url], labels: { site: 'b' } });
  await waitForHolders(b, 'default', ['a', 'b']);
  return [a, b];
}

test('a peer without a copy forwards reads and writes for the library, a client and HTTP', async () => {
  const [a, b] = await openPair();
  await b.createBucket('orders', ON_A);
  await using client = await connect(b.url);
  const bytes = new Uint8Array(700_000).fill(7);
  for (const orders of [b.bucket<unknown>('orders'), client.bucket<unknown>('orders')]) {
    await orders.setMany([
      ['a', { $value: 'é"\n' }],
      ['b', bytes],
    ]);
    const { version } = await orders.set('c', 1, { ttlMs: 600_000, acks: 'all' });
    await orders.batch([{ key: 'c', deleted: true, ifVersion: version }]);
    await expect(orders.set('a', 1, { ifVersion: null })).rejects.toMatchObject({
      code: 'PRECONDITION_FAILED',
    });
    const [first, second, third] = await orders.getMany(['a', 'b', 'c']);
    expect(first).toEqual({ $value: 'é"\n' });
    expect(Buffer.compare(second as never, bytes)).toBe(0);
    expect(third).toBeUndefined();
    expect(await orders.keys().toArray()).toEqual(['a', 'b']);
    expect(await orders.clear({ all: true })).toBe(2);
  }
  const url = `${b.url}/key/n?bucket=orders`;
  const precise = '12345678901234567890';
  await fetch(url, { method: 'PUT', headers: { 'content-type': 'application/json' }, body: precise });
  const response = await fetch(url);
  expect(await response.text()).toContain(`"value":${precise}`);
  const rows = await fetch(`${b.url}/entries?bucket=orders`, { headers: { accept: 'application/x-ndjson' } });
  expect(await rows.text()).toContain(`"value":${precise}`);
  expect(await a.bucket('orders').has('n')).toBe(true);
  // No retry could find room for this call.
  const hugeBatch = Array.from({ length: 34 }, (_, i) => ({ key: `k${i}`, value: 'x'.repeat(1e6) }));
  await expect(b.batch(hugeBatch, { bucket: 'orders' })).rejects.toMatchObject({ code: 'TOO_LARGE' });
  using snapshot = await b.snapshot();
  await expect(snapshot.get('n', { bucket: 'orders' })).rejects.toMatchObject({ code: 'INVALID_STATE' });
});

test('counters, idempotency keys and locks work through a peer without a copy', async () => {
  const [a, b] = await openPair();
  await b.createBucket('locks', { ...ON_A, policy: 'leader' });
  const add = (): Promise<unknown> => b.bucket('locks').incr('n', undefined, { idempotencyKey: 'once' });
  expect(await add()).toMatchObject({ value: 1 });
  expect(await add()).toMatchObject({ value: 1 });
  const second = await b.locks.request('job', () =>
    a.locks.request('job', { ifAvailable: true }, (lock) => lock),
  );
  expect(second).toBeNull();
});

test('no call fails or is applied twice while the bucket moves back and forth', async () => {
  const [a, b] = await openPair();
  await a.createBucket('hits', { ...ON_A, policy: 'counter' });
  await waitForHolders(b, 'hits', ['a']);
  const load = { isRunning: true, count: 0 };
  const workers = [a, b, a, b].map(async (peer) => {
    while (load.isRunning) {
      await peer.bucket('hits').incr('n');
      load.count++;
    }
  });
  for (const name of ['b', 'a']) {
    await a.updateBucket('hits', { on: [`site=${name}`] });
    const moved = Promise.all([a, b].map((peer) => waitForHolders(peer, 'hits', [name])));
    // A worker that fails ends the wait.
    await Promise.race([moved, ...workers]);
  }
  load.isRunning = false;
  await Promise.all(workers);
  expect(await b.bucket('hits').get('n')).toBe(load.count);
});

test('a lost reply makes a write unknown, and an unreachable holder is named', async () => {
  const [port = 0] = await findFreePorts(1);
  const proxy = await Proxy.to(port);
  const url = `http://127.0.0.1:${proxy.port}`;
  const gossip = { ...FAST_GOSSIP, discovery: false };
  const a = await cluster.open('a', { port, advertise: url, labels: { site: 'a' }, gossip });
  const b = await cluster.open('b', { peers: [a.url], gossip });
  await waitForHolders(b, 'default', ['a', 'b']);
  await b.createBucket('hits', { ...ON_A, policy: 'counter' });
  const hits = b.bucket('hits');
  await hits.incr('n');

  // The write is applied, but its reply waits for a member that is down.
  const c = await cluster.open('c', { peers: [a.url], labels: { site: 'a' }, gossip });
  await waitForHolders(a, 'hits', ['a', 'c']);
  await c.close();
  const write = hits.incr('n', 1, { acks: 'all', timeoutMs: 60_000 }).catch((error: unknown) => error);
  await eventually('a has the write', async () => (await a.bucket('hits').get('n')) === 2);
  await proxy.close();
  expect(await write).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  await expect(hits.get('n')).rejects.toMatchObject({
    code: 'BUCKET_UNAVAILABLE',
    message: expect.stringContaining("'hits'"),
    hint: expect.stringContaining('a (unreachable)'),
  });
  expect(await a.bucket('hits').get('n')).toBe(2);
});

test('a peer switches to another holder when its holder stops', async () => {
  const [a, b] = await openPair();
  const c = await cluster.open('c', { peers: [a.url, b.url], labels: { site: 'a' } });
  await waitForHolders(b, 'default', ['a', 'b', 'c']);
  await b.createBucket('orders', ON_A);
  await Promise.all([a, b, c].map((peer) => waitForHolders(peer, 'orders', ['a', 'c'])));
  await b.bucket('orders').set('k', 1, { acks: 'all' });
  const response = await fetch(`${b.url}/entries?bucket=orders`);
  const { entries } = (await response.json()) as {
    entries: { by: string }[];
  };
  const by = entries[0]?.by;
  expect(['a', 'c']).toContain(by);
  const usedHolder = by === 'a' ? a : c;
  await usedHolder.close();
  expect(await b.bucket('orders').get('k')).toBe(1);
});

test('in a partial view, a peer dials a holder to which it has no link', async () => {
  const gossip = { ...FAST_GOSSIP, fullMeshMaxPeers: 3, activeViewSize: 3 };
  const a = await cluster.open('a', { labels: { site: 'a' }, gossip });
  await a.createBucket('orders', ON_A);
  await a.bucket('orders').set('k', 1);
  const others: Peer[] = [];
  for (let i = 0; i < 7; i++) {
    const seed = others.at(-1) ?? a;
    others.push(await cluster.open(`p${i}`, { peers: [seed.url], gossip }));
  }
  for (const peer of others) await waitForHolders(peer, 'orders', ['a']);
  const unlinked: Peer[] = [];
  await eventually('some peer has no link to a', async () => {
    for (const peer of others) {
      const neighbours = await peer.getPeers();
      // A peer in the state `alive` is known to be running, but has no direct link.
      if (neighbours.some(({ id, state }) => id === a.id && state === 'alive')) {
        unlinked.push(peer);
      }
    }
    return unlinked.length > 0;
  });
  // The first attempt can fail while `a` closes a surplus link to make room.
  const read = (peer: Peer): Promise<unknown> => peer.bucket('orders').get('k');
  for (const peer of unlinked) expect(await read(peer).catch(() => read(peer))).toBe(1);
});

test('calls to a frozen holder fail while its link is still open', async () => {
  const [port = 0] = await findFreePorts(1);
  const proxy = await Proxy.to(port);
  const advertise = `http://127.0.0.1:${proxy.port}`;
  const gossip = { ...FAST_GOSSIP, discovery: false, pingMs: 60_000, pingTimeoutMs: 600_000 };
  const a = await cluster.open('a', { port, advertise, labels: { site: 'a' }, gossip });
  const b = await cluster.open('b', { peers: [a.url], gossip });
  await waitForHolders(b, 'default', ['a', 'b']);
  await b.createBucket('orders', ON_A);
  proxy.hold('both');
  try {
    await expect(b.bucket('orders').set('k', 1, { timeoutMs: 100 })).rejects.toMatchObject({
      code: expect.stringMatching(/^(OUTCOME_UNKNOWN|BUCKET_UNAVAILABLE)$/),
    });
    expect(await b.getPeers()).toMatchObject([{ direction: 'out' }]);
  } finally {
    await proxy.close();
  }
});
