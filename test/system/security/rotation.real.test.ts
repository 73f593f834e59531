import { afterEach, expect, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { connect } from 'node:tls';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { loadConfig } from '../../../src/config/load-config.ts';
import { dialMember } from '../../../src/security/dial-member.ts';
import { Keyring } from '../../../src/security/keyring.ts';
import { CertificateAuthority } from '../../tools/certificate-authority.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { eventually } from '../../tools/eventually.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';

const peers = new PeerFixture(SECURE);
afterEach(() => peers.close());

const newSecret = (): string => randomBytes(32).toString('base64');

/**
 * Writes continuously on the given peers while `act` runs. Each write waits for `acks` acknowledgements.
 * @returns the number of writes
 */
async function underLoad(at: readonly Peer[], acks: number, act: () => Promise<unknown>): Promise<number> {
  const done = new AbortController();
  let count = 0;
  const writers = at.map(async (peer) => {
    while (!done.signal.aborted) await peer.set(newSecret(), ++count, { acks });
  });
  await Promise.all([act().finally(() => done.abort()), ...writers]);
  return count;
}

/** A SHA-256 hash in unpadded Base64. */
const FINGERPRINT_LENGTH = 43;

async function countKeys(peer: Peer): Promise<number | undefined> {
  const { buckets } = await peer.status();
  return buckets['default']?.keys;
}

async function isCertifiedBy(ca: string, { port }: Peer): Promise<boolean> {
  const socket = connect({ port, host: '127.0.0.1', ca });
  await once(socket, 'secureConnect');
  return socket.destroy().authorized;
}

/**
 * Opens a new peer with a newly generated key pair and the given config, and makes it dial the peer at `url`.
 * @returns the reason why the new peer trusts the remote peer, such as `secret` or `config`
 */
async function dialWithNewKey({ url }: Peer, config: Partial<ConfigInput>): Promise<string> {
  const dataDir = join(peers.folder, randomBytes(8).toString('hex'));
  const keyring = await Keyring.open(await loadConfig({ port: 0, dataDir, ...config }), {
    clock: Date.now,
    onLog: () => undefined,
  });
  try {
    const { socket, by } = await dialMember(keyring, {
      url,
      signal: AbortSignal.timeout(20_000),
      profile: { name: 'new', cluster: TEST_CLUSTER },
    });
    socket.destroy();
    return by;
  } finally {
    await keyring.close();
  }
}

const withSecret = (name: string, secret: string) => ({
  cluster: { secretFile: peers.write(`${name}.secret`, secret) },
});
const withTls = (name: string, { cert, key }: ReturnType<CertificateAuthority['issue']>, ca: string) => ({
  tls: {
    certFile: peers.write(`${name}.crt`, cert),
    keyFile: peers.write(`${name}.key`, key),
    caFile: peers.write(`${name}.ca`, ca),
  },
});

test('rotating certificates, CA and secret on five peers under load fails no write, and the old credentials stop working', async () => {
  const old = new CertificateAuthority(peers.folder, 'old');
  const next = new CertificateAuthority(peers.folder, 'next');
  const former = newSecret();
  const secret = newSecret();
  const files = (name: string, ca: CertificateAuthority, text: string) => ({
    ...withSecret(name, text),
    ...withTls(name, ca.issue(), ca.cert),
  });
  const a = await peers.open('a', files('a', old, former));
  const five = [a];
  for (const name of 'bcde') {
    five.push(await peers.open(name, { ...files(name, old, former), peers: [a.url] }));
  }
  await waitUntilLinked(...five);
  const count = await underLoad(five, 5, async () => {
    // Overwrite the files of each running peer.
    for (const { name } of five) files(name, next, secret);
    for (const peer of five) {
      await eventually('the peer serves the new certificate', () => isCertifiedBy(next.cert, peer), {
        everyMs: 100,
      });
    }
  });
  const keyCounts = await Promise.all(five.map(countKeys));
  expect(keyCounts).toEqual(five.map(() => count));
  const stranger = 'refused by the remote peer: the two peers are not members';
  await expect(dialWithNewKey(a, withSecret('x', former))).rejects.toThrow(stranger);
  await expect(dialWithNewKey(a, withTls('x', old.issue(), next.cert))).rejects.toThrow(stranger);
  await expect(dialWithNewKey(a, withTls('x', next.issue(31), next.cert))).rejects.toThrow(stranger);
  await expect(dialWithNewKey(a, withTls('x', next.issue(), old.cert))).rejects.toThrow(
    'refused by this peer',
  );
  expect(await dialWithNewKey(a, withSecret('x', `${former}\n${secret}\n`))).toBe('secret');
  expect(await dialWithNewKey(a, withTls('x', next.issue(), next.cert))).toBe('config');
  // A member that was offline during the rotation can still connect.
  await five.pop()?.close();
  const returned = await peers.open('e', { ...files('e', old, former), peers: [a.url] });
  await waitUntilLinked(...five, returned);
});

test('a peer renews its own certificate while it runs, with the same key', async () => {
  let lead = -700 * 86_400_000;
  const a = await peers.open('a', {}, { clock: () => Date.now() + lead });
  const { fingerprint, certificateExpiresAt } = await a.status();
  lead = 0;
  await eventually(
    'the certificate is renewed',
    async () => (await a.status()).certificateExpiresAt !== certificateExpiresAt,
  );
  expect(await isCertifiedBy(peers.read(a, 'certificate'), a)).toBe(true);
  expect((await a.status()).fingerprint).toEqual(fingerprint);
});

test.each([
  ['a guessable secret', () => withSecret('x', 'hunter2'), 'at least 32 random characters'],
  ['an empty CA', () => ({ tls: { caFile: peers.write('ca', '') } }), 'invalid tls files'],
  ['a missing secret file', () => ({ cluster: { secretFile: 'nowhere' } }), 'cannot read'],
])('a peer does not start with %s', async (_what, config, text) => {
  await expect(peers.open('a', config())).rejects.toThrow(text);
});

test('security can be enabled peer by peer, while each write reaches all running peers', async () => {
  const off = { security: { mode: 'off' } } as const;
  const first = await peers.open('a', off);
  const joined = await Promise.all(
    ['b', 'c'].map((name) => peers.open(name, { ...off, peers: [first.url] })),
  );
  let three = [first, ...joined];
  await waitUntilLinked(...three);
  const urls = three.map(({ url }) => url);
  const secret = withSecret('all', newSecret());
  let count = 0;
  for (const mode of ['permissive', 'required'] as const) {
    for (const peer of [...three]) {
      const others = three.filter((other) => other !== peer);
      count += await underLoad(others, 2, async () => {
        await peer.close();
        const config = { ...secret, security: { mode }, port: peer.port, peers: urls };
        const restarted = await peers.open(peer.name, config);
        three = [...others, restarted];
      });
      await waitUntilLinked(...three);
    }
    const peerLists = await Promise.all(three.map((peer) => peer.getPeers()));
    const fingerprintLengths = peerLists.flat().map(({ fingerprint }) => fingerprint?.length);
    expect(fingerprintLengths).toEqual(Array(6).fill(FINGERPRINT_LENGTH));
  }
  await eventually('all peers have all writes', async () => {
    const keyCounts = await Promise.all(three.map(countKeys));
    return keyCounts.every((keys) => keys === count);
  });
  await expect(RawPeer.dial(first.url)).rejects.toThrow('426');
});

test('an unencrypted link is replaced by an encrypted one after an invitation', async () => {
  const a = await peers.open('a', { security: { mode: 'permissive' } });
  const b = await peers.open('b', { security: { mode: 'permissive' }, peers: [a.url] });
  await waitUntilLinked(a, b);
  await b.join((await a.invite()).invitation);
  await eventually(
    'the link is encrypted',
    async () => (await a.getPeers()).some(({ state, fingerprint }) => state === 'connected' && fingerprint),
    { withinMs: 8000 },
  );
});
