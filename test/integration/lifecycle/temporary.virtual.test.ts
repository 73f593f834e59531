import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { connect } from '../../../src/client/connect.ts';
import { eventually } from '../../tools/eventually.ts';
import { Cluster } from '../../tools/test-peer.ts';
import { Proxy } from '../../tools/proxy.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { isLinked, waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const gossip = { dialBackoffMs: [20, 200] as [number, number], durableWatermarkIntervalMs: 100 };
const insecure = { security: { mode: 'off' }, gossip } as const;
const peers = new PeerFixture(SECURE);
let processes: Cluster;
let proxy: Proxy | undefined;

beforeEach(() => {
  processes = new Cluster();
  proxy = undefined;
});
afterEach(async () => {
  await Promise.allSettled([processes.stop(), proxy?.close()]);
  await peers.close();
});

test('a killed temporary peer blocks nothing, and is not offered to clients', async () => {
  const main = await peers.open('main', insecure);
  const sidecar = await processes.start('sidecar', { port: 0, peers: [main.url], temporary: true, gossip });
  await sidecar.connected(1);
  await sidecar.value('set', 'key', 1, { acks: 1, timeoutMs: 20_000 });
  await eventually('the write arrives', () => main.get('key'));
  expect(await main.getPeers()).toMatchObject([{ name: 'sidecar', url: null, temporary: true }]);
  await sidecar.kill('SIGKILL');
  expect((await main.delete('key', { acks: 'all' })).ackedBy).toHaveLength(1);
  await eventually('the tombstone is collected', async () => {
    const { buckets, inSync } = await main.status();
    if (buckets['default']?.tombstones !== 0) return false;
    if (!inSync) return false;
    return (await main.getPeers()).length === 0;
  });
  expect((await main.clusterStatus()).peers.map(({ name }) => name)).toEqual(['main']);
});

test('a temporary peer that stops responding does not keep the cluster out of sync', async () => {
  const main = await peers.open('main', { ...insecure, gossip: { pingMs: 50, pingTimeoutMs: 600_000 } });
  proxy = await Proxy.to(main.port);
  const config = { gossip: { discovery: false }, peers: [proxy.port], temporary: true };
  const sidecar = await peers.open('sidecar', { ...insecure, ...config });
  await sidecar.whenReady();
  proxy.hold('both');
  await main.set('key', 1);
  await eventually('the peer counts as gone', async () => (await main.getPeers()).length === 0);
  expect(await main.checkSync()).toEqual({ inSync: true });
});

test('close refuses new writes, fails the readiness probe, and waits for a member', async () => {
  const main = await peers.open('main', insecure);
  proxy = await Proxy.to(main.port);
  const sidecar = await peers.open('sidecar', {
    ...insecure,
    gossip: { ...gossip, discovery: false },
    peers: [proxy.port],
    temporary: true,
    storage: 'memory',
  });
  await sidecar.whenReady();
  proxy.partition();
  await sidecar.set('last', 'write');
  const closed = sidecar.close();
  await eventually('writes are refused', async () => {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(`${sidecar.url}/key/late`, { method: 'PUT', body: '{"value":1}', headers });
    return (await response.text()).includes('READ_ONLY');
  });
  const readiness = await fetch(`${sidecar.url}/readyz`);
  expect(await readiness.text()).toContain('this peer is stopping');
  expect((await fetch(`${sidecar.url}/livez`)).status).toBe(200);
  proxy.heal();
  await closed;
  expect(await main.get('last')).toBe('write');
});

test('a failed handover counts the writes at risk, and the next run hands them over', async () => {
  const main = await peers.open('main', insecure);
  proxy = await Proxy.to(main.port);
  proxy.partition();
  const config = { port: 0, peers: [proxy.port], temporary: true, gossip };
  // The deadline exceeds the usual time limit for closing.
  const first = await processes.start('sidecar', { ...config, handoverTimeoutMs: 2500 });
  for (const key of ['a', 'b', 'c']) await first.set(key, key);
  expect(await first.kill('SIGTERM')).toBe(5);
  await eventually('the log is complete', () => first.log.includes('"event":"handover-failed","atRisk":3'));
  const second = await processes.start('sidecar', config);
  const exited = second.kill('SIGTERM');
  proxy.heal();
  expect(await exited).toBe(0);
  expect(await main.get('c')).toBe('c');
});

test('temporary peers add no security records, accept tokens, and can be evicted', async () => {
  const secret = randomBytes(32).toString('base64');
  const cluster = { secretFile: peers.write('secret', secret) };
  const main = await peers.open('main', { cluster });
  const { token } = await main.createToken('app', { grants: ['read *:*', 'write *:*'] });
  const config = { cluster, peers: [main.url], temporary: true };
  for (const storage of ['memory', 'disk'] as const) {
    const sidecar = await peers.open(storage, { ...config, storage });
    await sidecar.whenReady();
    const client = await connect(sidecar.url, { token });
    await client.set(storage, 1);
    await client.close();
    await expect(sidecar.invite()).rejects.toMatchObject({ code: 'INVALID_STATE' });
    await sidecar.close();
    expect(await main.get(storage)).toBe(1);
  }
  // The two records are the id of the permanent peer, and the token.
  await eventually('no record was added', () => peers.read(main, 'trustStore').split('\n').length === 2);

  // The error appears at the next dial, which follows a refusal only after the longest backoff.
  const stolen = await peers.open('stolen', { ...config, gossip });
  await eventually('the peer is linked', () => isLinked(main, stolen));
  await main.removePeer('stolen', { evict: true });
  await eventually('its key is refused', async () => {
    const [seed] = await stolen.getPeers();
    return seed?.failure?.message.includes('evicted');
  });
  const stranger = await peers.open('stranger', { peers: [main.url], temporary: true });
  await eventually('a peer without the secret is refused', async () => {
    const [seed] = await stranger.getPeers();
    return seed?.failure?.cause === 'INVITATION_NEEDED';
  });
});

test('a peer that reaches only its sidecar is not in sync', async () => {
  const other = await peers.open('other', insecure);
  const main = await peers.open('main', { ...insecure, peers: [other.url] });
  const sidecar = await peers.open('sidecar', { ...insecure, peers: [main.url], temporary: true });
  await waitUntilLinked(main, other, sidecar);
  await other.close();
  await eventually('the link has closed', async () => !(await isLinked(main, other)));
  await main.set('key', 1);
  await eventually('the sidecar has the write', () => sidecar.get('key'));
  expect(await main.checkSync()).toEqual({ inSync: false });
});

test('a temporary peer that has only read stops without a member', async () => {
  const main = await peers.open('main', { ...insecure, storage: 'memory' });
  const config = { ...insecure, peers: [main.url], temporary: true, handoverTimeoutMs: 0 };
  const reader = await peers.open('reader', config);
  await main.set('key', 1);
  await eventually('the reader has the write', () => reader.get('key'));
  await expect(reader.close()).resolves.toBeUndefined();
});

test('a temporary peer that knows no other peer reports its writes without waiting', async () => {
  const alone = await processes.start('alone', { port: 0, temporary: true, handoverTimeoutMs: 600_000 });
  await alone.set('city', 'Lyon');
  expect(await alone.kill('SIGTERM')).toBe(5);
  await eventually('the log is complete', () => alone.log.includes('"event":"handover-failed","atRisk":1'));
});
