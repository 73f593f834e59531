/** Lets a release write a sample of each stored format. `frozen.real.test.ts` opens them with the current build. */
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Database } from '../../src/index.ts';
import { findFreePorts } from '../tools/ports.ts';
import type { TestPeer } from '../tools/test-peer.ts';
import type { Build } from './build.ts';
import { ADAPTER_FEATURES } from './sample/adapter-features.ts';
import { saveBrowserCopy, writeBrowserCopy } from './sample/browser-copy.ts';
import { type Notes, writeFeatures } from './sample/feature.ts';
import { LASTING_FEATURES } from './sample/peer-features.ts';
import { type Credentials, SampleCluster, waitForSync } from './sample/sample-cluster.ts';
import {
  createBuckets,
  listConfigBuckets,
  PLACED_LABELS,
  readRows,
  type Rows,
  writeValues,
} from './sample/values.ts';

/** The file `content.json` of a frozen release. */
export interface FrozenContent {
  readonly peerId: string;
  readonly credentials: Credentials;
  readonly rows: Rows;
  readonly notes: Notes;
}

export const LONE_PEER_CONFIG = { labels: PLACED_LABELS, buckets: listConfigBuckets(1) };
const LARGE_BYTES = 5000;

/** Gives the trust records an admission and an eviction. Returns the evicted peer, which has stopped. */
async function admitAndEvict(build: Build, cluster: SampleCluster, db: Database): Promise<TestPeer> {
  const [member] = cluster.peers as [TestPeer];
  const [port = 0] = await findFreePorts(1);
  const evicted = cluster.configureMember('evicted', { port, peers: [new URL(member.url).host] });
  await cluster.startWith(build, evicted);
  await cluster.run(build, evicted, 'set', 'from an evicted peer', '1', '--acks', '2');
  await evicted.kill('SIGTERM');
  await db.removePeer(evicted.id, { evict: true });
  return evicted;
}

export async function freezeRelease(build: Build, folder: string): Promise<void> {
  const cluster = new SampleCluster();
  try {
    const [port = 0] = await findFreePorts(1);
    const peer = cluster.configureMember('member', { port, ...LONE_PEER_CONFIG });
    await cluster.startWith(build, peer);
    await cluster.createCredentials(build, peer);
    const db = await cluster.connect(build, [peer]);
    const evicted = await admitAndEvict(build, cluster, db);
    await createBuckets([db]);
    await writeValues([db], LARGE_BYTES);
    const caller = { build, db, peer, cluster };
    const notes = await writeFeatures([...LASTING_FEATURES, ...ADAPTER_FEATURES], caller);
    await writeBrowserCopy(caller);
    await waitForSync([db]);

    mkdirSync(folder);
    const rows = await readRows(db);
    const content: FrozenContent = { peerId: peer.id, credentials: cluster.credentials, rows, notes };
    writeFileSync(join(folder, 'content.json'), `${JSON.stringify(content, null, 2)}\n`);
    writeFileSync(join(folder, 'browser-copy.v8'), await saveBrowserCopy());
    await cluster.run(build, peer, 'backup', 'create', join(folder, 'sample.backup'), '--with-keys');
    await cluster.run(build, peer, 'export', join(folder, 'sample.ndjson'));
    await cluster.closeClients();
    await peer.kill('SIGTERM');
    for (const { name, dataDir } of [peer, evicted]) {
      const filter = (path: string): boolean => basename(path) !== '.gitignore';
      cpSync(dataDir, join(folder, name), { recursive: true, filter });
    }
  } finally {
    await cluster.stop();
  }
}
