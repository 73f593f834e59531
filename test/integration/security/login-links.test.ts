import { afterEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { Socket } from 'socket.io-client';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { callForError, callForValue, connect, disconnected } from '../../tools/socket-client.ts';

const LINK_TTL_MS = 300_000;
const MAX_LOGIN_LINKS = 32;

const peers = new PeerFixture(SECURE);
afterEach(() => peers.close());

let aheadMs = 0;

function openPeer(): Promise<Peer> {
  aheadMs = 0;
  return peers.open('a', {}, { clock: () => Date.now() + aheadMs });
}

async function connectAs(peer: Peer, name: string, grant = 'read *:*', ttlMs = 3_600_000): Promise<Socket> {
  const { token } = await peer.createToken(name, { grants: [grant], ttlMs });
  return peers.track(await connect(peer.url, { auth: { token } }));
}

async function createSecret(socket: Socket): Promise<string> {
  const { path } = (await callForValue(socket, 'consoleLink')) as { path: string };
  expect(path).toMatch(/^\/#login=[\w-]{43}$/);
  return path.slice('/#login='.length);
}

const redeem = (peer: Peer, secret: string): Promise<Response> =>
  fetch(`${peer.url}/login`, { method: 'POST', body: secret });

async function logIn(peer: Peer, secret: string): Promise<Socket> {
  const response = await redeem(peer, secret);
  const auth = (await response.json()) as { proof: string };
  const [cookie = ''] = String(response.headers.get('set-cookie')).split(';');
  return peers.track(await connect(peer.url, { auth, extraHeaders: { cookie } }));
}

test('a link that is opened several times at once logs in once', async () => {
  const peer = await openPeer();
  const secret = await createSecret(await connectAs(peer, 'ada'));
  const responses = await Promise.all([1, 2, 3, 4].map(() => redeem(peer, secret)));
  expect(responses.map(({ status }) => status).sort()).toEqual([200, 401, 401, 401]);
});

test('a link expires after five minutes', async () => {
  const peer = await openPeer();
  const ada = await connectAs(peer, 'ada');
  const early = await createSecret(ada);
  const late = await createSecret(ada);
  aheadMs = LINK_TTL_MS - 60_000;
  expect((await redeem(peer, early)).status).toBe(200);
  aheadMs = LINK_TTL_MS;
  const response = await redeem(peer, late);
  expect(response.status).toBe(401);
  expect(await response.text()).toContain('already used, has expired');
});

test.each(['revoked', 'expired'])(
  'the login has the grants of its token, and ends when that is %s',
  async (how) => {
    const peer = await openPeer();
    const ada = await connectAs(peer, 'ada', 'read *:*', 100_000);
    const unused = await createSecret(ada);
    const login = await logIn(peer, await createSecret(ada));
    expect(await callForValue(login, 'whoami')).toMatchObject({ name: 'ada', grants: ['read *:*'] });
    expect((await callForError(login, 'set', 'k', 1)).code).toBe('FORBIDDEN');
    const ended = disconnected(login);
    if (how === 'revoked') await peer.revokeToken('ada');
    else aheadMs = 100_000;
    await ended;
    expect((await redeem(peer, unused)).status).toBe(401);
  },
);

test('a login cannot prolong itself with a link', async () => {
  const peer = await openPeer();
  const hourMs = 3_600_000;
  const first = await logIn(peer, await createSecret(await connectAs(peer, 'ada', 'read *:*', 48 * hourMs)));
  aheadMs = 11 * hourMs;
  const ended = disconnected(await logIn(peer, await createSecret(first)));
  aheadMs = 12 * hourMs;
  await expect(ended).resolves.toBeDefined();
});

test('a narrow token or a stranger gets no link, and the secret of a link is no token', async () => {
  const peer = await openPeer();
  const narrow = await connectAs(peer, 'web', 'read,write default:*');
  expect((await callForError(narrow, 'consoleLink')).code).toBe('FORBIDDEN');
  await expect(connect(peer.url).then((socket) => callForValue(socket, 'consoleLink'))).rejects.toThrow();
  const secret = await createSecret(await connectAs(peer, 'ada'));
  const response = await fetch(`${peer.url}/whoami`, { headers: { authorization: `Bearer ${secret}` } });
  expect(response.status).toBe(401);
});

test('a caller that needs no token gets only the path', async () => {
  const peer = await peers.open('a', { security: { mode: 'permissive' } });
  const guest = peers.track(await connect(peer.url));
  expect(await callForValue(guest, 'consoleLink')).toEqual({ path: '/', ttlMs: null });
});

test("a peer on the application's server returns its own path", async () => {
  const server = peers.track(createServer());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const peer = await peers.openWith({ server, storage: 'memory', security: { mode: 'off' } });
  const guest = peers.track(await connect(peer.url, { path: '/rumeur/socket.io/' }));
  expect(await callForValue(guest, 'consoleLink')).toEqual({ path: '/rumeur/', ttlMs: null });
});

test("too many links end only their token's oldest link", async () => {
  const peer = await openPeer();
  const bystander = await createSecret(await connectAs(peer, 'bob'));
  const ada = await connectAs(peer, 'ada');
  const oldest = await createSecret(ada);
  const second = await createSecret(ada);
  for (let count = 2; count <= MAX_LOGIN_LINKS; count++) await createSecret(ada);
  expect((await redeem(peer, oldest)).status).toBe(401);
  expect((await redeem(peer, second)).status).toBe(200);
  expect((await redeem(peer, bystander)).status).toBe(200);
});
