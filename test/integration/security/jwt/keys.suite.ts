import { beforeEach, describe, expect, test } from '@jest/globals';
import { generateKeyPairSync } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { SignJWT } from 'jose/jwt/sign';
import { connect } from '../../../../src/client/connect.ts';
import { closeAfterEach } from '../../../tools/close-after-each.ts';
import { eventually } from '../../../tools/eventually.ts';
import { JwtSigner } from '../../../tools/jwt-signer.ts';
import { runDoctor } from '../../doctor/helpers.ts';
import { JWT_CONFIG, JwtPeers, refusal, signer, tryToken } from './jwt-peers.ts';

const SPKI = { type: 'spki', format: 'pem' } as const;
const successor = new JwtSigner();
const serveKeys =
  (...keys: object[]): RequestListener =>
  (_request, response) =>
    response.end(JSON.stringify({ keys }));

describe('keys', () => {
  const track = closeAfterEach();
  let peers: JwtPeers;
  beforeEach(() => {
    peers = track(new JwtPeers());
  });

  async function startKeyServer(respond: RequestListener) {
    const state = { respond, requests: 0, url: '' };
    const server = createServer((request, response) => {
      state.requests++;
      state.respond(request, response);
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    track({
      close: async () => {
        server.close().closeAllConnections();
        await once(server, 'close');
      },
    });
    state.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/jwks`;
    return state;
  }

  const openWith = (jwksUrl: string) =>
    peers.open('a', { security: { jwt: { ...JWT_CONFIG, jwksUrl } }, limits: { failuresPerSecond: 1000 } });

  test.each([
    [
      'found a private key',
      generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }),
    ],
    ['found an unusable key', generateKeyPairSync('rsa', { modulusLength: 1024 }).publicKey.export(SPKI)],
    ['expected 1 to 4 public keys', 'a shared secret'],
  ])('a bad key file stops the start: %s', async (problem, text) => {
    peers.write('app.pub', text);
    const message = expect.stringContaining(`security.jwt.keyFile: ${problem}`);
    await expect(peers.open('a')).rejects.toMatchObject({ code: 'CONFIG_INVALID', message });
  });

  test('a key file may hold keys of several types', async () => {
    const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 });
    const pairs = { RS256: rsa, PS256: rsa, EdDSA: generateKeyPairSync('ed25519') };
    peers.write('app.pub', [rsa, pairs.EdDSA].map(({ publicKey }) => publicKey.export(SPKI)).join(''));
    const peer = await peers.open('a');
    for (const [alg, { privateKey }] of Object.entries(pairs)) {
      const jwt = new SignJWT({ sub: 'auth0|42', iss: 'shop', aud: 'rumeur' });
      const token = await jwt.setProtectedHeader({ alg }).setExpirationTime('1m').sign(privateKey);
      expect(await tryToken(peer, token)).toBe('ok');
    }
  });

  test('replacing the key ends its tokens, and a client with a token function continues', async () => {
    const peer = await peers.open('a');
    let current = signer;
    const stolenToken = signer.sign('ann');
    const thief = track(await connect(peer.url, { token: stolenToken }));
    const ann = track(await connect(peer.url, { token: () => current.sign('ann') }));
    const watch = ann.watch({ prefix: 'users/ann/' });
    const stolenChange = thief.watch({ prefix: 'users/ann/' }).next();
    current = successor;
    peers.write('app.pub', successor.pem);
    await expect(stolenChange).rejects.toThrow();
    expect(await tryToken(peer, stolenToken)).toBe('signature');
    await ann.set('users/ann/k', 1);
    expect((await watch.next()).value).toMatchObject({ value: 1 });
  });

  test.each<[string, (path: string) => void]>([
    ['emptied', (path) => writeFileSync(path, '')],
    ['overwritten', (path) => writeFileSync(path, 'revoked')],
    ['deleted', (path) => rmSync(path)],
  ])('a key file that is %s ends cached tokens and open connections', async (_how, remove) => {
    const peer = await peers.open('a');
    const token = signer.sign('ann');
    const ann = track(await connect(peer.url, { token }));
    const change = ann.watch({ prefix: 'users/ann/' }).next();
    await ann.get('motd');
    remove(peers.keyFile);
    await expect(change).rejects.toMatchObject(refusal('unknown-key'));
    expect(await tryToken(peer, token)).toBe('unknown-key');
  });

  test('a peer starts with an empty key file, and accepts a key that is added later', async () => {
    peers.write('app.pub', '');
    const peer = await peers.open('a');
    expect(await tryToken(peer, signer.sign('ann'))).toBe('unknown-key');
    peers.write('app.pub', signer.pem);
    const isAccepted = async (): Promise<boolean> => (await tryToken(peer, signer.sign('ann'))) === 'ok';
    await eventually('the key is known', isAccepted, { everyMs: 250 });
  });

  test('unknown key ids do not flood the key server, and a new key is found', async () => {
    const server = await startKeyServer(serveKeys({ kty: 'oct', k: 'AAAA' }, signer.jwk));
    const peer = await openWith(server.url);
    expect(await tryToken(peer, signer.sign('ann'))).toBe('ok');
    for (let i = 0; i < 30; i++) {
      expect(await tryToken(peer, signer.sign('ann', { header: { kid: `kid${i}` } }))).toBe('unknown-key');
    }
    expect(server.requests).toBeLessThanOrEqual(2);
    server.respond = serveKeys(successor.jwk);
    const isAccepted = async (): Promise<boolean> => (await tryToken(peer, successor.sign('ann'))) === 'ok';
    await eventually('the new key is known', isAccepted, { everyMs: 250 });
    expect(await tryToken(peer, signer.sign('ann'))).toBe('unknown-key');
  });

  test('a slow download of the keys continues after a token has stopped waiting for it', async () => {
    // The response takes 12 s in total, which is longer than a download may stall.
    let remainingSeconds = 12;
    const server = await startKeyServer((_request, response) => {
      const timer = setInterval(() => {
        remainingSeconds--;
        if (remainingSeconds > 0) response.write(' ');
        if (remainingSeconds === 0) response.end(JSON.stringify({ keys: [signer.jwk] }));
      }, 1000);
      response.on('close', () => clearInterval(timer));
    });
    const peer = await openWith(server.url);
    expect(await tryToken(peer, signer.sign('ann'))).toBe('unknown-key');
    await eventually('the key is loaded', async () => (await peer.status()).jwtKeys?.count === 1);
    expect(server.requests).toBe(1);
  }, 60_000);

  test.each<[string, RequestListener]>([
    ['no response', () => undefined],
    ['cannot fetch', (request) => request.destroy()],
    ['HTTP 302', (_request, response) => response.writeHead(302, { location: '/other' }).end()],
    ['not a JSON Web Key Set', (_request, response) => response.end('<html>')],
    ['exceeds', (_request, response) => response.end(' '.repeat(2 ** 20))],
  ])('known keys outlast a restart while the key server fails: %s', async (problem, respond) => {
    const server = await startKeyServer(serveKeys(signer.jwk));
    const before = await openWith(server.url);
    await eventually('the key is loaded', async () => (await before.status()).jwtKeys?.count === 1);
    await before.close();
    server.respond = respond;
    const peer = await openWith(server.url);
    const error = await eventually('the load has failed', async () => (await peer.status()).jwtKeys?.error);
    expect(error).toContain(problem);
    track(await connect(peer.url, { token: signer.sign('ann') }));
  });

  test('the keys of a former URL are not used, and doctor and the metrics report it', async () => {
    const server = await startKeyServer(serveKeys(signer.jwk));
    const before = await openWith(server.url);
    await eventually('the key is loaded', async () => (await before.status()).jwtKeys?.count === 1);
    await before.close();
    server.respond = (request) => request.destroy();
    const peer = await openWith(`${server.url}2`);
    expect(await tryToken(peer, signer.sign('ann'))).toBe('unknown-key');
    const metrics = await peers.readMetrics(peer);
    expect(metrics).toMatch(/^rumeur_jwt_keys 0$/m);
    expect(metrics).toMatch(/^rumeur_jwt_keys_failing 1$/m);
    const { fingerprint = '' } = await peer.status();
    const tokenFile = peers.write('admin.token', peers.read(peer, 'adminToken'));
    const { codes } = await runDoctor([
      '--url',
      `${peer.port}`,
      '--fingerprint',
      fingerprint,
      '--token-file',
      tokenFile,
    ]);
    expect(codes).toContain('JWT_KEYS_MISSING');
  });
});
