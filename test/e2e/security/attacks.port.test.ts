import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { Socket } from 'node:net';
import { Peer } from '../../../src/index.js';
import { SecurePeers } from '../../tools/secure-peers.js';
import { eventually } from '../../tools/eventually.js';
import { Intruder, newcomer, requestOf, statusOf, swallows, upgradeOf } from '../../tools/intruder.js';

let peers: SecurePeers;
const intruder = new Intruder();
beforeEach(() => void (peers = new SecurePeers()));
afterEach(() => {
  intruder.leave();
  return peers.close();
});

const WEBSOCKET = {
  connection: 'upgrade',
  upgrade: 'websocket',
  'sec-websocket-version': '13',
  'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
};
const PATHS = [
  '/rumeur/',
  '/rumeur',
  '/rumeur/rumeur/',
  '//rumeur/',
  '/%72umeur/',
  '/x/../rumeur/',
  'http://localhost/rumeur/',
];

/** @returns those requests for a link without proofs that were not refused */
async function waysIn(connect: () => Socket | Promise<Socket>): Promise<string[]> {
  const requests = PATHS.map((path) => requestOf(`${path}?EIO=4&transport=websocket`, WEBSOCKET));
  const statuses = await Promise.all(requests.map(async (request) => statusOf(await connect(), request)));
  return requests.filter((_request, i) => (statuses[i] ?? 0) < 400);
}

test('no path leads to a link without proofs: not in the clear, not within the TLS of clients', async () => {
  const a = await peers.open('a');
  expect(await waysIn(() => intruder.connect(a))).toEqual([]);
  expect(await waysIn(() => intruder.encrypt(intruder.connect(a)))).toEqual([]);
  for (const transport of ['polling', 'websocket'])
    expect(await statusOf(intruder.connect(a), requestOf(`/rumeur/?EIO=4&transport=${transport}`))).toBe(426);
});

test('nor does one at the server of a program, which a handshake that hangs does not keep open', async () => {
  const server = createServer().listen(0, '127.0.0.1').unref();
  await once(server, 'listening');
  const a = await Peer.open({
    server,
    security: { mode: 'required' },
    dataDir: peers.folder,
    log: { level: 'silent' },
  });
  expect(await waysIn(() => intruder.connect(a))).toEqual([]);
  await Promise.all([intruder.upgrade(a), intruder.dial(a)]);
  await a.close();
  await once(server.close(), 'close');
}, 9000);

test('TLS 1.2 is spoken neither to peers nor to clients', async () => {
  const a = await peers.open('a');
  for (const socket of [intruder.connect(a), await intruder.upgrade(a)])
    await expect(intruder.encrypt(socket, { maxVersion: 'TLSv1.2' })).rejects.toThrow();
});

test('forwarded headers neither shake off failures nor put them on another', async () => {
  const [proxy, hostile, victim] = ['127.0.0.9', '127.0.0.66', '192.0.2.200'];
  const a = await peers.open('a', { trustedProxies: [proxy], limits: { failuresPerSecond: 1 } });
  const attempts = async (count: number, from: string, told: (i: number) => string): Promise<number[]> => {
    const sockets = Array.from({ length: count }, () => intruder.connect(a, from));
    await Promise.all(sockets.map((socket) => once(socket, 'connect')));
    return Promise.all(
      sockets.map((socket, i) => statusOf(socket, upgradeOf({ 'x-forwarded-for': told(i) }))),
    );
  };
  expect(await attempts(30, hostile, (i) => `192.0.2.${i}`)).toContain(429);
  expect(await attempts(30, proxy, (i) => `${victim}, 192.0.2.${i}, 198.51.100.1`)).toContain(429);
  expect(await attempts(2, proxy, () => victim)).toEqual([101, 101]);
});

test('what a client writes before the words of a proxy makes it neither local nor encrypted', async () => {
  const a = await peers.open('a', { trustedProxies: ['127.0.0.66'] });
  const ask = (proto: string): Promise<number> => {
    const told = { 'x-forwarded-for': '127.0.0.1, 192.0.2.1', 'x-forwarded-proto': proto };
    return statusOf(
      intruder.connect(a),
      requestOf('/socket.io/?EIO=4&transport=websocket', { ...WEBSOCKET, ...told }),
    );
  };
  expect([await ask('https, http'), await ask('https')]).toEqual([403, 101]);
});

/** Where a stranger can stop. */
const STAGES: Readonly<Record<string, (peer: Peer) => Socket | Promise<Socket>>> = {
  'at once': (peer) => intruder.connect(peer),
  'after the upgrade': (peer) => intruder.upgrade(peer),
  'below the TLS of clients': (peer) => intruder.belowTls(peer, false),
  'below the TLS of peers': (peer) => intruder.belowTls(peer, true),
  'in the place of a proof': async (peer) => (await intruder.dial(peer)).socket,
  'within a WebSocket of clients': async (peer) => {
    const socket = await intruder.encrypt(intruder.connect(peer));
    await statusOf(socket, requestOf('/socket.io/?EIO=4&transport=websocket', WEBSOCKET));
    return socket;
  },
  'after a refusal': async (peer) => {
    const channel = await intruder.dial(peer);
    await channel.claim(newcomer());
    return channel.socket;
  },
};

test.each(Object.entries(STAGES))(
  'garbage without end %s is cut off, and its place is free again',
  async (_stage, reach) => {
    const a = await peers.open('a', { limits: { connectionsPerAddress: 1 } });
    expect(await swallows(await reach(a))).toBe(false);
    await eventually('it may come again', () => intruder.upgrade(a));
  },
);

test('a peer closes without waiting for those who hang, at whichever stage', async () => {
  const a = await peers.open('a');
  for (const reach of Object.values(STAGES)) await reach(a);
  await intruder.waylay((url) => a.addPeer(url));
  const began = performance.now();
  await a.close();
  expect(performance.now() - began).toBeLessThan(4000);
});
