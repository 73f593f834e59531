/** Three secure peers of the last release, with every kind of data. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ConnectorStatus, Database } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import type { TestPeer } from '../../tools/test-peer.ts';
import type { Build } from '../build.ts';
import { ADAPTER_FEATURES } from '../sample/adapter-features.ts';
import { type Caller, type Feature, type Notes, writeFeatures } from '../sample/feature.ts';
import { EXPIRING_FEATURES, LASTING_FEATURES } from '../sample/peer-features.ts';
import { PATIENT, type SampleCluster, waitForSync } from '../sample/sample-cluster.ts';
import { createBuckets, listConfigBuckets, PLACED_LABELS, writeValues } from '../sample/values.ts';

const LARGE_BYTES = 700_000;
/** An election on a busy machine would fail a write of the samples. */
const LEADER = { electionTimeoutMs: 2500 };
const SINK_FILE = 'delivered.txt';
const SINK_MODULE = `import { appendFileSync } from 'node:fs';
export default ({ file }) => ({
  write: async ({ records }) => appendFileSync(file, records.map(({ key }) => key + '\\n').join('')),
});`;

async function deliver({ db, cluster }: Caller, key: string): Promise<string[]> {
  const readDelivered = (): string[] => readFileSync(join(cluster.folder, SINK_FILE), 'utf8').split('\n');
  await db.set(key, 1, { bucket: 'features' });
  await eventually(`the connector delivers ${key}`, () => readDelivered().includes(key), PATIENT);
  return readDelivered();
}

const connectorCheckpoint: Feature = {
  name: 'the checkpoint of a connector',
  async write(caller) {
    await deliver(caller, 'copied:early');
    const isStored = async (): Promise<boolean> => {
      const list = await caller.cluster.run(caller.build, caller.peer, 'connector', 'list', '--json');
      const [{ delivered, lagMs }] = JSON.parse(list) as [ConnectorStatus];
      return delivered > 0 && lagMs === 0;
    };
    await eventually('the connector has stored its checkpoint', isStored, PATIENT);
  },
  read: async (caller) =>
    (await deliver(caller, 'copied:late')).filter((key) => key === 'copied:early').length,
  expected: 1,
};

export const ALL_FEATURES = [
  connectorCheckpoint,
  ...LASTING_FEATURES,
  ...EXPIRING_FEATURES,
  ...ADAPTER_FEATURES,
];

/** Returns the notes of the features, and a client of the release for each peer. */
export async function startRelease(cluster: SampleCluster, build: Build): Promise<[Notes, Database[]]> {
  const ports = await findFreePorts(3);
  writeFileSync(join(cluster.folder, 'sink.mjs'), SINK_MODULE);
  const to = {
    type: 'module',
    module: './sink.mjs',
    options: { file: join(cluster.folder, SINK_FILE) },
  } as const;
  const connectors = { copy: { from: { bucket: 'features', prefix: 'copied:' }, lockTtlMs: 3000, to } };
  const peers = ports.map((port, i) => {
    const labels = i < 2 ? PLACED_LABELS : {};
    const config = { port, peers: ports, labels, buckets: listConfigBuckets(3), leader: LEADER, connectors };
    return cluster.configureMember(`peer${i + 1}`, config);
  });
  await Promise.all(peers.map((peer) => cluster.startWith(build, peer)));
  const [peer] = peers as [TestPeer];
  await cluster.run(build, peer, 'wait', '--synced', '--timeout', String(PATIENT.withinMs));
  await cluster.createCredentials(build, peer);
  const dbs = await cluster.connectEach(build, peers);
  await waitForSync(dbs);
  await createBuckets(dbs);
  await writeValues(dbs, LARGE_BYTES);
  const notes = await writeFeatures(ALL_FEATURES, { build, db: dbs[0] as Database, peer, cluster });
  await waitForSync(dbs);
  return [notes, dbs];
}
