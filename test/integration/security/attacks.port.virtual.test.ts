import { afterEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { Socket } from 'node:net';
import { explainHttpFailure } from '../../../src/client/platform/http-failure.ts';
import { Peer } from '../../../src/index.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import {
  Intruder,
  createUnknownIdentity,
  buildRequest,
  requestStatus,
  acceptsGarbage,
  buildUpgradeRequest,
} from '../../tools/intruder.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(SECURE);
const intruder = new Intruder();
afterEach(() => {
  intruder.close();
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

/**
 * Requests an unauthenticated link at each path in `PATHS`, and returns the requests that were not rejected.
 */
async function findAcceptedRequests(connect: () => Socket | Promise<Socket>): Promise<string[]> {
  const requests = PATHS.map((path) => buildRequest(`${path}?EIO=4&transport=websocket`, WEBSOCKET));
  const statuses = await Promise.all(
    requests.map(async (request) => requestStatus(await connect(), request)),
  );
  return requests.filter((_request, i) => (statuses[i] ?? 0) < 400);
}

test('no URL path opens an unauthenticated link, either in plain text or over client TLS', async () => {
  const a = await peers.open('a');
  expect(await findAcceptedRequests(() => intruder.connect(a))).toEqual([]);
  expect(await findAcceptedRequests(() => intruder.encrypt(intruder.connect(a)))).toEqual([]);
  for (const transport of ['polling', 'websocket']) {
    const request = buildRequest(`/rumeur/?EIO=4&transport=${transport}`);
    expect(await requestStatus(intruder.connect(a), request)).toBe(426);
  }
});

test('no URL path opens an unauthenticated link on a shared server, and a stalled handshake does not block close', async () => {
  const server = createServer((_request, response) => response.writeHead(404).end());
  server.listen(0, '127.0.0.1').unref();
  await once(server, 'listening');
  // eslint-disable-next-line no-restricted-properties -- opening on a server is the subject
  const a = await Peer.open({
    cluster: TEST_CLUSTER,
    server,
    security: { mode: 'required' },
    dataDir: peers.folder,
    log: { level: 'silent' },
  });
  expect(await findAcceptedRequests(() => intruder.connect(a))).toEqual([]);
  await Promise.all([intruder.upgrade(a), intruder.dial(a)]);
  await a.close();
  await once(server.close(), 'close');
}, 9000);

test('TLS 1.2 is rejected for both peers and clients', async () => {
  const a = await peers.open('a');
  for (const socket of [intruder.connect(a), await intruder.upgrade(a)]) {
    await expect(intruder.encrypt(socket, { maxVersion: 'TLSv1.2' })).rejects.toThrow();
  }
});

test('X-Forwarded-For cannot evade the failure limit or shift failures to another address', async () => {
  const proxy = '127.0.0.9';
  const hostile = '127.0.0.66';
  const victim = '192.0.2.200';
  const a = await peers.open('a', { trustedProxies: [proxy], limits: { failuresPerSecond: 1 } });
  const attempts = async (
    count: number,
    from: string,
    forwarded: (i: number) => string,
  ): Promise<number[]> => {
    const sockets = Array.from({ length: count }, () => intruder.connect(a, from));
    await Promise.all(sockets.map((socket) => once(socket, 'connect')));
    return Promise.all(
      sockets.map((socket, i) =>
        requestStatus(socket, buildUpgradeRequest({ 'x-forwarded-for': forwarded(i) })),
      ),
    );
  };
  // Only a trusted proxy may set the header, and only the address that it appended counts.
  expect(await attempts(30, hostile, (i) => `192.0.2.${i}`)).toContain(429);
  expect(await attempts(30, proxy, (i) => `${victim}, 192.0.2.${i}, 198.51.100.1`)).toContain(429);
  expect(await attempts(2, proxy, () => victim)).toEqual([101, 101]);
});

test('a remote client without TLS learns that the peer needs it', async () => {
  const { url } = await peers.open('a', { trustedProxies: ['127.0.0.1'] });
  const headers = { 'x-forwarded-for': '192.0.2.1', 'x-forwarded-proto': 'http' };
  const response = await fetch(`${url}/socket.io/?EIO=4&transport=polling`, { headers });
  const error = explainHttpFailure({ url, status: response.status, body: await response.text() });
  expect(error.message).toContain('accepts remote clients only over TLS');
});

test('a client cannot appear local or encrypted by prepending values to the X-Forwarded headers', async () => {
  const a = await peers.open('a', { trustedProxies: ['127.0.0.66'] });
  const requestWithProto = (proto: string): Promise<number> => {
    const forwarded = { 'x-forwarded-for': '127.0.0.1, 192.0.2.1', 'x-forwarded-proto': proto };
    return requestStatus(
      intruder.connect(a),
      buildRequest('/socket.io/?EIO=4&transport=websocket', { ...WEBSOCKET, ...forwarded }),
    );
  };
  expect(await requestWithProto('https, http')).toBe(403);
  expect(await requestWithProto('https')).toBe(101);
});

/**
 * The stages of connection setup that an unauthenticated client can reach. Each function returns a socket
 * that is stopped at its stage.
 */
const STAGES: Readonly<Record<string, (peer: Peer) => Socket | Promise<Socket>>> = {
  'right after connecting': (peer) => intruder.connect(peer),
  'after the upgrade': (peer) => intruder.upgrade(peer),
  'below client TLS': (peer) => intruder.belowTls(peer, 'client'),
  'below peer TLS': (peer) => intruder.belowTls(peer, 'peer'),
  'instead of a proof': async (peer) => (await intruder.dial(peer)).socket,
  'inside a client WebSocket': async (peer) => {
    const socket = await intruder.encrypt(intruder.connect(peer));
    await requestStatus(socket, buildRequest('/socket.io/?EIO=4&transport=websocket', WEBSOCKET));
    return socket;
  },
  'after a rejection': async (peer) => {
    const channel = await intruder.dial(peer);
    await channel.claim(createUnknownIdentity());
    return channel.socket;
  },
};

test.each(Object.entries(STAGES))(
  'sending endless garbage %s closes the connection and frees its slot',
  async (_stage, reach) => {
    const a = await peers.open('a', { limits: { connectionsPerAddress: 1 } });
    expect(await acceptsGarbage(await reach(a))).toBe(false);
    await eventually('the address can connect again', () => intruder.upgrade(a));
  },
);

test('close does not wait for connections that are stalled at any stage', async () => {
  const a = await peers.open('a');
  for (const reach of Object.values(STAGES)) await reach(a);
  await intruder.impersonate((url) => a.addPeer(url));
  const began = performance.now();
  await a.close();
  expect(performance.now() - began).toBeLessThan(4000);
});
