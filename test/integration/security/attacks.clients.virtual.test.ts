import { afterEach, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';
import type { Socket } from 'socket.io-client';
import { Peer } from '../../../src/index.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import { connect, disconnected, callForError, callForValue } from '../../tools/socket-client.ts';
import { closing, exchange, open, request } from '../../unit/net/raw-http.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(SECURE);
afterEach(() => peers.close());

const POLLING = '/socket.io/?EIO=4&transport=polling';
const get = (path: string, more = ''): string => `GET ${path} HTTP/1.1\r\nhost: localhost\r\n${more}\r\n`;
const createToken = async (peer: Peer): Promise<string> =>
  (await peer.createToken('web', { grants: ['read,write default:k*'] })).token;
const connectWithToken = async (peer: Peer, transport = 'websocket'): Promise<Socket> => {
  const token = await createToken(peer);
  return connect(peer.url, { auth: { token }, transports: [transport] });
};
const fetchStatus = async (
  { port }: Peer,
  path: string,
  token?: string,
  method?: string,
): Promise<number> => {
  const headers = { host: 'localhost', ...(token && { authorization: `Bearer ${token}` }) };
  const response = await request(port, path, headers, method);
  return response.status;
};

describe('without a token', () => {
  test('abandoning a request that is pipelined behind a long poll does not leak a connection slot', async () => {
    const peer = await peers.open('a', { limits: { anonymous: { connections: 1 } } });
    const handshake = await fetch(peer.url + POLLING);
    const openPacket = await handshake.text();
    const sid = /"sid":"(.+?)"/.exec(openPacket)?.[1];
    const connection = await open(peer.port);
    await closing(connection.end(get(`${POLLING}&sid=${sid}`) + get('/livez')));
    expect(await fetchStatus(peer, '/livez')).toBe(200);
  });

  test.each([
    ['*', ''],
    ['/rumeur/x', ''],
    ['/', 'expect: x\r\n'],
  ])('%s %j, which counts against no quota, gets only one response per connection', async (path, more) => {
    const { port } = await peers.open('a');
    const responses = await exchange(port, get(path, more).repeat(2));
    expect(responses.match(/HTTP\/1.1 4/g)).toHaveLength(1);
  });

  test.each([`${POLLING}&j=0`, '/socket.io/?EIO=4&transport=websocket'])('%s is not served', async (path) => {
    const peer = await peers.open('a');
    const noResponse = 0;
    expect(await fetchStatus(peer, path)).toBe(noResponse);
  });

  test('anonymous connections are dropped to make room for others, even mid-request', async () => {
    const peer = await peers.open('a', { limits: { clients: 2, links: 1, connectsPerSecond: 1000 } });
    const token = await createToken(peer);
    const socket = await connectWithToken(peer);
    const feed = await fetch(`${peer.url}/changes?prefix=k`, {
      headers: { authorization: `Bearer ${token}` },
    });
    // Open more connections than the peer accepts. Each announces a body that it never sends.
    const connections = await Promise.all(Array.from({ length: 210 }, () => open(peer.port)));
    for (const connection of connections) {
      connection.write('POST /logout HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\n');
    }
    const since = performance.now();
    await eventually(
      'a connection slot is free',
      async () => (await fetchStatus(peer, '/whoami', token)) === 200,
    );
    expect(performance.now() - since).toBeLessThan(4000);
    await callForValue(socket, 'set', 'k', 'canary');
    for await (const piece of feed.body ?? []) {
      if (Buffer.from(piece as Uint8Array).includes('canary')) break;
    }
    for (const connection of connections) connection.destroy();
  });

  test('the API documents are limited to two per second after a burst of twelve', async () => {
    const peer = await peers.open('a', { limits: { anonymous: { bytesPerSecond: 2 ** 30 } } });
    await fetchStatus(peer, '/livez');
    const since = performance.now();
    for (let i = 0; i < 15; i++) await fetchStatus(peer, '/asyncapi.json');
    expect(performance.now() - since).toBeGreaterThan(1000);
  });
});

describe('a token with limited grants', () => {
  test('is disconnected without crashing the peer when it sends enough arguments to overflow the stack', async () => {
    const socket = await connectWithToken(await peers.open('a'));
    // A Socket.IO packet starts with its type, and 2 is an event.
    socket.io.engine.write(`2["get"${',0'.repeat(300_000)}]`);
    await disconnected(socket);
  });

  test('cannot submit a huge pattern or an oversized batch', async () => {
    const socket = await connectWithToken(await peers.open('a'));
    for (const option of ['pattern', 'prefix']) {
      const error = await callForError(socket, 'invalidate', { [option]: 'k*'.repeat(50_000) });
      expect(error.code).toBe('KEY_INVALID');
    }
    const oversizedBatch = Array(25_001).fill(0);
    expect((await callForError(socket, 'batch', oversizedBatch)).code).toBe('TOO_LARGE');
  });

  test('uses up more of its watch quota when it passes a long cursor', async () => {
    const peer = await peers.open('a', { limits: { token: { watches: 2 } } });
    const socket = await connectWithToken(peer);
    const codes = [];
    for (const length of [3000, 3000, 5000]) {
      const error = await callForError(socket, 'watch', { prefix: 'k', since: 'x'.repeat(length) });
      codes.push(error.code);
    }
    // All three cursors are invalid, but the longest exceeds the quota before it is parsed.
    expect(codes).toEqual(['ARGUMENT_INVALID', 'ARGUMENT_INVALID', 'LIMIT_REACHED']);
  });

  test('has a HEAD request counted against its byte quota as if the body had been sent', async () => {
    const peer = await peers.open('a', { limits: { token: { bytesPerSecond: 1024 } } });
    await peer.set('k', 'x'.repeat(8000));
    const token = await createToken(peer);
    await fetchStatus(peer, '/key/k', token, 'HEAD');
    await expect(connect(peer.url, { auth: { token } })).rejects.toThrow('RATE_LIMITED');
  });

  test('may send as many packets in one polling request as its per-second operation limit allows', async () => {
    const peer = await peers.open('a');
    const socket = await connectWithToken(peer, 'polling');
    const { id } = socket.io.engine;
    // Engine.IO noop packets, separated by the record separator.
    const body = `${'6\x1e'.repeat(20_000)}6`;
    expect((await fetch(`${peer.url}${POLLING}&sid=${id}`, { method: 'POST', body })).status).toBe(200);
  });

  test('cannot complete a write that was in flight when it was revoked', async () => {
    const peer = await peers.open('a');
    const connection = await open(peer.port);
    const token = await createToken(peer);
    const head = [
      'PUT /key/k HTTP/1.1',
      'host: localhost',
      `authorization: Bearer ${token}`,
      'expect: 100-continue',
      'content-length: 1',
      'connection: close',
    ];
    connection.write(`${head.join('\r\n')}\r\n\r\n`);
    await once(connection, 'data');
    const closed = closing(connection);
    await peer.revokeToken('web');
    connection.write('1');
    await closed;
    expect(await peer.get('k')).toBeUndefined();
  });
});

test('evicting a peer invalidates the tokens that it created during a partition, but not its earlier tokens', async () => {
  const a = await peers.open('a');
  const b = await peers.openInvited('b', a);
  const c = await peers.openInvited('c', a);
  const early = await createToken(b);
  await eventually('a knows the token', async () => (await a.tokens()).length === 1);
  await a.close();
  const token = await createToken(b);
  await eventually('c knows both tokens', async () => (await c.tokens()).length === 2);
  await Promise.all([b.close(), c.close()]);
  // Reopen on new ports, so that the peers do not find each other.
  const evicting = await peers.open('a');
  const unaware = await peers.open('c');
  await evicting.removePeer('b', { evict: true });
  const ended = disconnected(await connect(unaware.url, { auth: { token } }));
  await evicting.addPeer(unaware.url);
  await ended;
  // Until then, an unknown token gets `CATCHING_UP`.
  await unaware.whenReady();
  expect(await fetchStatus(unaware, '/whoami', token)).toBe(401);
  expect(await fetchStatus(unaware, '/whoami', early)).toBe(200);
});

test('a shared server requires tokens for HTTP and Socket.IO, and a slow application request leaks no connection slot', async () => {
  const server = createServer(({ url }, response) => {
    if (url !== '/slow') response.end();
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  const limits = { anonymous: { connections: 1 } };
  const dataDir = join(peers.folder, 'a');
  // eslint-disable-next-line no-restricted-properties -- opening on a server is the subject
  const peer = await Peer.open({
    server,
    dataDir,
    limits,
    security: { mode: 'required' },
    log: { level: 'silent' },
  });
  try {
    const connection = await open(peer.port);
    await closing(connection.end(get('/slow') + get('/rumeur/livez')));
    expect(await fetchStatus(peer, '/keys')).toBe(200);
    expect(await fetchStatus(peer, '/rumeur/keys')).toBe(401);
    expect(await fetchStatus(peer, '/rumeur/keys', await createToken(peer))).toBe(403);
    const path = '/rumeur/socket.io/';
    await expect(connect(peer.url, { path })).rejects.toThrow('UNAUTHENTICATED');
    const token = await createToken(peer);
    const socket = await connect(peer.url, { path, auth: { token } });
    await callForValue(socket, 'set', 'k', 1);
  } finally {
    await peer.close();
    server.close();
  }
});
