import { afterEach, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { connect as dial } from 'node:net';
import { join } from 'node:path';
import type { Socket } from 'socket.io-client';
import { WebSocket } from 'ws';
import type { Peer } from '../../../src/index.ts';
import { AUDIT_LIMITS } from '../../../src/services/auth/audit-file.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import {
  call,
  connect,
  disconnected,
  callForError,
  nextEvent,
  callForValue,
} from '../../tools/socket-client.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(SECURE);
afterEach(() => peers.close());

/** Engine.IO packet types. A packet starts with its type. */
const MESSAGE_PACKET = '4';
const NOOP_PACKET = '6';
/** A client may send 4,096 bytes before it authenticates. */
const OVERSIZED_BYTES = 5000;

const grants = ['read,write default:*', 'read @topics:*'];
const createToken = async (peer: Peer, name = 'web'): Promise<string> =>
  (await peer.createToken(name, { grants })).token;
const send = (
  peer: Peer,
  token: string | undefined,
  path: string,
  init: RequestInit = {},
): Promise<Response> => {
  const headers: Record<string, string> = token ? { authorization: `Bearer ${token}` } : {};
  return fetch(peer.url + path, { headers, ...init });
};
const fetchStatus = async (...args: Parameters<typeof send>): Promise<number> => (await send(...args)).status;
const connectWithToken = (peer: Peer, token?: string, transport = 'websocket'): Promise<Socket> =>
  connect(peer.url, { auth: { token }, transports: [transport] });
const refusal = (code: string) => ({ data: { code } });

describe('logins', () => {
  test.each(['revoked at another peer', 'expired'])(
    'end within a second when their token is %s',
    async (how) => {
      let aheadMs = 0;
      const peer = await peers.open('a', {}, { clock: () => Date.now() + aheadMs });
      const issuer = how === 'expired' ? peer : await peers.openInvited('b', peer);
      const { token, id } = await issuer.createToken('web', { grants, ttlMs: 50_000 });
      await eventually('the peer knows the token', async () => (await peer.tokens()).length === 1);
      const bystander = await connectWithToken(peer, await createToken(peer));
      const sockets = [
        await connectWithToken(peer, token),
        await connectWithToken(peer, token, 'polling'),
      ] as const;
      const feeds = [await send(peer, token, '/changes'), await send(peer, token, '/topics/*')];
      const ends = Promise.allSettled([...sockets.map(disconnected), ...feeds.map((feed) => feed.text())]);
      const failure = nextEvent(sockets[0], 'failed');
      if (how === 'expired') aheadMs = 50_000;
      else await issuer.revokeToken(id);
      const since = performance.now();
      await ends;
      expect(performance.now() - since).toBeLessThan(1000);
      expect(await failure).toMatchObject({ error: { code: 'UNAUTHENTICATED' } });
      expect(await fetchStatus(peer, token, '/keys')).toBe(401);
      await callForValue(bystander, 'keys');
    },
  );

  test('of the console need both the cookie and the proof, and end on logout', async () => {
    const peer = await peers.open('a');
    expect(await fetchStatus(peer, undefined, '/login', { method: 'POST' })).toBe(401);
    const response = await send(peer, await createToken(peer), '/login', { method: 'POST' });
    const auth = (await response.json()) as { proof: string };
    const setCookie = response.headers.get('set-cookie');
    const extraHeaders = { cookie: setCookie?.split(';')[0] ?? '' };
    for (const half of [{ auth }, { extraHeaders }]) {
      await expect(connect(peer.url, half)).rejects.toMatchObject(refusal('UNAUTHENTICATED'));
    }
    const ended = disconnected(await connect(peer.url, { auth, extraHeaders }));
    await send(peer, undefined, '/logout', { method: 'POST', body: auth.proof });
    await ended;
  });
});

