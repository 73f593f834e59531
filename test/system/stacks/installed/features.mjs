// Tries the features of the installed package, and prints for each one `works` or the code of its error.
// The arguments select the features. Those that need a secure peer elsewhere read secure-peer.json.
/* global fetch */
import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';
import { generateKeyPairSync, sign } from 'node:crypto';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { openShared, Peer, RumeurError } from 'rumeur';
import { connect } from 'rumeur/client';
import { verifyConnector } from 'rumeur/connectors';
import { trustFingerprint } from 'rumeur/tls';

const folder = resolve(mkdtempSync('data-'));
const opened = [];

async function track(opening) {
  const db = await opening;
  opened.push(db);
  return db;
}

const openPeer = (name, config) =>
  track(Peer.open({ port: 0, name, dataDir: join(folder, name), log: { level: 'silent' }, ...config }));

async function checkReplication(writer, reader) {
  const changes = reader.watch({ prefix: 'city' });
  // The reply proves that the watch has started.
  await reader.has('city');
  await writer.set('city', 'Lyon');
  const { value: change } = await changes.next();
  assert.equal(change.value, 'Lyon');
}

async function checkSecureClient(buildTls) {
  const secure = JSON.parse(readFileSync('secure-peer.json', 'utf8'));
  const db = await track(connect(secure.url, { token: secure.token, tls: buildTls(secure) }));
  await checkReplication(db, db);
}

async function verifyTarget(name, to) {
  const peer = await openPeer(name);
  return verifyConnector(peer, name, { from: { bucket: 'default' }, to });
}

const FEATURES = {
  async client() {
    const { url } = await openPeer('server');
    const client = await track(connect(url));
    const clusterClient = await track(connect({ endpoints: [url] }));
    await checkReplication(client, clusterClient);
  },

  async cluster() {
    const one = await openPeer('one');
    await checkReplication(one, await openPeer('two', { peers: [one.url] }));
    assert.equal((await fetch(`${one.url}/key/city`)).status, 200);
    await one.close();
    const reopened = await openPeer('one');
    assert.equal(await reopened.get('city'), 'Lyon');
  },

  async shared() {
    const config = { port: 0, dataDir: join(folder, 'shared'), log: { level: 'silent' } };
    const owner = await track(openShared(config));
    const follower = await track(openShared(config));
    await checkReplication(owner, follower);
  },

  async security() {
    const security = { mode: 'required' };
    const founder = await openPeer('founder', { security });
    const member = await openPeer('member', { security });
    await member.join((await founder.invite()).invitation);
    await checkReplication(founder, member);
  },

  async jwt() {
    const { publicKey, privateKey } = generateKeyPairSync('ed25519');
    const keyFile = join(folder, 'app.pub');
    writeFileSync(keyFile, publicKey.export({ type: 'spki', format: 'pem' }));
    const jwt = { keyFile, issuer: 'shop', audience: 'rumeur', grants: ['write default:{sub}/*'] };
    const peer = await openPeer('jwt', { security: { jwt } });
    const claims = { sub: 'ann', iss: 'shop', aud: 'rumeur', exp: Date.now() / 1000 + 60 };
    const encode = (part) => Buffer.from(JSON.stringify(part)).toString('base64url');
    const signed = `${encode({ alg: 'EdDSA' })}.${encode(claims)}`;
    const signature = sign(null, Buffer.from(signed), privateKey).toString('base64url');
    const db = await track(connect(peer.url, { token: () => `${signed}.${signature}` }));
    await db.set('ann/city', 'Lyon');
  },

  async authority() {
    const open = (name, issuer, peers) => {
      const tls = { caFile: 'trusted.crt', certFile: `${issuer}.leaf.crt`, keyFile: `${issuer}.leaf.key` };
      return openPeer(name, { security: { mode: 'required' }, tls, peers });
    };
    const first = await open('first', 'trusted', []);
    await checkReplication(first, await open('second', 'trusted', [first.url]));
    const stranger = await open('stranger', 'untrusted', [first.url]);
    while (!(await stranger.getPeers()).some(({ failure }) => failure)) await sleep(10);
    assert.equal(await stranger.has('city'), false);
  },

  certificate: () => checkSecureClient(({ ca }) => ({ ca })),
  peerFingerprint: () => checkSecureClient(({ peerFingerprint }) => trustFingerprint(peerFingerprint)),
  clusterFingerprint: () =>
    checkSecureClient(({ clusterFingerprint }) => trustFingerprint(clusterFingerprint)),

  /** Needs a small heap. */
  async memory() {
    const peer = await openPeer('full');
    const fill = async () => {
      for (let batch = 0; ; batch++) {
        await peer.setMany(Array.from({ length: 1000 }, (_, i) => [`${batch}:${i}:`.padEnd(500, 'x'), 0]));
      }
    };
    await assert.rejects(fill, { code: 'MEMORY_FULL' });
  },

  driver: () => verifyTarget('driver', { type: 'redis', url: 'redis://127.0.0.1:1' }),

  async userModule() {
    const module = join(folder, 'sink.mjs');
    writeFileSync(module, "export default () => { throw new Error('the module ran'); };");
    await assert.rejects(verifyTarget('module', { type: 'module', module }), /the module ran/);
  },

  async console() {
    const { url } = await openPeer('console');
    const page = await fetch(url, { headers: { accept: 'text/html' } });
    if (!page.ok) throw new Error(await page.text());
    const script = await fetch(`${url}/console/main.js`);
    assert.match(await script.text(), /WebSocket/);
  },
};

async function main() {
  const results = {};
  for (const name of process.argv.slice(2)) {
    try {
      await FEATURES[name]();
      results[name] = 'works';
    } catch (error) {
      console.error(error);
      results[name] = error instanceof RumeurError ? error.code : String(error);
    }
    while (opened.length > 0) await opened.pop().close();
  }
  console.log(JSON.stringify(results));
}

// A CommonJS bundle cannot contain a top-level `await`.
void main();
