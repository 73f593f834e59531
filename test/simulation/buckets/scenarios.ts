/** One scenario for each rule that reclaims catalog statements. */
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { CATALOG_BUCKET } from '../../../src/model/base/ids.ts';
import { countRanges } from '../../../src/model/placement/deleted-serials.ts';
import { toStoredName } from '../../../src/model/placement/stored-names.ts';
import { BucketCluster, check, DAY_MS, getCatalog, listStatements } from './bucket-cluster.ts';

type Scenario = (cluster: BucketCluster, a: SimPeer, b: SimPeer, c: SimPeer) => void;

/** More than the retention time. */
const LONG_DAYS = 9;
const MANY = 8;

export const countStoredRanges = (peer: SimPeer): number =>
  listStatements(peer).reduce((sum, item) => sum + (item.kind === 'summary' ? countRanges(item) : 0), 0);

const SCENARIOS: Record<string, Scenario> = {
  'old peer'(cluster, a, _b, old) {
    const bucket = cluster.create(a, 'orders', 2);
    cluster.run();
    cluster.isolate(old);
    cluster.change(old, { do: 'update', name: bucket.name, id: bucket.id, replicas: 3 });
    cluster.run();
    old.leave();
    cluster.delete(a, bucket);
    cluster.cycle(a, MANY);
    cluster.passDays(LONG_DAYS);
    cluster.waitForAll(
      'tombstones are collected',
      (peer) => peer.getBucket(CATALOG_BUCKET).collectable === 0,
    );
    cluster.restartAll();
    old.options.skewMs = -LONG_DAYS * DAY_MS;
    old.start();
    cluster.heal();
    check(!getCatalog(a).get(bucket), 'the bucket stays deleted');
    old.options.skewMs = 0;
    cluster.expectDeleted(bucket);
    cluster.run(30_000);
    cluster.cycle(a, 1);
    cluster.expectStatements(2);
  },

  'long partition'(cluster, a, b) {
    const before = cluster.create(a, 'before');
    cluster.run();
    cluster.isolate(a);
    const bucket = cluster.create(a, 'orders');
    cluster.cycle(a, 2);
    cluster.delete(b, before);
    cluster.cycle(b, MANY);
    cluster.passDays(LONG_DAYS);
    cluster.heal();
    cluster.expectLive(bucket);
    cluster.expectDeleted(before);
  },

  'rolled-back disk'(cluster, a) {
    cluster.cycle(a, 1);
    a.leave();
    a.backUp();
    a.start();
    cluster.cycle(a, MANY);
    cluster.run();
    cluster.isolate(a);
    a.restore(true);
    a.start();
    const bucket = cluster.create(a, 'orders');
    cluster.heal();
    cluster.expectLive(bucket);
  },

  'lost statements'(cluster, a) {
    cluster.cycle(a, 1);
    const bucket = cluster.create(a, 'orders');
    const stored = toStoredName(bucket);
    a.write(stored, { key: 'k', value: '1' });
    cluster.cycle(a, 1);
    for (const { key, value } of [...a.view.cells(CATALOG_BUCKET, {})].flat()) {
      if (value?.includes('orders')) a.write(CATALOG_BUCKET, { key, value: null });
    }
    cluster.run();
    cluster.restartAll();
    cluster.run();
    check(a.view.get(stored, 'k').length > 0, 'the data survives');
  },

  'many updates'(cluster, a, _b, old) {
    let bucket = cluster.create(a, 'orders');
    cluster.run();
    old.leave();
    for (let i = 0; i < MANY; i++) bucket = cluster.update(a, bucket, [`shop=s${i}`]);
    cluster.passDays(LONG_DAYS);
    old.start();
    cluster.expectLive(bucket);
    cluster.expectStatements(1);
  },

  'changing holders'(cluster, a) {
    const member = cluster.add();
    const bucket = cluster.create(a, 'events', 2);
    const isHolder = (peer: SimPeer): boolean =>
      getCatalog(peer).getLayout(bucket)?.peers.includes(member.replica.peerId) ?? false;
    for (let i = 0; i < MANY; i++) {
      cluster.waitForAll('the member gets a shard', isHolder);
      member.take({ kind: 'vacate' });
      cluster.waitForAll('the shard moves', (peer) => !isHolder(peer));
      member.leave();
      member.start();
    }
    cluster.expectStatements(4);
  },

  'alternating deleters'(cluster, a, b) {
    for (let i = 0; i < 2 * MANY; i++) cluster.delete(i % 2 ? a : b, cluster.create(a, `job${i}`));
    for (let round = 0; round < 2; round++) {
      cluster.passDays(LONG_DAYS);
      cluster.cycle(a, 1);
      cluster.cycle(b, 1);
    }
    cluster.waitForAll('few ranges remain', (peer) => countStoredRanges(peer) <= 4);
  },

  'corrected clock'(cluster, a, b, c) {
    b.leave();
    c.leave();
    cluster.restartAll();
    a.options.skewMs = DAY_MS;
    const bucket = cluster.create(a, 'orders');
    a.options.skewMs = 0;
    b.start();
    cluster.run(30_000);
    cluster.delete(a, bucket);
    cluster.expectDeleted(bucket);
  },
};

export const SCENARIO_NAMES = Object.keys(SCENARIOS);

/** Returns the failure, if there is one. */
export function runScenario(name: string, seed: number): string | undefined {
  const scenario = SCENARIOS[name];
  if (!scenario) throw new Error(`unknown scenario '${name}'`);
  const cluster = new BucketCluster(seed);
  try {
    scenario(cluster, cluster.add(), cluster.add(), cluster.add());
    return undefined;
  } catch (error) {
    return String(error);
  }
}