describe('a client without a token', () => {
  test('gets the anonymous grants; configuring them enables security, and they cannot include admin', async () => {
    const peer = await peers.open('a', { security: { anonymousGrants: ['read default:shop/*'] } });
    const socket = await connectWithToken(peer);
    await callForValue(socket, 'keys', { prefix: 'shop/' });
    expect((await callForError(socket, 'keys')).code).toBe('UNAUTHENTICATED');
    expect(await fetchStatus(peer, 'wrong', '/keys?prefix=shop/')).toBe(401);
    await expect(
      peers.open('b', { security: { anonymousGrants: ['read,admin *:*'] } }),
    ).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
    });
  });

  test('cannot change tokens or membership in permissive mode', async () => {
    const socket = await connectWithToken(await peers.open('a', { security: { mode: 'permissive' } }));
    await callForValue(socket, 'set', 'k', 1);
    const calls: [string, ...unknown[]][] = [
      ['createToken', 'x', { grants }],
      ['revokeToken', 'x'],
      ['invite'],
      ['join', 'x'],
      ['removePeer', 'x', { evict: true }],
    ];
    for (const args of calls) expect((await callForError(socket, ...args)).code).toBe('UNAUTHENTICATED');
  });

  test.each([
    ['/key/k', 401],
    ['/nowhere', 404],
  ])('is rejected at %s before the body arrives', async (path, status) => {
    const { url } = await peers.open('a');
    const connection = dial(Number(new URL(url).port), '127.0.0.1');
    connection.write(`PUT ${path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1000000\r\n\r\n`);
    const chunks = await connection.toArray();
    expect(chunks.join('')).toMatch(new RegExp(`^HTTP/1.1 ${status}[^]*connection: close`, 'i'));
  });

  test('may send only small messages, and cannot take the slots of authenticated clients', async () => {
    const peer = await peers.open('a', {
      limits: { clients: 2 },
      security: { anonymousGrants: ['read default:*'] },
    });
    const polling = '/socket.io/?EIO=4&transport=polling';
    const startHandshake = async (): Promise<string | undefined> => {
      const response = await send(peer, undefined, polling);
      const openPacket = await response.text();
      return /"sid":"(.+?)"/.exec(openPacket)?.[1];
    };

    // The peer has room for its 2 clients and for 100 handshakes. Leave more than that unfinished.
    const abandonedHandshakes = 104;
    for (let i = 0; i < abandonedHandshakes; i++) await startHandshake();

    const sid = await startHandshake();
    const body = NOOP_PACKET.repeat(OVERSIZED_BYTES);
    const oversizedPost = send(peer, undefined, `${polling}&sid=${sid}`, { method: 'POST', body });
    await expect(oversizedPost).rejects.toThrow();

    await connectWithToken(peer);
    await expect(connectWithToken(peer)).rejects.toMatchObject(refusal('OVERLOADED'));
    await connectWithToken(peer, await createToken(peer));
    const stranger = new WebSocket(`${peer.url}/socket.io/?EIO=4&transport=websocket`);
    await once(stranger, 'message');
    stranger.send(MESSAGE_PACKET.repeat(OVERSIZED_BYTES), { fin: false });
    await once(stranger, 'close', { signal: AbortSignal.timeout(3000) });
  });
});

describe('quotas', () => {
  test('for watches and connections apply per token across HTTP and Socket.IO, until released', async () => {
    const peer = await peers.open('a', { limits: { token: { watches: 1, connections: 2 } } });
    const token = await createToken(peer);
    const socket = await connectWithToken(peer, token);
    const feed = await send(peer, token, '/changes');
    expect((await callForError(socket, 'subscribe', '*')).code).toBe('RATE_LIMITED');
    await expect(connectWithToken(peer, token)).rejects.toMatchObject(refusal('RATE_LIMITED'));
    const withOtherToken = await connectWithToken(peer, await createToken(peer));
    await callForValue(withOtherToken, 'watch');
    await feed.body?.cancel();
    await eventually('the quota is released', () => callForValue(socket, 'watch'));
    expect(await fetchStatus(peer, token, '/changes')).toBe(429);
    socket.close();
    await eventually(
      'the quota is released',
      async () => (await fetchStatus(peer, token, '/changes')) === 200,
    );
  });

  test('for operations also count page requests, and apply per client address behind a proxy', async () => {
    const peer = await peers.open('a', {
      trustedProxies: ['127.0.0.1'],
      limits: { anonymous: { operationsPerSecond: 1 } },
    });
    const from = (address: string): Promise<number> =>
      fetchStatus(peer, undefined, '/', {
        headers: { accept: 'text/html', 'x-forwarded-for': address, 'x-forwarded-proto': 'https' },
      });
    const fromOneSubnet = [1, 2, 3, 4, 5].map((i) => from(`2001:db8::${i}`));
    expect(await Promise.all(fromOneSubnet)).toContain(429);
    expect(await from('192.0.2.1')).toBe(200);
  });

  test('for bytes include the size of responses', async () => {
    const peer = await peers.open('a', { limits: { token: { bytesPerSecond: 1024 } } });
    await peer.set('k', 'x'.repeat(8000));
    const socketToken = await createToken(peer);
    const httpToken = await createToken(peer);
    await callForValue(await connectWithToken(peer, socketToken), 'get', 'k');
    const response = await send(peer, httpToken, '/key/k');
    await response.text();
    for (const token of [socketToken, httpToken]) {
      await expect(connectWithToken(peer, token)).rejects.toMatchObject(refusal('RATE_LIMITED'));
    }
  });

  test('abort a polling request that contains too many packets', async () => {
    const peer = await peers.open('a');
    const socket = await connectWithToken(peer, await createToken(peer), 'polling');
    const { id } = socket.io.engine;
    // Engine.IO noop packets, separated by the record separator.
    const body = '6\x1e'.repeat(200_000);
    await expect(
      send(peer, undefined, `/socket.io/?EIO=4&transport=polling&sid=${id}`, { method: 'POST', body }),
    ).rejects.toThrow();
  });

  test('disconnect a client that floods forbidden requests', async () => {
    const peer = await peers.open('a');
    const socket = await connectWithToken(peer, await createToken(peer));
    let responses = 0;
    for (let i = 0; i < 5000; i++) socket.emit('status', () => responses++);
    await disconnected(socket);
    expect(responses).toBeLessThan(1500);
  });
});

