/** Follows docs/guides/deploy.md under load. Every client is one of the last release. The tests run in order. */
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { join } from 'node:path';
import type { Database } from '../../../src/index.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { cli, type TestPeer } from '../../tools/test-peer.ts';
import { type Build, CURRENT_BUILD } from '../build.ts';
import { buildLastRelease } from '../build-release.ts';
import { expectFeatures, expectNoAlarm } from '../sample/expectations.ts';
import { type Notes, readErrorCode } from '../sample/feature.ts';
import { PATIENT, SampleCluster, waitForSync } from '../sample/sample-cluster.ts';
import { readRows, type Rows, waitForBuckets } from '../sample/values.ts';
import { Load, LOAD_BUCKETS, LOAD_PREFIX } from './load.ts';
import { ALL_FEATURES, startRelease } from './release-cluster.ts';

/** The errors that the cluster client may report while a peer or the leader is away. */
const TRANSIENT = new Set([
  'OUTCOME_UNKNOWN',
  'TIMEOUT',
  'NOT_LEADER',
  'SESSION_BEHIND',
  'PEER_UNREACHABLE',
  'CATCHING_UP',
]);
/** The findings of `doctor` that the guide allows, and those that depend on the machine. */
const EXPECTED_FINDINGS = /VERSIONS_DIFFER|SLOW|BLOCKED|STALLED|DISK_LOW/;
const BUCKET = { bucket: 'features' };
const RELEASE = buildLastRelease();
jest.setTimeout(300_000);

const cluster = new SampleCluster();
let notes: Notes;
let rows: Rows;
/** A client of the first peer, and one of the second. */
let db: Database;
let other: Database;

beforeAll(async () => {
  const [written, dbs] = await startRelease(cluster, RELEASE);
  notes = written;
  rows = await readRows(dbs[0] as Database);
});
afterAll(() => cluster.stop());

async function listFindings(build: Build, peer: TestPeer): Promise<string[]> {
  const { stdout } = await cli([peer.config, 'doctor', '--json'], { build: build.cli });
  const { findings } = JSON.parse(stdout) as { findings: { code: string; severity: string }[] };
  const codes = findings.filter(({ severity }) => severity !== 'skipped').map(({ code }) => code);
  return codes.filter((code) => !EXPECTED_FINDINGS.test(code));
}

/** Checks that the writes and messages of each peer reach the others, whatever their builds. */
async function expectExchange(step: string): Promise<void> {
  const dbs = await cluster.connectEach(RELEASE, cluster.peers);
  await waitForBuckets(dbs);
  for (const [i, writer] of dbs.entries()) {
    const key = `${step}.${i}`;
    const reader = dbs[(i + 1) % dbs.length] as Database;
    await using messages = reader.subscribe('steps', { signal: AbortSignal.timeout(PATIENT.withinMs) });
    await messages.ready;
    await writer.publish('steps', key);
    expect((await messages.next()).value).toMatchObject({ message: key });
    await writer.set(key, 1, { ...BUCKET, acks: 3 });
    expect(await reader.get(key, BUCKET)).toBe(1);
  }
  await Promise.all(dbs.map((client) => client.close()));
}

async function replacePeers(build: Build, load: Load): Promise<void> {
  for (const peer of cluster.peers) {
    const { id } = peer;
    await peer.kill('SIGTERM');
    await cluster.startWith(build, peer);
    expect(peer.id).toBe(id);
    await cluster.run(build, peer, 'wait', '--synced', '--timeout', '30000');
    await expectExchange(`${build === RELEASE ? 'back' : 'forth'}-${peer.name}`);
    await eventuallyPasses('doctor finds nothing', async () =>
      expect(await listFindings(build, peer)).toEqual([]),
    );
    await load.waitForProgress();
  }
}

