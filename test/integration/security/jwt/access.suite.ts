import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { createHmac } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '../../../../src/client/connect.ts';
import { escapeSubject, type Peer } from '../../../../src/index.ts';
import { closeAfterEach } from '../../../tools/close-after-each.ts';
import { eventually, eventuallyPasses } from '../../../tools/eventually.ts';
import { JwtSigner } from '../../../tools/jwt-signer.ts';
import { connect as connectSocket } from '../../../tools/socket-client.ts';
import { JWT_CONFIG, JwtPeers, refusal, send, signer, tryToken } from './jwt-peers.ts';

const stranger = new JwtSigner();
const withClaims = (claims: object): string => signer.sign('ann', { claims });
const withoutSignature = (alg: string): string =>
  signer.sign('ann', { header: { alg } }).replace(/\.[^.]*$/, '');

function signWithPublicKeyAsSecret(): string {
  const signed = withoutSignature('HS256');
  return `${signed}.${createHmac('sha256', signer.pem).update(signed).digest('base64url')}`;
}

const BAD_SUBJECTS = ['a\n', 'a\u0000', '\ud800', '', 'x'.repeat(256), 7, undefined];
/** Each would reach the keys of another in this list, or all keys, if it were not escaped or were escaped badly. */
const ODD_SUBJECTS = [
  'bob',
  'bob/x',
  'bob%2Fx',
  '*',
  '..',
  '{sub}',
  '$&',
  'a b',
  'auth0|123',
  'urn:x:y',
  "o'brien@example.com",
  'https://id.example/u?n=1#me',
  'zo\u00e9',
  'zoe\u0301',
  '\u{1F600}',
];
const BAD_TOKENS: (readonly [what: string, reason: string, token: string])[] = [
  ['alg none', 'algorithm', `${withoutSignature('none')}.`],
  ['HMAC with the public key', 'algorithm', signWithPublicKeyAsSecret()],
  ['the algorithm of another key type', 'algorithm', signer.sign('ann', { header: { alg: 'RS256' } })],
  ['no signature', 'signature', `${withoutSignature('ES256')}.`],
  ['its own key in the header', 'signature', stranger.sign('ann', { header: { jwk: stranger.jwk } })],
  ['a wrong issuer', 'issuer', withClaims({ iss: 'other' })],
  ['no issuer', 'issuer', withClaims({ iss: undefined })],
  ['a wrong audience', 'audience', withClaims({ aud: ['other'] })],
  ['no exp', 'no-expiry', withClaims({ exp: undefined })],
  ['an endless exp', 'no-expiry', withClaims({ exp: 1e308 })],
  ['a text as exp', 'no-expiry', withClaims({ exp: '99999999999' })],
  ['an exp just past', 'expired', signer.sign('ann', { ttlMs: -1 })],
  ['an exp long past', 'expired', withClaims({ exp: 1 })],
  ['a future nbf', 'not-yet-valid', withClaims({ nbf: 1e11 })],
  ['an unknown critical header', 'malformed', signer.sign('ann', { header: { crit: ['x'], x: 1 } })],
  ['no JSON', 'malformed', 'a.b.c'],
  ['too many claims', 'too-large', withClaims({ padding: 'x'.repeat(6200) })],
  ['more bytes than a handshake', 'too-large', withClaims({ padding: 'x'.repeat(12_000) })],
  ...BAD_SUBJECTS.map(
    (sub) => [`the subject ${JSON.stringify(sub)}`, 'subject', withClaims({ sub })] as const,
  ),
];