describe('the audit log', () => {
  const getAuditPath = (file = ''): string => join(peers.folder, 'a', 'audit', file);
  const readAuditLines = (kind: string): unknown[] =>
    readFileSync(getAuditPath(`${kind}.ndjson`), 'utf8')
      .trim()
      .split('\n')
      .map((line): unknown => JSON.parse(line));

  test('has a line for each action, and contains no values or secrets', async () => {
    const peer = await peers.open('a', { audit: { level: 'reads' } });
    await peers.openInvited('b', peer);
    const admin = await connectWithToken(peer, peers.read(peer, 'adminToken'));
    const { token, id } = (await callForValue(admin, 'createToken', 'web', { grants })) as Record<
      string,
      string
    >;
    await call(admin, 'revokeToken', token);
    await send(peer, token, '/key/k%0A', { method: 'PUT', body: 'canary' });
    for (const path of ['/keys', '/status', '/changes']) {
      const response = await send(peer, token, path);
      await response.body?.cancel();
    }
    await send(peer, 'canary', '/keys');
    await peer.close();
    expect(readAuditLines('administration')).toMatchObject([
      { act: 'admit', by: 'invitation' },
      { who: 'local administrator', act: 'createToken', subject: 'web', grants, outcome: 'ok' },
      { act: 'revokeToken', outcome: 'NOT_FOUND' },
    ]);
    expect(readAuditLines('writes')).toMatchObject([
      { who: 'web', id, from: '127.0.0.1', act: 'set', bucket: 'default', key: 'k\n' },
    ]);
    expect(readAuditLines('reads')).toMatchObject([{ act: 'keys' }, { act: 'watch' }]);
    expect(readAuditLines('refusals')).toMatchObject([
      { act: 'status', outcome: 'FORBIDDEN' },
      { who: null, act: 'login' },
    ]);
    for (const file of readdirSync(getAuditPath())) {
      expect(readFileSync(getAuditPath(file), 'utf8')).not.toMatch(/canary|rumeur_/);
      const groupAndOtherPermissions = statSync(getAuditPath(file)).mode & 0o077;
      expect(groupAndOtherPermissions).toBe(0);
    }
    expect(peers.read(peer, 'trustStore')).not.toContain(token);
  });

  test('is rotated per category, and rejected requests do not cause a rotation', async () => {
    const roomBytes = 12_000;
    mkdirSync(getAuditPath(), { recursive: true });
    for (const name of ['logins.ndjson', 'refusals.ndjson', 'writes.ndjson']) {
      writeFileSync(getAuditPath(name), '');
      truncateSync(getAuditPath(name), AUDIT_LIMITS.fileBytes - roomBytes);
    }
    const peer = await peers.open('a', { audit: { files: 1 } });
    const socket = await connectWithToken(peer, await createToken(peer));
    // The lines of this many writes exceed `roomBytes`. The token may not call `status`.
    const calls = Array.from({ length: 115 }, () => [
      call(socket, 'set', 'k', 1),
      call(socket, 'status'),
    ]).flat();
    await Promise.all(calls);
    await peer.close();
    expect(readdirSync(getAuditPath()).sort()).toEqual([
      'logins.ndjson',
      'refusals.ndjson',
      'writes.ndjson',
      'writes.ndjson.1',
    ]);
  });

  test('drops lines while the file is unwritable, and later reports how many were dropped', async () => {
    mkdirSync(getAuditPath(), { recursive: true });
    symlinkSync('/dev/full', getAuditPath('writes.ndjson'));
    const peer = await peers.open('a');
    const socket = await connectWithToken(peer, await createToken(peer));
    await callForValue(socket, 'set', 'k', 1);
    await call(socket, 'status');
    await eventually('a later line is written', () => readAuditLines('refusals'));
    rmSync(getAuditPath('writes.ndjson'));
    const [first] = await eventually('logging has resumed', () =>
      callForValue(socket, 'set', 'k', 2).then(() => readAuditLines('writes')),
    );
    expect(first).toHaveProperty('lost');
  });
});
