/** A head office and its shops: what each site says about the writes that it lacks. */
import { afterEach, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { cli } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterEach(() => fixture.close());

const gossip = { discovery: false };
const DESTRUCTIVE = /decommission|--evict|--recover|accept-data-loss|removePeer/;

const findRow = async (peer: Peer, name: string) => (await peer.getPeers()).find((row) => row.name === name);

const waitForState = (peer: Peer, name: string, state: string) =>
  eventually(`${name} is ${state}`, async () => (await findRow(peer, name))?.state === state, {
    withinMs: 60_000,
    everyMs: 250,
  });

async function run(peer: Peer, ...args: string[]): Promise<string> {
  const { stdout, stderr } = await cli(['--url', peer.url, ...args]);
  return stdout + stderr;
}

const readMetrics = async (peer: Peer) => (await fetch(`${peer.url}/metrics`)).text();

async function openChain() {
  const hq = await fixture.open('hq', { gossip, labels: { role: 'hq' } });
  const line = fixture.track(await Proxy.to(hq.port));
  const lyonConfig = { gossip, peers: [line.port] };
  const lyon = await fixture.open('lyon', lyonConfig);
  const nice = await fixture.open('nice', { gossip, peers: [hq.url], labels: { shop: 'nice' } });
  await waitForState(nice, 'lyon', 'alive');
  await waitForState(lyon, 'nice', 'alive');
  return { hq, line, lyon, lyonConfig, nice };
}

test('a new member and its neighbour have a time for each other before the first regular ping', async () => {
  const hq = await fixture.open('hq', { gossip });
  const line = fixture.track(await Proxy.to(hq.port));
  const lyon = await fixture.open('lyon', { gossip, peers: [line.port] });
  const hasTime = async (peer: Peer, name: string) => Boolean((await findRow(peer, name))?.completeUpTo);
  await eventually('both have a time', async () => (await hasTime(hq, 'lyon')) && hasTime(lyon, 'hq'), {
    withinMs: 1_000,
  });
  expect((await findRow(hq, 'lyon'))?.completeUpTo).toBeLessThanOrEqual(Date.now());
});

test('every report of the office names a shop that is cut off, with its time', async () => {
  const { hq, line, lyon, nice } = await openChain();
  await hq.createBucket('orders-nice', { on: ['role=hq', 'shop=nice'] });
  await lyon.set('order:1', 'paid');
  const soldAt = Date.now();
  await eventually(
    'the time has passed the sale',
    async () => Number((await findRow(hq, 'lyon'))?.completeUpTo) > soldAt,
    { everyMs: 250 },
  );
  expect((await nice.status()).inSync).toBe(true);
  expect(await run(hq, 'export', '-')).not.toContain('warning');

  line.partition();
  const cutAt = Date.now();
  await lyon.set('order:2', 'paid');
  await waitForState(hq, 'lyon', 'down');
  const status = await hq.status();
  const time = Number(status.peers.find(({ name }) => name === 'lyon')?.completeUpTo);
  expect(time).toBeGreaterThan(soldAt);
  expect(time).toBeLessThanOrEqual(cutAt);
  expect(status.inSync).toBe(false);
  expect(status.buckets['default']?.inSync).toBe(false);
  expect(status.buckets['orders-nice']?.inSync).toBe(true);
  expect((await hq.checkSync()).inSync).toBe(true);
  const metrics = await readMetrics(hq);
  expect(metrics).toContain('rumeur_peers{state="down"} 1');
  expect(metrics).toContain(`"} ${time / 1000}\n`);
  const text = `${new Date(time).toISOString().slice(0, 19)}Z`;
  for (const command of [
    ['status'],
    ['getPeers'],
    ['status', '--cluster'],
    ['doctor'],
    ['wait'],
    ['export', '-'],
  ]) {
    expect(await run(hq, ...command)).toMatch(new RegExp(`lyon.*${text}`));
  }
  expect(await run(hq, 'export', '-', '--bucket', 'orders-nice')).not.toContain('lyon');

  line.heal();
  await waitForState(hq, 'lyon', 'connected');
  await eventually('the office is in sync', async () => (await hq.status()).inSync);
});

test('an export names a shop whose line has frozen just now, also behind a relay', async () => {
  const { line, lyon, nice } = await openChain();
  line.hold('both');
  await lyon.set('order:1', 'paid', { acks: 1 });
  const output = await run(nice, 'export', '-');
  expect(output).toMatch(/warning: the export may lack .*lyon/);
  expect(output).not.toMatch(/warning.*hq/);
});

test.each([
  ['refused', (line: Proxy) => line.partition()],
  ['silent', (line: Proxy) => line.hold('both')],
])('a till whose dial is %s is soon ready, and suggests nothing destructive', async (_dial, cut) => {
  const { hq, line, lyon, lyonConfig } = await openChain();
  await hq.createBucket('stock', { policy: 'counter' });
  await hq.createBucket('gifts', { policy: 'leader', on: ['role=hq'] });
  await hq.createBucket('prices', { policy: 'leader', voters: 1 });
  await eventually(
    'the till knows the voter',
    async () => (await lyon.status()).buckets['prices']?.leadership?.leader,
  );
  await lyon.close();
  cut(line);
  const till = await fixture.open('lyon', lyonConfig);
  await till.whenReady({ timeoutMs: 2_100 });
  const status = await run(till, 'status');
  expect(status).toContain('offline, none of 2 known peers connected');
  expect(status).toMatch(/stock .* offline, writable/);
  expect(status).not.toMatch(/catching up|warning/);
  for (const command of [['status'], ['getPeers'], ['status', '--cluster'], ['doctor']]) {
    expect(await run(till, ...command)).not.toMatch(DESTRUCTIVE);
  }
});

test('a till that is cut off says calmly which buckets it cannot use', async () => {
  const { hq, line, lyon } = await openChain();
  await hq.createBucket('orders-nice', { on: ['role=hq', 'shop=nice'] });
  await waitForHolders(lyon, 'orders-nice', ['hq', 'nice']);
  line.partition();
  await waitForState(lyon, 'hq', 'down');
  await waitForState(lyon, 'nice', 'down');
  const status = await run(lyon, 'status');
  expect(status).not.toMatch(/BUCKET_UNAVAILABLE|serving/);
  expect(status).toMatch(/orders-nice .* held by other peers, calls fail while offline/);
  expect(await readMetrics(lyon)).toMatch(/writable\{bucket="orders-nice"\} 0/);
  await expect(lyon.get('order:1', { bucket: 'orders-nice' })).rejects.toMatchObject({
    code: 'BUCKET_UNAVAILABLE',
    hint: expect.stringContaining('hq (unreachable), nice (unreachable)'),
  });
});

test('doctor names the shop that lacks a bucket, if the office is down', async () => {
  const hq = await fixture.open('hq', { gossip, labels: { role: 'hq' } });
  const lyon = await fixture.open('lyon', { gossip, peers: [hq.url], labels: { shop: 'lyon' } });
  const nice = await fixture.open('nice', { gossip, peers: [hq.url] });
  await waitForState(lyon, 'nice', 'alive');
  await hq.createBucket('orders-lyon', { on: ['role=hq', 'shop=lyon'] });
  for (const shop of [lyon, nice]) await waitForHolders(shop, 'orders-lyon', ['hq', 'lyon']);
  await hq.close();
  await waitForState(nice, 'lyon', 'down');
  await eventually('the shops have started', async () => (await nice.status()).uptimeMs > 3_000);
  for (const command of [['doctor'], ['status', '--cluster']]) {
    const output = await run(lyon, ...command);
    expect(output).toMatch(/nice reaches no complete copy of bucket 'orders-lyon'/);
    expect(output).toContain('lyon and nice are cut off from each other');
    expect(output).not.toMatch(/this peer reaches/i);
  }
});

test('a peer in memory that has said goodbye is not down', async () => {
  const seed = await fixture.openWith({ storage: 'memory', name: 'seed' });
  const server = await fixture.open('server', { peers: [seed.url] });
  const script = await fixture.openWith({ storage: 'memory', name: 'script', peers: [server.url] });
  await script.whenSynced();
  await waitForState(server, 'seed', 'connected');
  await script.close();
  await seed.close();
  await eventually('the dial of the seed has failed', async () => (await findRow(server, 'seed'))?.failure);
  expect(await server.getPeers()).toMatchObject([{ name: 'seed', state: 'connecting' }]);
  expect(await readMetrics(server)).toContain('rumeur_peers{state="down"} 0');
});