describe('access', () => {
  const track = closeAfterEach();
  const connectAs = async ({ url }: Peer, subject: string) =>
    track(await connect(url, { token: signer.sign(subject) }));
  let peers: JwtPeers;
  let peer: Peer;
  beforeAll(async () => {
    peers = new JwtPeers();
    peer = await peers.open('a', { limits: { failuresPerSecond: 1000 } });
  });
  afterAll(() => peers.close());

  test('a subject gets the grants of the config, whatever its token claims', async () => {
    await peer.set('users/ann-marie/cart', 'secret');
    const token = withClaims({ grants: ['admin *:*'] });
    const ann = track(await connect(peer.url, { token }));
    await ann.set('users/ann/cart', 1);
    const forbidden = { code: 'FORBIDDEN' };
    await expect(ann.get('users/ann-marie/cart')).rejects.toMatchObject(forbidden);
    await expect(ann.watch({ prefix: 'users/ann' }).next()).rejects.toMatchObject(forbidden);
    await expect(ann.set('motd', 1)).rejects.toMatchObject(forbidden);
    await expect(ann.tokens()).rejects.toMatchObject(forbidden);
    expect((await send(peer, token, '/key/users%2Fann%2Fcart')).status).toBe(200);
    expect((await send(peer, token, '/key/users%2Fann-marie%2Fcart')).status).toBe(403);
    expect((await send(peer, token, '/login', 'POST')).status).toBe(403);
    expect(await peer.tokens()).toEqual([]);
  });

  test('every printable subject has keys and topics of its own', async () => {
    for (const subject of ODD_SUBJECTS) {
      const db = await connectAs(peer, subject);
      const prefix = `users/${escapeSubject(subject)}/`;
      expect(decodeURIComponent(escapeSubject(subject))).toBe(subject);
      await db.set(`${prefix}name`, subject);
      await db.publish(`${prefix}news`, 1);
      const response = await send(peer, signer.sign(subject), `/key/${encodeURIComponent(`${prefix}name`)}`);
      expect(await response.json()).toMatchObject({ value: subject });
      for (const other of ODD_SUBJECTS.filter((candidate) => candidate !== subject)) {
        const read = db.get(`users/${escapeSubject(other)}/name`);
        await expect(read).rejects.toMatchObject({ code: 'FORBIDDEN' });
      }
    }
  });

  test('security.jwt.tokenBytes admits a token that exceeds the usual limit on headers', async () => {
    const jwt = { ...JWT_CONFIG, keyFile: peers.keyFile, tokenBytes: 32_768 };
    const large = await peers.open('large', { security: { jwt } });
    const token = withClaims({ groups: 'x'.repeat(20_000) });
    expect(await tryToken(large, token)).toBe('ok');
    for (const transport of ['websocket', 'polling']) {
      const socket = await connectSocket(large.url, { auth: { token }, transports: [transport] });
      socket.close();
    }
  });

  test('the audit log names the subject of an HTTP write, and the metrics do not', async () => {
    const headers = { authorization: `Bearer ${signer.sign('zoe')}`, 'content-type': 'application/json' };
    await fetch(`${peer.url}/key/users%2Fzoe%2Fk`, { method: 'PUT', headers, body: '5' });
    expect(await peer.get('users/zoe/k')).toBe(5);
    const path = join(peers.folder, 'a/audit/writes.ndjson');
    await eventually('the write is audited', () => readFileSync(path, 'utf8').includes('"who":"zoe"'));
    expect(await peers.readMetrics(peer)).not.toMatch(/zoe|jwt>/);
  });

  test('server-sent events end with their token, and resume with the next', async () => {
    const openFeed = async (ttlMs: number, lastEventId: string): Promise<AsyncIterable<string>> => {
      const authorization = `Bearer ${signer.sign('eve', { ttlMs })}`;
      const headers = { authorization, accept: 'text/event-stream', 'last-event-id': lastEventId };
      const response = await fetch(`${peer.url}/changes?prefix=users/eve/`, { headers });
      return (response.body as ReadableStream).pipeThrough(new TextDecoderStream());
    };
    let text = '';
    const readUntilChange = async (feed: AsyncIterable<string>): Promise<void> => {
      for await (const chunk of feed) {
        text += chunk;
        if (text.includes('users/eve/missed')) return;
      }
    };
    await expect(readUntilChange(await openFeed(2000, ''))).rejects.toThrow('terminated');
    await peer.set('users/eve/missed', 1);
    await readUntilChange(await openFeed(60_000, /^id: (.+)$/m.exec(text)?.[1] ?? ''));
    expect(text).toContain('users/eve/missed');
  });

  test.each(['websocket', 'polling'])(
    'a token of a megabyte is refused by name over %s',
    async (transport) => {
      const auth = { token: withClaims({ padding: 'x'.repeat(750_000) }) };
      const attempt = connectSocket(peer.url, { auth, transports: [transport] });
      await expect(attempt).rejects.toMatchObject({ data: refusal('too-large') });
    },
  );

  test.each(BAD_TOKENS)('a token with %s is refused as %s', async (_what, reason, token) => {
    expect(await tryToken(peer, token)).toBe(reason);
    await expect(connect(peer.url, { token })).rejects.toMatchObject(refusal(reason));
  });

  test('all tokens of a subject share one quota, and subjects leave half of the connections to the backend', async () => {
    const small = await peers.open('small', { limits: { clients: 10, subject: { connections: 1 } } });
    const clients = [];
    for (let i = 0; i < 4; i++) clients.push(await connectAs(small, `user${i}`));
    expect(await tryToken(small, signer.sign('passer-by'))).toBe('ok');
    await eventually(
      'the idle quota is gone',
      async () => (await peers.readTableSize(small, 'jwt_subjects')) === 4,
    );
    expect(await tryToken(small, signer.sign('user0'))).toBe('RATE_LIMITED');
    clients.push(await connectAs(small, 'last'));
    expect(await tryToken(small, signer.sign('late'))).toBe('OVERLOADED');
    const late = connect(small.url, { token: signer.sign('late'), waitForReady: false });
    await expect(late).rejects.toMatchObject({ code: 'OVERLOADED' });
    track(await connect(small.url, { token: peers.read(small, 'adminToken') }));
    for (const client of clients) await client.close();
    await eventually(
      'all quotas are gone',
      async () => (await peers.readTableSize(small, 'jwt_subjects')) === 0,
    );
  });

  test('idempotency keys count per subject, also in forwarded calls', async () => {
    const holder = await peers.open('holder', { labels: { site: 'holder' } });
    const front = await peers.openInvited('front', holder);
    const on = ['site=holder'];
    await holder.createBucket('placed', { on });
    await holder.createBucket('sharded', { on, shards: 2, replicas: 1 });
    await holder.createBucket('led', { on, policy: 'leader', voters: 1 });
    for (const bucket of ['placed', 'sharded', 'led']) {
      await eventuallyPasses(`${bucket} accepts writes`, () => front.set('probe', 1, { bucket }));
      const write = async (at: Peer, subject: string): Promise<string> => {
        const db = await connectAs(at, subject);
        const { version } = await db.set(`users/${subject}/k`, 1, { bucket, idempotencyKey: 'order' });
        return version;
      };
      const first = await write(front, 'ann');
      expect(await write(holder, 'ann')).toBe(first);
      await write(front, 'bob');
      expect(await holder.get('users/bob/k', { bucket })).toBe(1);
    }
  });
});
