import { afterEach, expect, test } from '@jest/globals';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { openDestination } from '../../../src/backup/targets/locations.ts';
import type { Peer } from '../../../src/index.ts';
import { computeDigest } from '../../../src/model/security/key-fingerprint.ts';
import { MAX_PERMANENT_PEERS, TrustStore } from '../../../src/model/security/trust-store.ts';
import { getEvictionPin } from '../../../src/protocol/membership-proof.ts';
import { getKeyFilePaths } from '../../../src/security/key-files.ts';
import { KeyPair } from '../../../src/security/key-pair.ts';
import { createFingerprintVerifier } from '../../../src/security/server-verification/fingerprint-verifier.ts';
import { connectVerified } from '../../../src/security/server-verification/pinning-agent.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { isLinked } from '../../tools/wait-until-linked.ts';

/** The longest name makes the largest records. */
const name = 'n'.repeat(64);
const SLOWLY = { withinMs: 60_000, everyMs: 250 };
/** The test signs and verifies thousands of records, often beside other tests. */
const TIMEOUT_MS = 300_000;

const peers = new PeerFixture(SECURE);
afterEach(() => peers.close());

const readKey = (peer: Peer): TrustStore => new TrustStore(new KeyPair(peers.read(peer, 'key')));

function appendRecords(peer: Peer, lines: readonly string[]): void {
  appendFileSync(getKeyFilePaths(join(peers.folder, peer.name)).trustStore, `\n${lines.join('\n')}`);
}

/** The records of a chain from `first` to `last`, in which each key has invited the next and was evicted by it. */
function buildChain(first: TrustStore, last: TrustStore): { lines: string[]; pins: string[] } {
  const evicted = Array.from({ length: MAX_PERMANENT_PEERS - 2 }, () => new TrustStore(new KeyPair()));
  const chain = [first, ...evicted, last];
  const lines: string[] = [];
  const pins: string[] = [];
  for (const [index, key] of chain.entries()) {
    const next = chain[index + 1];
    if (!next) break;
    lines.push(key.declare({ kind: 'admit', subject: next.self, name, labels: {}, at: Date.now() }));
    lines.push(next.declare({ kind: 'admit', subject: key.self, name, url: 'http://127.0.0.1:1' }));
    const previous = chain[index - 1];
    if (!previous) continue;
    const eviction = { subject: key.self, kept: [previous.self, next.self] };
    lines.push(key.declare({ kind: 'peer', subject: key.self.slice(0, 21) }));
    lines.push(next.declare({ kind: 'evict', ...eviction, records: [] }));
    pins.push(getEvictionPin(eviction));
  }
  return { lines, pins };
}

async function listWarnedTables(peer: Peer): Promise<string[]> {
  const { limitWarnings = [] } = await peer.status();
  return limitWarnings.map(({ table }) => table);
}

test(
  'a full cluster links, replicates and evicts, and a rebuild with new keys starts the count again',
  async () => {
    const cluster = { secretFile: peers.write('secret', computeDigest('secret')) };
    let a = await peers.open('a');
    let b = await peers.open('b');
    await Promise.all([a.close(), b.close()]);
    const { lines, pins } = buildChain(readKey(a), readKey(b));
    appendRecords(a, lines);
    // The peer `b` has only the admissions, so the other records must replicate.
    appendRecords(
      b,
      lines.filter((line) => line.includes('\\"admit\\"')),
    );
    a = await peers.open('a', { cluster });
    b = await peers.open('b', { peers: [a.url], gossip: { discovery: false } });
    await a.set('city', 'Lyon');
    await eventually('b has the value', async () => (await b.get('city')) === 'Lyon', SLOWLY);
    const hasAllRecords = (): boolean => peers.read(b, 'trustStore').split('\n').length >= lines.length;
    await eventually('b has all records', hasAllRecords, SLOWLY);
    expect(await listWarnedTables(a)).toContain('permanent_peers');

    const verifier = createFingerprintVerifier(['cluster', readKey(a).self, ...pins].join('.'));
    const socket = await connectVerified(`https://127.0.0.1:${b.port}`, verifier);
    socket.destroy();

    const refused = await peers.open('refused');
    const recordsBefore = peers.read(a, 'trustStore');
    const { invitation } = await a.invite();
    await expect(refused.join(invitation)).rejects.toMatchObject({
      code: 'LIMIT_REACHED',
      hint: expect.stringContaining('rebuild the cluster with new keys'),
    });
    expect(peers.read(a, 'trustStore')).toBe(recordsBefore);
    expect(await refused.getPeers()).toEqual([]);

    const withSecret = await peers.open('with-secret', { cluster, peers: [a.url] });
    const hasNamedFailure = async (): Promise<boolean> =>
      (await withSecret.getPeers()).some(({ failure }) => failure?.cause === 'LIMIT_REACHED');
    await eventually('the peer with the secret is refused', hasNamedFailure);
    await withSecret.close();

    const guest = await peers.open('guest', { cluster, temporary: true, peers: [a.url] });
    await eventually('the guest has the value', async () => (await guest.get('city')) === 'Lyon', SLOWLY);
    await guest.close();

    await a.removePeer(readKey(b).self, { evict: true });
    await eventually('b is cut off', async () => !(await isLinked(a, b)));

    const destination = await openDestination(join(peers.folder, 'backups/'));
    const restoreFrom = await destination.write(a.backup());
    await Promise.all([a.close(), b.close()]);
    const rebuilt = await peers.open('rebuilt', {}, { restoreFrom });
    const newcomer = await peers.openInvited('newcomer', rebuilt);
    await eventually('the new peer has the value', async () => (await newcomer.get('city')) === 'Lyon');
    expect(await listWarnedTables(rebuilt)).toEqual([]);
  },
  TIMEOUT_MS,
);

test(
  'a peer that has invited all other keys can be evicted, and they stay members',
  async () => {
    let founder = await peers.open('founder');
    const a = await peers.openInvited('a', founder);
    await founder.close();
    const key = readKey(founder);
    const invitations = Array.from({ length: MAX_PERMANENT_PEERS - 3 }, (_, index) =>
      key.declare({ kind: 'admit', subject: computeDigest(`${index}`), name, labels: {}, at: 1 }),
    );
    appendRecords(founder, invitations);
    founder = await peers.open('founder');
    // The last peer receives the names of all members in its handshake.
    const last = await peers.openInvited('last', founder);
    const countPeers = async (peer: Peer): Promise<number> => (await peer.getPeers()).length;
    await eventually('a and last are linked', () => isLinked(a, last), SLOWLY);
    await a.removePeer(key.self, { evict: true });
    const hasEviction = async (): Promise<boolean> => (await countPeers(last)) === MAX_PERMANENT_PEERS - 2;
    await eventually('last has the eviction', hasEviction, SLOWLY);
    expect(await isLinked(a, last)).toBe(true);
  },
  TIMEOUT_MS,
);
