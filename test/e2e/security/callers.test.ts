import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { connect as dial } from 'node:net';
import { join } from 'node:path';
import type { Socket } from 'socket.io-client';
import { WebSocket } from 'ws';
import type { Peer } from '../../../src/index.js';
import { SecurePeers } from '../../tools/secure-peers.js';
import { eventually } from '../../tools/eventually.js';
import { call, connect, disconnected, errorOf, next, valueOf } from '../../tools/socket-client.js';

let peers: SecurePeers;
beforeEach(() => void (peers = new SecurePeers()));
afterEach(() => peers.close());

const grants = ['read,write default:*', 'read @topics:*'];
const tokenAt = async (peer: Peer, name = 'web'): Promise<string> =>
  (await peer.createToken(name, { grants })).token;
const ask = (
  peer: Peer,
  token: string | undefined,
  path: string,
  init: RequestInit = {},
): Promise<Response> =>
  fetch(peer.url + path, { headers: token ? { authorization: `Bearer ${token}` } : {}, ...init });
const statusOf = async (...asked: Parameters<typeof ask>): Promise<number> => (await ask(...asked)).status;
const enter = (peer: Peer, token?: string, transport = 'websocket'): Promise<Socket> =>
  connect(peer.url, { auth: { token }, transports: [transport] });
const refusal = (code: string) => ({ data: { code } });

describe('sessions', () => {
  test.each(['revoked at another peer', 'expired'])(
    'end within a second when their token is %s',
    async (how) => {
      let aheadMs = 0;
      const peer = await peers.open('a', {}, { clock: () => Date.now() + aheadMs });
      const maker = how === 'expired' ? peer : await peers.invited('b', peer);
      const { token, id } = await maker.createToken('web', { grants, ttlMs: 50_000 });
      await eventually('it is known', async () => (await peer.tokens()).length === 1);
      const bystander = await enter(peer, await tokenAt(peer));
      const sockets = [await enter(peer, token), await enter(peer, token, 'polling')] as const;
      const feeds = [await ask(peer, token, '/changes'), await ask(peer, token, '/topics/*')];
      const ends = Promise.allSettled([...sockets.map(disconnected), ...feeds.map((feed) => feed.text())]);
      const lastWord = next(sockets[0], 'failed');
      if (how === 'expired') aheadMs = 50_000;
      else await maker.revokeToken(id);
      const since = performance.now();
      await ends;
      expect(performance.now() - since).toBeLessThan(1000);
      expect(await lastWord).toMatchObject({ error: { code: 'UNAUTHENTICATED' } });
      expect(await statusOf(peer, token, '/keys')).toBe(401);
      await valueOf(bystander, 'keys');
    },
  );

  test('of the console take both cookie and proof, and end with the logout', async () => {
    const peer = await peers.open('a');
    expect(await statusOf(peer, undefined, '/login', { method: 'POST' })).toBe(401);
    const answer = await ask(peer, await tokenAt(peer), '/login', { method: 'POST' });
    const auth = (await answer.json()) as { proof: string };
    const extraHeaders = { cookie: answer.headers.get('set-cookie')?.split(';')[0] ?? '' };
    for (const half of [{ auth }, { extraHeaders }])
      await expect(connect(peer.url, half)).rejects.toMatchObject(refusal('UNAUTHENTICATED'));
    const ended = disconnected(await connect(peer.url, { auth, extraHeaders }));
    await ask(peer, undefined, '/logout', { method: 'POST', body: auth.proof });
    await ended;
  });
});

