import { afterEach, expect, test } from '@jest/globals';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../src/client/connect.ts';
import { closeAfterEach } from '../../tools/close-after-each.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const track = closeAfterEach();
const peers = new PeerFixture({ log: { level: 'fatal' } });
afterEach(() => peers.close());

async function startPair() {
  const gossip = { discovery: false, pingMs: 1_000, pingTimeoutMs: 3_000 };
  const labels = { role: 'data' };
  const listener = await peers.open('listener', { gossip, labels });
  const proxy = track(await Proxy.to(listener.port, { noDelay: true }));
  const dialler = await peers.open('dialler', { gossip, labels, peers: [proxy.port] });
  await dialler.whenReady();
  return { listener, dialler, proxy };
}

test.each(['listener', 'dialler'] as const)(
  'the %s sends a value that takes longer than the ping timeout',
  async (sender) => {
    const pair = await startPair();
    pair.proxy.bytesPerSecond = 40_000;
    await pair[sender].set('photo', 'x'.repeat(200_000));
    const hasSpread = async (): Promise<boolean> =>
      (await pair.listener.has('photo')) && pair.dialler.has('photo');
    await eventually('both peers have the value', hasSpread, { withinMs: 25_000 });
    expect(pair.proxy.connections).toBe(1);
  },
);

test('an ephemeral key stays while the heartbeats of its host wait behind a large value', async () => {
  const { listener, dialler, proxy } = await startPair();
  await listener.set('online', true, { ephemeral: true });
  await eventually('the key has spread', () => dialler.has('online'));
  const change = dialler.watch().next();
  proxy.bytesPerSecond = 40_000;
  await listener.set('photo', 'x'.repeat(240_000));
  expect(await change).toMatchObject({ value: { key: 'photo' } });
});

test('an ephemeral key stays while its relayed heartbeats wait behind a large value', async () => {
  const { listener, dialler, proxy } = await startPair();
  const host = await peers.open('host', { gossip: { discovery: false }, peers: [listener.url] });
  await host.whenReady();
  await host.set('online', true, { ephemeral: true });
  await eventually('the key has spread', () => dialler.has('online'));
  const change = dialler.watch().next();
  proxy.bytesPerSecond = 40_000;
  await listener.set('photo', 'x'.repeat(240_000));
  expect(await change).toMatchObject({ value: { key: 'photo' } });
});

test('an ephemeral key stays beyond a thin link on which its heartbeats wait behind a large value', async () => {
  const { listener, dialler, proxy } = await startPair();
  const reader = await peers.open('reader', { gossip: { discovery: false }, peers: [listener.url] });
  await dialler.set('online', true, { ephemeral: true });
  await eventually('the key has spread', () => reader.has('online'));
  const change = reader.watch().next();
  proxy.bytesPerSecond = 40_000;
  await dialler.set('photo', 'x'.repeat(240_000));
  expect(await change).toMatchObject({ value: { key: 'photo' } });
});

test('a cluster client uploads a slow write once', async () => {
  const peer = await peers.open('peer');
  const proxy = track(await Proxy.to(peer.port));
  const db = track(await connect({ endpoints: [`127.0.0.1:${proxy.port}`], discover: false }));
  const value = 'x'.repeat(400_000);
  proxy.bytesPerSecond = 100_000;
  await db.set('photo', value);
  expect(proxy.bytes).toBeLessThan(1.5 * value.length);
});

test('a slow message from a restarted host does not keep the keys of its former process', async () => {
  const { listener, dialler, proxy } = await startPair();
  await dialler.set('online', true, { ephemeral: true });
  await eventually('the key has spread', () => listener.has('online'));
  // The partition hides the shutdown, as a crash would.
  proxy.partition();
  await dialler.set('photo', 'x'.repeat(400_000));
  await dialler.close();
  const change = listener.watch().next();
  proxy.bytesPerSecond = 40_000;
  proxy.heal();
  await peers.open('dialler', { gossip: { discovery: false }, peers: [proxy.port] });
  await change;
  expect(await listener.has('photo')).toBe(false);
});

test.each(['listener', 'dialler'] as const)(
  'TLS does not hide the progress of a value from the %s at 64 kbit/s',
  async (sender) => {
    const secure = track(new PeerFixture(SECURE));
    // A full TLS record takes 2 s.
    const gossip = { discovery: false, pingMs: 500, pingTimeoutMs: 1_800 };
    const [port = 0] = await findFreePorts(1);
    const proxy = track(await Proxy.to(port, { noDelay: true }));
    const listener = await secure.open('listener', {
      gossip,
      port,
      advertise: `http://127.0.0.1:${proxy.port}`,
    });
    const dialler = await secure.openInvited('dialler', listener, { gossip });
    const { connections } = proxy;
    proxy.bytesPerSecond = 8_000;
    await { listener, dialler }[sender].set('photo', 'x'.repeat(35_000), { acks: 2, timeoutMs: 15_000 });
    expect(proxy.connections).toBe(connections);
  },
);

