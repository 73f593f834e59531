import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../src/client/connect.js';
import type { ClusterStatus, Database } from '../../src/index.js';
import { getFinding, runDoctor, waitForCodes } from '../integration/doctor/helpers.js';
import { eventually } from '../tools/eventually.js';
import { CLI, Cluster, type TestPeer } from '../tools/test-peer.js';
import { findFreePorts } from '../tools/ports.js';
import { buildOld, buildPatched, findOldBuild, INCOMPATIBLE_RELEASE, NEXT_RELEASE } from './builds.js';

const PATIENT = { withinMs: 60_000, everyMs: 100 };
const BUCKETS = ['default', 'seats'] as const;
/** The errors that the cluster client may report while a peer or the leader is away. */
const TRANSIENT = [
  'OUTCOME_UNKNOWN',
  'TIMEOUT',
  'NOT_LEADER',
  'SESSION_BEHIND',
  'PEER_UNREACHABLE',
  'CATCHING_UP',
  'OVERLOADED',
  'QUORUM_NOT_REACHED',
];

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

/** Writes new keys to both buckets until it is stopped, and remembers which writes were acknowledged. */
class Load {
  readonly acknowledged = { default: [] as string[], seats: [] as string[] };
  readonly errorCodes: string[] = [];
  readonly #writers: Promise<void>[];
  #isStopped = false;

  constructor(db: Database) {
    this.#writers = BUCKETS.map(async (bucket) => {
      for (let i = 0; !this.#isStopped; i++) {
        await db.set(`k${i}`, `k${i}`, { bucket }).then(
          () => this.acknowledged[bucket].push(`k${i}`),
          (error: unknown) => this.errorCodes.push((error as { code: string }).code),
        );
        await sleep(5);
      }
    });
  }

  async waitForProgress(): Promise<void> {
    for (const keys of Object.values(this.acknowledged)) {
      const goal = keys.length + 20;
      await eventually('more writes are acknowledged', () => keys.length >= goal, PATIENT);
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#writers);
  }
}

/** Waits until each peer gets a status reply from all three, and sees all voters. */
async function waitForFullCluster(peers: readonly TestPeer[]): Promise<void> {
  for (const peer of peers) {
    await eventually(
      `${peer.name} sees the whole cluster`,
      async () => {
        const { peers: rows } = (await peer.value('clusterStatus', {})) as ClusterStatus;
        const isWhole = ({ status }: (typeof rows)[number]): boolean => {
          if (status?.links.length !== 2) return false;
          return status.buckets['seats']?.leadership?.failureTolerance === 1;
        };
        return rows.length === 3 && rows.every(isWhole);
      },
      PATIENT,
    );
  }
}

/** Follows docs/guides/upgrade.md from `from` to `to` and back, under load. */
async function upgradeAndRollBack(from: string, to: string): Promise<TestPeer[]> {
  const ports = await findFreePorts(3);
  const buckets = { seats: { policy: 'leader', voters: ports, forward: true } } as const;
  const peers = ports.map((port, i) => cluster.configure(`peer${i}`, { port, peers: ports, buckets }));
  for (const peer of peers) peer.build = from;
  await Promise.all(peers.map((peer) => peer.start()));
  await waitForFullCluster(peers);
  const ids = peers.map(({ id }) => id);
  const db = await connect({ endpoints: peers.map(({ url }) => url) });
  const load = new Load(db);
  try {
    await load.waitForProgress();
    for (const build of [to, from]) {
      for (const peer of peers) {
        await peer.kill('SIGTERM');
        peer.build = build;
        await peer.start();
        await waitForFullCluster(peers);
        await load.waitForProgress();
      }
    }
  } finally {
    await load.stop();
    await db.close();
  }
  expect(peers.map(({ id }) => id)).toEqual(ids);
  expect(load.errorCodes.filter((code) => !TRANSIENT.includes(code))).toEqual([]);
  for (const peer of peers) {
    expect(peer.log).not.toMatch(/PROTOCOL_MISMATCH|divergence|corrupt/);
    const reader = await connect(peer.url);
    try {
      for (const bucket of BUCKETS) {
        const keys = load.acknowledged[bucket];
        await eventually(
          `${peer.name} has every acknowledged write of ${bucket}`,
          async () => {
            const rows = await reader.entries({ bucket }).toArray();
            const found = new Map(rows.map(({ key, value }) => [key, value]));
            return keys.every((key) => found.get(key) === key);
          },
          PATIENT,
        );
      }
    } finally {
      await reader.close();
    }
  }
  return peers;
}

test('a rolling upgrade from this build to a simulated next release, and back, loses no write', async () => {
  const nextRelease = await buildPatched(join(cluster.folder, 'next'), NEXT_RELEASE);
  const peers = await upgradeAndRollBack(CLI, nextRelease);
  for (const peer of peers) expect(peer.log).toContain('added-message');
}, 300_000);

const OLD_BUILD = findOldBuild();
const testWithOldBuild = OLD_BUILD === undefined ? test.skip : test;

testWithOldBuild(
  `a rolling upgrade from an older build (${OLD_BUILD ?? 'none found'}), and back, loses no write`,
  async () => {
    const oldCli = buildOld(join(cluster.folder, 'old'), OLD_BUILD ?? '');
    await upgradeAndRollBack(oldCli, CLI);
  },
  900_000,
);

const readLog = ({ dataDir }: TestPeer): string[] =>
  readdirSync(dataDir)
    .filter((name) => /^\d/.test(name))
    .map((name) => `${name} ${readFileSync(join(dataDir, name), 'hex')}`);

test('a build with no common protocol or log format is refused by name, and changes no data', async () => {
  const [currentPort = 0, newerPort = 0] = await findFreePorts(2);
  const current = await cluster.start('current', { port: currentPort, peers: [newerPort] });
  const newer = cluster.configure('newer', { port: newerPort, peers: [currentPort] });
  newer.build = await buildPatched(join(cluster.folder, 'incompatible'), INCOMPATIBLE_RELEASE);
  await current.set('k', 'current');
  await newer.start();
  await newer.set('k', 'newer');
  for (const peer of [current, newer]) {
    await eventually('the refusal is logged', () =>
      /supports protocol.*PROTOCOL_MISMATCH|PROTOCOL_MISMATCH.*supports protocol/.test(peer.log),
    );
  }
  const report = await waitForCodes(
    current,
    'PARTITION',
    'PEER_NOT_READY',
    'PEER_REFUSED',
    'PROTOCOL_MISMATCH',
    'VERSIONS_DIFFER',
  );
  expect(getFinding(report, 'PROTOCOL_MISMATCH')?.message).toMatch(/^current supports .* but newer needs/);
  expect(await current.get('k')).toBe('current');
  expect(await newer.get('k')).toBe('newer');

  await newer.kill('SIGTERM');
  const incompatible = newer.build;
  const before = readLog(newer);
  newer.build = CLI;
  await expect(newer.start()).rejects.toThrow(/has format \d+, but this version .*run the newer version/);
  const offlineReport = await runDoctor([newer.config]);
  expect(getFinding(offlineReport, 'DATA_DIR_UNUSABLE')?.message).toContain('has format');
  expect(readLog(newer)).toEqual(before);
  newer.build = incompatible;
  await newer.start();
  expect(await newer.get('k')).toBe('newer');
}, 120_000);
