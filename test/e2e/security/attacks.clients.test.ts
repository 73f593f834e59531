import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';
import type { Socket } from 'socket.io-client';
import { Peer } from '../../../src/index.js';
import { SecurePeers } from '../../tools/secure-peers.js';
import { eventually } from '../../tools/eventually.js';
import { connect, disconnected, errorOf, valueOf } from '../../tools/socket-client.js';
import { closing, exchange, open, request } from '../../unit/net/raw-http.js';

let peers: SecurePeers;
beforeEach(() => void (peers = new SecurePeers()));
afterEach(() => peers.close());

const POLLING = '/socket.io/?EIO=4&transport=polling';
const get = (path: string, more = ''): string => `GET ${path} HTTP/1.1\r\nhost: localhost\r\n${more}\r\n`;
const tokenAt = async (peer: Peer): Promise<string> =>
  (await peer.createToken('web', { grants: ['read,write default:k*'] })).token;
const enter = async (peer: Peer, transport = 'websocket'): Promise<Socket> =>
  connect(peer.url, { auth: { token: await tokenAt(peer) }, transports: [transport] });
const statusOf = async ({ port }: Peer, path: string, token?: string, method?: string): Promise<number> =>
  (
    await request(
      port,
      path,
      { host: 'localhost', ...(token && { authorization: `Bearer ${token}` }) },
      method,
    )
  ).status;

describe('without a token', () => {
  test('a request that is given up behind a poll takes nothing for good', async () => {
    const peer = await peers.open('a', { limits: { anonymous: { connections: 1 } } });
    const sid = /"sid":"(.+?)"/.exec(await (await fetch(peer.url + POLLING)).text())?.[1];
    await closing((await open(peer.port)).end(get(`${POLLING}&sid=${sid}`) + get('/livez')));
    expect(await statusOf(peer, '/livez')).toBe(200);
  });

  test.each([
    ['*', ''],
    ['/rumeur/x', ''],
    ['/', 'expect: x\r\n'],
  ])('%s %j, which no account pays for, is answered once a connection', async (path, more) => {
    const { port } = await peers.open('a');
    expect((await exchange(port, get(path, more).repeat(2))).match(/HTTP\/1.1 4/g)).toHaveLength(1);
  });

  test.each([`${POLLING}&j=0`, '/socket.io/?EIO=4&transport=websocket'])('%s is not served', async (path) => {
    expect(await statusOf(await peers.open('a'), path)).toBe(0);
  });

  test('connections make room for others, whatever they have asked for', async () => {
    const peer = await peers.open('a', { limits: { clients: 2, links: 1, connectsPerSecond: 1000 } });
    const [token, socket] = [await tokenAt(peer), await enter(peer)];
    const feed = await fetch(`${peer.url}/changes?prefix=k`, {
      headers: { authorization: `Bearer ${token}` },
    });
    const wires = await Promise.all(Array.from({ length: 210 }, () => open(peer.port)));
    for (const wire of wires)
      wire.write('POST /logout HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\n');
    const since = performance.now();
    await eventually('there is room', async () => (await statusOf(peer, '/whoami', token)) === 200);
    expect(performance.now() - since).toBeLessThan(4000);
    await valueOf(socket, 'set', 'k', 'canary');
    for await (const piece of feed.body ?? []) if (Buffer.from(piece as Uint8Array).includes('canary')) break;
    for (const wire of wires) wire.destroy();
  });

  test('the descriptions are made twice a second, after the first dozen', async () => {
    const peer = await peers.open('a', { limits: { anonymous: { bytesPerSecond: 2 ** 30 } } });
    await statusOf(peer, '/livez');
    const since = performance.now();
    for (let i = 0; i < 15; i++) await statusOf(peer, '/asyncapi.json');
    expect(performance.now() - since).toBeGreaterThan(1000);
  });
});

