/** The current build opens the data directories of a whole cluster of the last release. */
import { afterEach, expect, test } from '@jest/globals';
import type { Database } from '../../../src/index.ts';
import type { TestPeer } from '../../tools/test-peer.ts';
import { CURRENT_BUILD } from '../build.ts';
import { buildLastRelease } from '../build-release.ts';
import { expectFeatures, expectNoAlarm, startCurrent } from '../sample/expectations.ts';
import { SampleCluster, waitForSync } from '../sample/sample-cluster.ts';
import { readRows, waitForBuckets } from '../sample/values.ts';
import { ALL_FEATURES, startRelease } from './release-cluster.ts';

/** A lone peer lacks some shards, and shows the last writes of a leader bucket only when a leader confirms them. */
const LOCAL_BUCKETS = ['default', 'first', 'carts', 'hits', 'tags', 'later', 'placed'];
const RELEASE = buildLastRelease();

let cluster: SampleCluster;
afterEach(() => cluster.stop());

test.each(['SIGTERM', 'SIGKILL'] as const)(
  'the data is whole after a stop with %s',
  async (signal) => {
    cluster = new SampleCluster();
    const [notes, oldClients] = await startRelease(cluster, RELEASE);
    const [first, second, third] = cluster.peers as [TestPeer, TestPeer, TestPeer];
    const [oldClient] = oldClients as [Database];
    const ids = cluster.peers.map(({ id }) => id);
    const rows = await readRows(oldClient);
    const localRows = await readRows(oldClient, LOCAL_BUCKETS);
    await cluster.closeClients();
    await Promise.all(cluster.peers.map((peer) => peer.kill(signal)));
    await cluster.run(RELEASE, second, 'compact');
    for (const peer of cluster.peers) await cluster.run(CURRENT_BUILD, peer, 'verify', '--store');

    // The first peer starts alone, so that replication cannot hide a loss.
    const alone = await startCurrent(cluster, first);
    expect(await readRows(alone.db, LOCAL_BUCKETS)).toEqual(localRows);

    const others = await Promise.all([second, third].map((peer) => startCurrent(cluster, peer)));
    const dbs = [alone, ...others].map(({ db }) => db);
    await waitForBuckets(dbs);
    await waitForSync(dbs);
    expect(cluster.peers.map(({ id }) => id)).toEqual(ids);
    for (const db of dbs) expect(await readRows(db)).toEqual(rows);
    await expectFeatures(ALL_FEATURES, others[1] ?? alone, notes);
    expectNoAlarm(cluster.peers);
  },
  300_000,
);