/** Replaces one peer at a time, and checks that no write is lost and that a view follows all of them. */
async function roll(build: Build): Promise<void> {
  await cluster.closeClients();
  const client = await cluster.connect(RELEASE, cluster.peers);
  for (const bucket of LOAD_BUCKETS) await client.clear({ bucket, prefix: LOAD_PREFIX });
  const view = client.view({ prefix: LOAD_PREFIX });
  const load = new Load(client);
  await replacePeers(build, load).finally(() => load.stop());
  expect([...load.errorCodes.difference(TRANSIENT)]).toEqual([]);
  const isViewWhole = (): boolean => load.acknowledged.default.every((key) => view.get(key) !== undefined);
  await eventually('the view has every write', isViewWhole, PATIENT);
  await client.close();

  const dbs = await cluster.connectEach(RELEASE, cluster.peers);
  await waitForSync(dbs);
  for (const reader of dbs) {
    const found = Object.entries(await readRows(reader));
    expect(Object.fromEntries(found.filter(([name]) => !name.includes(LOAD_PREFIX)))).toEqual(rows);
    for (const bucket of LOAD_BUCKETS) {
      const keys = await reader.keys({ bucket, prefix: LOAD_PREFIX }).toArray();
      expect([...new Set(load.acknowledged[bucket]).difference(new Set(keys))]).toEqual([]);
    }
  }
  expectNoAlarm(cluster.peers);
  [db, other] = dbs as [Database, Database];
}

const inTime = (): { signal: AbortSignal } => ({ signal: AbortSignal.timeout(20_000) });

test('a rolling upgrade loses no write, and each mix of builds replicates', () => roll(CURRENT_BUILD));

test('the old client finds the state of each feature and adapter', async () => {
  const [peer] = cluster.peers as [TestPeer];
  await expectFeatures(ALL_FEATURES, { build: RELEASE, db, peer, cluster }, notes);
});

test('the old client watches a key', async () => {
  await using changes = db.watch({ ...BUCKET, prefix: 'watched', ...inTime() });
  const change = changes.next();
  await db.set('watched', 7, BUCKET);
  expect((await change).value).toMatchObject({ key: 'watched', value: 7 });
});

test.each(['features', 'locks', 'shards'])('the old client keeps a view of the bucket %s', async (bucket) => {
  const prefix = `${LOAD_PREFIX}viewed`;
  await db.set(`${prefix}1`, 1, { bucket });
  const view = db.view({ bucket, prefix });
  await eventually('the view has loaded', () => view.get(`${prefix}1`));
  await other.set(`${prefix}2`, 2, { bucket });
  await eventually('the view has changed', () => view.get(`${prefix}2`));
  expect(view.getSnapshot().status).toBe('live');
});

test('the cache of the old client follows a change', async () => {
  const cached = await cluster.connect(RELEASE, cluster.peers, { cache: [{ ...BUCKET, prefix: 'cached' }] });
  await cached.set('cached', 'old', BUCKET);
  await eventually('the value is cached', async () => {
    await cached.get('cached', BUCKET);
    return cached.cacheStats().some(({ hits }) => hits > 0);
  });
  await other.set('cached', 'new', BUCKET);
  await eventually('the cache has the new value', async () => (await cached.get('cached', BUCKET)) === 'new');
});

test('the old client owns an ephemeral key, fills a cache, and gets the code of an error', async () => {
  await db.set('ephemeral', 1, { ...BUCKET, ephemeral: true });
  await eventually('the other peer has the key', () => other.has('ephemeral', BUCKET));
  expect(await db.getOrSet('filled', () => 2, BUCKET)).toBe(2);
  expect(await readErrorCode(db.set('empty', 0, { bucket: 'first' }))).toBe('EXISTS');
});

test.each([
  ['get text', 'Zoé'],
  ['status', 'peer1'],
  ['status --cluster', 'peer3'],
  ['getPeers', 'peer2'],
])('the old command line runs %s', async (command, expected) => {
  expect(await cluster.run(RELEASE, cluster.peers[0] as TestPeer, ...command.split(' '))).toContain(expected);
});

test('the old command line takes a backup that it can verify', async () => {
  const [peer] = cluster.peers as [TestPeer];
  const file = join(cluster.folder, 'old.backup');
  await cluster.run(RELEASE, peer, 'backup', 'create', file);
  expect((await cli(['backup', 'verify', file], { build: RELEASE.cli })).code).toBe(0);
});

test('a rollback loses no write either', () => roll(RELEASE));