describe('without a token', () => {
  test('one has the anonymous grants, which turn security on and never include admin', async () => {
    const peer = await peers.open('a', { security: { anonymousGrants: ['read default:shop/*'] } });
    const socket = await enter(peer);
    await valueOf(socket, 'keys', { prefix: 'shop/' });
    expect((await errorOf(socket, 'keys')).code).toBe('UNAUTHENTICATED');
    expect(await statusOf(peer, 'wrong', '/keys?prefix=shop/')).toBe(401);
    await expect(
      peers.open('b', { security: { anonymousGrants: ['read,admin *:*'] } }),
    ).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
    });
  });

  test('one may do nothing in permissive mode that outlasts that mode', async () => {
    const socket = await enter(await peers.open('a', { security: { mode: 'permissive' } }));
    await valueOf(socket, 'set', 'k', 1);
    const calls: [string, ...unknown[]][] = [
      ['createToken', 'x', { grants }],
      ['revokeToken', 'x'],
      ['invite'],
      ['join', 'x'],
      ['removePeer', 'x', { evict: true }],
    ];
    for (const asked of calls) expect((await errorOf(socket, ...asked)).code).toBe('UNAUTHENTICATED');
  });

  test.each([
    ['/key/k', 401],
    ['/nowhere', 404],
  ])('no body for %s is waited for', async (path, status) => {
    const { url } = await peers.open('a');
    const wire = dial(Number(new URL(url).port), '127.0.0.1');
    wire.write(`PUT ${path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1000000\r\n\r\n`);
    expect((await wire.toArray()).join('')).toMatch(
      new RegExp(`^HTTP/1.1 ${status}[^]*connection: close`, 'i'),
    );
  });

  test('one sends little, and takes no place of others', async () => {
    const peer = await peers.open('a', {
      limits: { clients: 2 },
      security: { anonymousGrants: ['read default:*'] },
    });
    const polling = '/socket.io/?EIO=4&transport=polling';
    let sid: string | undefined;
    for (let i = 0; i < 105; i++)
      sid = /"sid":"(.+?)"/.exec(await (await ask(peer, undefined, polling)).text())?.[1];
    await expect(
      ask(peer, undefined, `${polling}&sid=${sid}`, { method: 'POST', body: '6'.repeat(5000) }),
    ).rejects.toThrow();
    await enter(peer);
    await expect(enter(peer)).rejects.toMatchObject(refusal('OVERLOADED'));
    await enter(peer, await tokenAt(peer));
    const stranger = new WebSocket(`${peer.url}/socket.io/?EIO=4&transport=websocket`);
    await once(stranger, 'message');
    stranger.send('4'.repeat(5000), { fin: false });
    await once(stranger, 'close', { signal: AbortSignal.timeout(3000) });
  });
});

describe('bounds', () => {
  test('of watches and connections hold over both doors, for one token, until they are given back', async () => {
    const peer = await peers.open('a', { limits: { token: { watches: 1, connections: 2 } } });
    const token = await tokenAt(peer);
    const socket = await enter(peer, token);
    const feed = await ask(peer, token, '/changes');
    expect((await errorOf(socket, 'subscribe', '*')).code).toBe('RATE_LIMITED');
    await expect(enter(peer, token)).rejects.toMatchObject(refusal('RATE_LIMITED'));
    await valueOf(await enter(peer, await tokenAt(peer)), 'watch');
    await feed.body?.cancel();
    await eventually('there is room', () => valueOf(socket, 'watch'));
    expect(await statusOf(peer, token, '/changes')).toBe(429);
    socket.close();
    await eventually('there is room', async () => (await statusOf(peer, token, '/changes')) === 200);
  });

  test('of operations cover pages too, and each address behind a proxy by itself', async () => {
    const peer = await peers.open('a', {
      trustedProxies: ['127.0.0.1'],
      limits: { anonymous: { operationsPerSecond: 1 } },
    });
    const from = (address: string): Promise<number> =>
      statusOf(peer, undefined, '/', {
        headers: { accept: 'text/html', 'x-forwarded-for': address, 'x-forwarded-proto': 'https' },
      });
    expect(await Promise.all([1, 2, 3, 4, 5].map((i) => from(`2001:db8::${i}`)))).toContain(429);
    expect(await from('192.0.2.1')).toBe(200);
  });

  test('of bytes count what is answered', async () => {
    const peer = await peers.open('a', { limits: { token: { bytesPerSecond: 1024 } } });
    await peer.set('k', 'x'.repeat(8000));
    const [one, other] = [await tokenAt(peer), await tokenAt(peer)];
    await valueOf(await enter(peer, one), 'get', 'k');
    await (await ask(peer, other, '/key/k')).text();
    for (const token of [one, other])
      await expect(enter(peer, token)).rejects.toMatchObject(refusal('RATE_LIMITED'));
  });

  test('end a request of a polling client that has too many packets to read in one turn', async () => {
    const peer = await peers.open('a');
    const { id } = (await enter(peer, await tokenAt(peer), 'polling')).io.engine;
    const body = '6\x1e'.repeat(200_000);
    await expect(
      ask(peer, undefined, `/socket.io/?EIO=4&transport=polling&sid=${id}`, { method: 'POST', body }),
    ).rejects.toThrow();
  });

  test('leave a flood of what is forbidden unanswered', async () => {
    const peer = await peers.open('a');
    const socket = await enter(peer, await tokenAt(peer));
    let answers = 0;
    for (let i = 0; i < 5000; i++) socket.emit('status', () => answers++);
    await disconnected(socket);
    expect(answers).toBeLessThan(1500);
  });
});