describe('a narrow token', () => {
  test('ends its own connection, not the process, with more arguments than a stack holds', async () => {
    const socket = await enter(await peers.open('a'));
    socket.io.engine.write(`2["get"${',0'.repeat(300_000)}]`);
    await disconnected(socket);
  });

  test('has no huge pattern kept, and no huge batch looked through', async () => {
    const socket = await enter(await peers.open('a'));
    for (const option of ['pattern', 'prefix'])
      expect((await errorOf(socket, 'invalidate', { [option]: 'k*'.repeat(50_000) })).code).toBe(
        'KEY_TOO_LONG',
      );
    expect((await errorOf(socket, 'batch', Array(1001).fill(0))).code).toBe('ARGUMENT_INVALID');
  });

  test('pays with watches for a long cursor', async () => {
    const socket = await enter(await peers.open('a', { limits: { token: { watches: 2 } } }));
    const codes = [];
    for (const length of [3000, 3000, 5000])
      codes.push((await errorOf(socket, 'watch', { prefix: 'k', since: 'x'.repeat(length) })).code);
    expect(codes).toEqual(['ARGUMENT_INVALID', 'ARGUMENT_INVALID', 'RATE_LIMITED']);
  });

  test('pays for what HEAD leaves out', async () => {
    const peer = await peers.open('a', { limits: { token: { bytesPerSecond: 1024 } } });
    await peer.set('k', 'x'.repeat(8000));
    const token = await tokenAt(peer);
    await statusOf(peer, '/key/k', token, 'HEAD');
    await expect(connect(peer.url, { auth: { token } })).rejects.toThrow('RATE_LIMITED');
  });

  test('may poll with as many packets at once as it has operations in a second', async () => {
    const peer = await peers.open('a');
    const { id } = (await enter(peer, 'polling')).io.engine;
    const body = `${'6\x1e'.repeat(20_000)}6`;
    expect((await fetch(`${peer.url}${POLLING}&sid=${id}`, { method: 'POST', body })).status).toBe(200);
  });

  test('writes nothing that was on its way when it was revoked', async () => {
    const peer = await peers.open('a');
    const wire = await open(peer.port);
    wire.write(
      `PUT /key/k HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer ${await tokenAt(peer)}\r\nexpect: 100-continue\r\ncontent-length: 1\r\nconnection: close\r\n\r\n`,
    );
    await once(wire, 'data');
    const closed = closing(wire);
    await peer.revokeToken('web');
    wire.write('1');
    await closed;
    expect(await peer.get('k')).toBeUndefined();
  });
});

test('a token that an evicted peer has made behind a cut ends with the news; an earlier one stays', async () => {
  const a = await peers.open('a');
  const [b, c] = [await peers.invited('b', a), await peers.invited('c', a)];
  const early = await tokenAt(b);
  await eventually('a knows it', async () => (await a.tokens()).length === 1);
  await a.close();
  const token = await tokenAt(b);
  await eventually('c knows both', async () => (await c.tokens()).length === 2);
  await Promise.all([b.close(), c.close()]);
  // At new ports, so that they do not find each other.
  const [evicting, unaware] = [await peers.open('a'), await peers.open('c')];
  await evicting.removePeer('b', { evict: true });
  const ended = disconnected(await connect(unaware.url, { auth: { token } }));
  await evicting.addPeer(unaware.url);
  await ended;
  expect(await statusOf(unaware, '/whoami', token)).toBe(401);
  expect(await statusOf(unaware, '/whoami', early)).toBe(200);
});

test('a shared server asks for tokens at both doors, and keeps nothing that waited behind its program', async () => {
  const server = createServer(({ url }, response) => {
    if (url !== '/slow') response.end();
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  const limits = { anonymous: { connections: 1 } };
  const dataDir = join(peers.folder, 'a');
  const peer = await Peer.open({
    server,
    dataDir,
    limits,
    security: { mode: 'required' },
    log: { level: 'silent' },
  });
  try {
    await closing((await open(peer.port)).end(get('/slow') + get('/rumeur/livez')));
    expect(await statusOf(peer, '/keys')).toBe(200);
    expect(await statusOf(peer, '/rumeur/keys')).toBe(401);
    expect(await statusOf(peer, '/rumeur/keys', await tokenAt(peer))).toBe(403);
    const path = '/rumeur/socket.io/';
    await expect(connect(peer.url, { path })).rejects.toThrow('UNAUTHENTICATED');
    await valueOf(await connect(peer.url, { path, auth: { token: await tokenAt(peer) } }), 'set', 'k', 1);
  } finally {
    await peer.close();
    server.close();
  }
});