test.each(['listener', 'dialler'] as const)(
  'a backup waits for a status response that a large value from the %s delays',
  async (sender) => {
    const pair = await startPair();
    const { bytes } = pair.proxy;
    pair.proxy.bytesPerSecond = 40_000;
    await pair[sender].set('photo', 'x'.repeat(600_000));
    await eventually('the transfer has begun', () => pair.proxy.bytes > bytes + 20_000);
    await buffer(pair.dialler.backup());
    expect(await pair.dialler.has('photo')).toBe(true);
    expect(await pair.listener.has('photo')).toBe(true);
  },
  90_000,
);

test('a backup waits for a large value that is still arriving', async () => {
  const { listener, dialler, proxy } = await startPair();
  // The status query of the backup gets through this peer, which holds no copy of the value.
  const relay = await peers.open('relay', {
    gossip: { discovery: false },
    peers: [listener.url, dialler.url],
    labels: { role: 'relay' },
  });
  await eventually('the relay has both links', async () => {
    const links = await relay.getPeers();
    return links.filter(({ state }) => state === 'connected').length === 2;
  });
  await listener.createBucket('photos', { on: ['role=data'] });
  await waitForHolders(dialler, 'photos', ['dialler', 'listener']);
  proxy.delayMs = 300;
  proxy.bytesPerSecond = 40_000;
  await listener.set('photo', 'x'.repeat(700_000), { bucket: 'photos' });
  await buffer(dialler.backup());
  expect(await dialler.has('photo', { bucket: 'photos' })).toBe(true);
}, 90_000);

test('a peer that has just synced receives the messages of its neighbour', async () => {
  const gossip = { discovery: false };
  const listener = await peers.open('listener', { gossip });
  const proxy = track(await Proxy.to(listener.port));
  proxy.delayMs = 200;
  const dialler = await peers.open('dialler', { gossip, peers: [proxy.port], storage: 'memory' });
  const next = dialler.subscribe('news').next();
  await dialler.whenReady();
  await listener.publish('news', 'first');
  await dialler.set('key', 1);
  await eventually('the link works', () => listener.has('key'));
  await listener.publish('news', 'second');
  expect(await next).toMatchObject({ value: { message: 'first' } });
});

test('a subscriber learns of the messages that its peer has missed in a partition', async () => {
  const { listener, dialler, proxy } = await startPair();
  const warnings: string[] = [];
  const db = track(await connect(dialler.url, { onWarning: ({ code }) => warnings.push(code) }));
  const news = db.subscribe('news');
  await news.ready;
  const next = news.next();
  proxy.partition();
  await eventually('the link has closed', async () =>
    (await listener.getPeers()).every(({ state }) => state !== 'connected'),
  );
  await listener.publish('news', 'lost');
  proxy.heal();
  await eventually('the gap is reported', () => warnings.includes('MESSAGES_LOST'), { withinMs: 20_000 });
  const metrics = await fetch(`${dialler.url}/metrics`);
  expect(await metrics.text()).toMatch(/^rumeur_topic_gaps_total [1-9]/m);
  await listener.publish('news', 'later');
  expect(await next).toMatchObject({ value: { message: 'later' } });
});

test('the streams of a cluster client outlast an outage, and report it', async () => {
  const timeoutMs = 2_000;
  const peer = await peers.open('a');
  const proxy = track(await Proxy.to(peer.port));
  const db = track(await connect({ endpoints: [`localhost:${proxy.port}`], discover: false, timeoutMs }));
  const statuses: string[] = [];
  const change = db.watch().next();
  const news = db.subscribe('news', { onStatus: (status) => statuses.push(status) });
  const message = news.next();
  await news.ready;
  proxy.partition();
  await peer.set('key', 1);
  // The length of the outage is the subject of this test.
  await sleep(1.5 * timeoutMs);
  proxy.heal();
  expect(await change).toMatchObject({ value: { key: 'key' } });
  await eventually('the subscription has resumed', () => statuses.includes('gap'));
  expect(statuses).toEqual(['disconnected', 'reconnected', 'gap']);
  await peer.publish('news', 1);
  expect(await message).toMatchObject({ value: { message: 1 } });
});
