import { expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { connect as connectAsBrowser } from '../../../src/client/connect-browser.ts';
import type { Database } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { isLong } from '../../tools/long.ts';
import { Proxy } from '../../tools/proxy.ts';
import { callForValue, connect as connectSocket } from '../../tools/socket-client.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const BYTES_PER_SECOND = 20_000;
/** Longer than the probes and the pings to an owner. In a long run, also longer than Engine.IO's heartbeat. */
const TRANSFER_SECONDS = isLong ? 50 : 6;
const PHOTO = 'x'.repeat(BYTES_PER_SECOND * TRANSFER_SECONDS);
const timeoutMs = 180_000;

const CLIENTS = {
  plain: ([url]: string[]) => connect(url as string, { timeoutMs }),
  // The second endpoint responds quickly, so the client does not blame the network for a silent one.
  cluster: (endpoints: string[]) => connect({ endpoints, discover: false, timeoutMs }),
  browser: (endpoints: string[]) => connectAsBrowser({ endpoints, discover: false, timeoutMs }),
};

async function startBehindThinLinks(transport = 'websocket') {
  const fixture = new PeerFixture();
  const config = { storage: 'memory' } as const;
  const peer = await fixture.openWith(config);
  await peer.set('photo', PHOTO);
  const other = await fixture.openWith({ ...config, peers: [peer.url] });
  await other.whenReady();
  const proxies = await Promise.all([peer, other].map(({ port }) => Proxy.to(port, { noDelay: true })));
  for (const proxy of proxies) {
    proxy.bytesPerSecond = BYTES_PER_SECOND;
    proxy.forcesPolling = transport === 'polling';
  }
  return {
    peer,
    proxies,
    urls: proxies.map(({ port }) => `http://127.0.0.1:${port}`),
    [Symbol.asyncDispose]: async () => {
      for (const resource of [...proxies, other, fixture]) await resource.close();
    },
  };
}

const TRANSFERS = {
  download: async (db: Database) => expect(await db.get('photo')).toHaveLength(PHOTO.length),
  upload: (db: Database) => db.set('copy', PHOTO),
};

test.each([
  ['plain', 'download'],
  ['plain', 'upload'],
  ['cluster', 'download'],
  ['cluster', 'upload'],
  ['browser', 'download'],
] as const)(
  'a %s client with an ephemeral key keeps its connection during a slow %s',
  async (client, transfer) => {
    await using site = await startBehindThinLinks();
    await using db = await CLIENTS[client](site.urls);
    await db.set('online', true, { ephemeral: true });
    await TRANSFERS[transfer](db);
    expect(Math.max(...site.proxies.map(({ connections }) => connections))).toBe(1);
    // The first attempt of a cluster client's write expires on its way.
    const bytes = site.proxies.reduce((sum, proxy) => sum + proxy.bytes, 0);
    expect(bytes).toBeLessThan(3 * PHOTO.length);
  },
  timeoutMs,
);

test.each(['download', 'upload'] as const)(
  'a polling client with an ephemeral key keeps it during a slow %s',
  async (transfer) => {
    await using site = await startBehindThinLinks('polling');
    await using db = await CLIENTS.cluster(site.urls);
    await db.set('online', true, { ephemeral: true });
    await eventually('the key has spread', () => site.peer.has('online'));
    const change = site.peer.watch({ prefix: 'online' }).next();
    await TRANSFERS[transfer](db);
    await db.set('online/still', true);
    expect(await change).toMatchObject({ value: { key: 'online/still' } });
    const bytes = site.proxies.reduce((sum, proxy) => sum + proxy.bytes, 0);
    expect(bytes).toBeLessThan(3 * PHOTO.length);
  },
  timeoutMs,
);

const EVENTS = { download: ['get', 'photo'], upload: ['set', 'copy', PHOTO] } as const;

test.each([
  ['websocket', 'download'],
  ['polling', 'download'],
  ['polling', 'upload'],
] as const)(
  'a Socket.IO client on %s with an ephemeral key keeps its connection during a slow %s',
  async (transport, transfer) => {
    await using site = await startBehindThinLinks(transport);
    const socket = await connectSocket(site.urls[0] as string, { transports: [transport] });
    await callForValue(socket, 'set', 'online', true, { ephemeral: true });
    const [event, ...args] = EVENTS[transfer];
    expect(await socket.emitWithAck(event, ...args)).toMatchObject({ ok: true });
    expect(await callForValue(socket, 'get', 'online')).toBe(true);
    socket.close();
  },
  timeoutMs,
);

test(
  'the key of a Socket.IO client disappears within seconds if its download stalls',
  async () => {
    await using site = await startBehindThinLinks();
    const [proxy] = site.proxies as [Proxy];
    const socket = await connectSocket(site.urls[0] as string, { transports: ['websocket'] });
    await callForValue(socket, 'set', 'online', true, { ephemeral: true });
    socket.emit('get', 'photo', () => undefined);
    await eventually('the download has started', () => proxy.bytes > BYTES_PER_SECOND);
    proxy.hold('both');
    // The slowest link would need 15 s for the whole value.
    const isGone = async (): Promise<boolean> => !(await site.peer.has('online'));
    expect(await eventually('the key is gone', isGone, { withinMs: 10_000 })).toBe(true);
    socket.close();
  },
  timeoutMs,
);

test(
  'a Socket.IO client with an ephemeral key keeps its connection during several large replies',
  async () => {
    await using site = await startBehindThinLinks();
    const [proxy] = site.proxies as [Proxy];
    // The first value needs all the pings that may be unanswered. The second takes longer than those to an owner.
    await site.peer.set('first', 'x'.repeat(480_000));
    await site.peer.set('second', 'x'.repeat(1_000_000));
    proxy.bytesPerSecond = 200_000;
    const socket = await connectSocket(site.urls[0] as string, { transports: ['websocket'] });
    await callForValue(socket, 'set', 'online', true, { ephemeral: true });
    await Promise.all(['first', 'second'].map((key) => callForValue(socket, 'get', key)));
    expect(await callForValue(socket, 'get', 'online')).toBe(true);
    socket.close();
  },
  timeoutMs,
);