describe('the audit log', () => {
  const pathOf = (file = ''): string => join(peers.folder, 'a', 'audit', file);
  const linesOf = (kind: string): unknown[] =>
    readFileSync(pathOf(`${kind}.ndjson`), 'utf8')
      .trim()
      .split('\n')
      .map((line): unknown => JSON.parse(line));

  test('has a line for each act, and no value or secret', async () => {
    const peer = await peers.open('a', { audit: { level: 'reads' } });
    await peers.invited('b', peer);
    const admin = await enter(peer, peers.read(peer, 'adminToken'));
    const { token, id } = (await valueOf(admin, 'createToken', 'web', { grants })) as Record<string, string>;
    await call(admin, 'revokeToken', token);
    await ask(peer, token, '/key/k%0A', { method: 'PUT', body: 'canary' });
    for (const path of ['/keys', '/status', '/changes']) await (await ask(peer, token, path)).body?.cancel();
    await ask(peer, 'canary', '/keys');
    await peer.close();
    expect(linesOf('administration')).toMatchObject([
      { act: 'admit', by: 'invitation' },
      { who: 'local administrator', act: 'createToken', subject: 'web', grants, outcome: 'ok' },
      { act: 'revokeToken', outcome: 'NOT_FOUND' },
    ]);
    expect(linesOf('writes')).toMatchObject([
      { who: 'web', id, from: '127.0.0.1', act: 'set', bucket: 'default', key: 'k\n' },
    ]);
    expect(linesOf('reads')).toMatchObject([{ act: 'keys' }, { act: 'watch' }]);
    expect(linesOf('refusals')).toMatchObject([
      { act: 'status', outcome: 'FORBIDDEN' },
      { who: null, act: 'login' },
    ]);
    for (const file of readdirSync(pathOf())) {
      expect(readFileSync(pathOf(file), 'utf8')).not.toMatch(/canary|rumeur_/);
      expect(statSync(pathOf(file)).mode & 0o077).toBe(0);
    }
    expect(peers.read(peer, 'register')).not.toContain(token);
  });

  test('is rotated kind by kind, and not by refusals', async () => {
    const peer = await peers.open('a', { audit: { fileBytes: 12_000, files: 1 } });
    const socket = await enter(peer, await tokenAt(peer));
    await Promise.all(
      Array.from({ length: 115 }, () => [call(socket, 'set', 'k', 1), call(socket, 'status')]).flat(),
    );
    await peer.close();
    expect(readdirSync(pathOf()).sort()).toEqual([
      'logins.ndjson',
      'refusals.ndjson',
      'writes.ndjson',
      'writes.ndjson.1',
    ]);
  });

  test('that cannot be written costs lines, and says later how many', async () => {
    mkdirSync(pathOf(), { recursive: true });
    symlinkSync('/dev/full', pathOf('writes.ndjson'));
    const peer = await peers.open('a');
    const socket = await enter(peer, await tokenAt(peer));
    await valueOf(socket, 'set', 'k', 1);
    await call(socket, 'status');
    await eventually('a later line is written', () => linesOf('refusals'));
    rmSync(pathOf('writes.ndjson'));
    const [first] = await eventually('it goes on', () =>
      valueOf(socket, 'set', 'k', 2).then(() => linesOf('writes')),
    );
    expect(first).toHaveProperty('lost');
  });
});
