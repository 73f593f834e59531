import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { appendFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { openDestination } from '../../../src/backup/targets/locations.js';
import type { ConfigInput, Peer } from '../../../src/index.js';
import { computeDigest } from '../../../src/model/security/key-fingerprint.js';
import { TrustStore } from '../../../src/model/security/trust-store.js';
import { formatClusterFingerprint } from '../../../src/protocol/membership-proof.js';
import { getKeyFilePaths } from '../../../src/security/key-files.js';
import { KeyPair } from '../../../src/security/key-pair.js';
import { createFingerprintVerifier } from '../../../src/security/server-verification/fingerprint-verifier.js';
import { connectVerified } from '../../../src/security/server-verification/pinning-agent.js';
import { eventually } from '../../tools/eventually.js';
import { isLinked, SecurePeers } from '../../tools/secure-peers.js';

const RETENTION_MS = 2000;
const CONFIG: Partial<ConfigInput> = {
  gossip: { dialBackoffMs: [20, 200], evictAfterMs: RETENTION_MS, durableWatermarkIntervalMs: 200 },
};
const grants = ['read default:*'];

let peers: SecurePeers;
beforeEach(() => {
  peers = new SecurePeers();
});
afterEach(() => peers.close());

const readLines = (peer: Peer): string[] => peers.read(peer, 'trustStore').split('\n');
const readStore = (peer: Peer): TrustStore =>
  new TrustStore(new KeyPair(peers.read(peer, 'key')), readLines(peer));
const listTokens = async (peer: Peer): Promise<string[]> => (await peer.tokens()).map(({ name }) => name);

/** With this retention time, presence records change too often to wait until the peers are in sync. */
async function openLinked(name: string, inviter: Peer): Promise<Peer> {
  const peer = await peers.open(name, CONFIG);
  const { invitation } = await inviter.invite();
  await peer.join(invitation);
  await eventually(`${name} is linked`, () => isLinked(peer, inviter));
  return peer;
}

/** Gives a stopped peer the admissions of keys that never come online. */
function admitVanishing(peer: Peer, times: readonly number[]): void {
  const store = readStore(peer);
  const lines = times.map((at, i) =>
    store.declare({ kind: 'admit', subject: computeDigest(`${i}`), name: 'gone', at }),
  );
  appendFileSync(getKeyFilePaths(join(peers.folder, peer.name)).trustStore, `\n${lines.join('\n')}`);
}

test('ended tokens leave the disk, and a revoked one does not return with an old peer', async () => {
  const a = await peers.open('a', CONFIG);
  await openLinked('b', a);
  await a.createToken('live', { grants });
  await a.createToken('revoked', { grants });
  const old = await openLinked('old', a);
  await eventually('the old peer has the tokens', async () => (await listTokens(old)).length === 2);
  await old.close();
  await a.revokeToken('revoked');
  await Promise.all(Array.from({ length: 31 }, () => a.createToken('job', { grants, ttlMs: 1 })));
  await eventually('one token remains on disk', () => readStore(a).state.all('token').length === 1);
  const returned = await peers.open('old', CONFIG);
  await eventually('the old peer has the purge', async () => (await listTokens(returned)).join() === 'live');
  expect(await listTokens(a)).toEqual(['live']);
});

test('a departed key is forgotten, while its token, its bucket and the cluster fingerprint stay', async () => {
  const gone = await peers.open('gone', CONFIG);
  await gone.createToken('live', { grants });
  await gone.createBucket('orders');
  let a = await openLinked('a', gone);
  await eventually('a has the token', async () => (await listTokens(a)).length === 1);
  await gone.close();
  await a.close();
  const oldFingerprint = formatClusterFingerprint(readStore(a));
  const now = Date.now();
  admitVanishing(a, [...Array<number>(40).fill(now), ...Array<number>(64).fill(now + RETENTION_MS / 2)]);
  a = await peers.open('a', CONFIG);
  await openLinked('b', a);
  const goneKey = readStore(gone).self;
  await eventually(
    'the key is forgotten',
    () => !readLines(a).some((line) => line.includes(`subject\\":\\"${goneKey}`)),
  );

  const c = await openLinked('c', a);
  await eventually('c has the token', async () => (await listTokens(c)).join() === 'live');
  await eventually('c has the bucket', async () => 'orders' in (await c.buckets()));
  for (const fingerprint of [oldFingerprint, formatClusterFingerprint(readStore(a))]) {
    const socket = await connectVerified(
      `https://127.0.0.1:${c.port}`,
      createFingerprintVerifier(fingerprint),
    );
    socket.destroy();
  }

  const returned = await peers.open('gone', CONFIG);
  const { invitation } = await a.invite();
  await expect(returned.join(invitation)).rejects.toMatchObject({ details: { refused: 'forgotten' } });
  await returned.close();
  rmSync(join(peers.folder, 'gone', 'keys'), { recursive: true });
  await openLinked('gone', a);

  const destination = await openDestination(join(peers.folder, 'backups/'));
  const restoreFrom = await destination.write(a.backup({ withKeys: true }));
  await Promise.all([a.close(), c.close()]);
  const cluster = { secretFile: peers.write('secret', computeDigest('secret')) };
  const rebuilt = await peers.open('rebuilt', { cluster }, { restoreFrom });
  expect(await listTokens(rebuilt)).toEqual(['live']);
  const guest = await peers.open('guest', { cluster, temporary: true, peers: [rebuilt.url] });
  await eventually('the guest has the token', async () => (await listTokens(guest)).join() === 'live');
});
