/** One scenario for each rule that reclaims catalog statements. */
import type { SimPeer } from '../../../simulator/sim-peer.js';
import { CATALOG_BUCKET } from '../../../src/model/base/ids.js';
import { countRanges } from '../../../src/model/placement/deleted-serials.js';
import { toStoredName } from '../../../src/model/placement/stored-names.js';
import { MIN_LATER_JOINS } from '../../../src/model/security/key-activity.js';
import { createTrustStore, REDEEMER } from '../security/handshake.js';
import { getKey, getTrustStore, invite } from '../security/secure-world.js';
import { BucketCluster, check, DAY_MS, getCatalog, listStatements } from './bucket-cluster.js';

type Scenario = (cluster: BucketCluster, a: SimPeer, b: SimPeer, c: SimPeer) => void;

/** More than the retention time. */
const LONG_DAYS = 9;
/** More than the revisions that a secure peer keeps. */
const MANY = 8;
/** The trust store forgets at least this many keys at a time. */
const EARLY_KEYS = 32;
/** Far more than four peers need to exchange a few records. */
const MAX_TRUST_MESSAGES = 500;

export const countStoredRanges = (peer: SimPeer): number =>
  listStatements(peer).reduce((sum, item) => sum + (item.kind === 'summary' ? countRanges(item) : 0), 0);

const COMMON: Record<string, Scenario> = {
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
    cluster.waitForAll('tombstones are collected', (peer) => peer.getBucket(CATALOG_BUCKET).tombstones === 0);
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
    cluster.expectStatements(cluster.isSecure ? 6 : 1);
  },

  'changing holders'(cluster, a) {
    const member = cluster.add('member');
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

const SECURE: Record<string, Scenario> = {
  'stolen key'(cluster, a, deceived, thief) {
    const placed = cluster.create(thief, 'placed');
    const deleted = cluster.create(deceived, 'deleted');
    cluster.run();
    cluster.isolate(a);
    cluster.evictKey(a, thief);
    for (let i = 0; i < MANY; i++) cluster.update(thief, placed, ['shop=thief']);
    cluster.delete(thief, deleted);
    cluster.run();
    cluster.cycle(deceived, 3);
    thief.crash();
    cluster.heal();
    cluster.expectLive(placed);
    cluster.passDays(LONG_DAYS);
    cluster.delete(a, cluster.create(deceived, 'other'));
    cluster.run();
    cluster.cycle(deceived, 1);
    cluster.run();
    cluster.expectLive(deleted);
  },

  'peer deceived for days'(cluster, a, _deceived, thief) {
    const bucket = cluster.create(thief, 'orders');
    const placed = cluster.create(thief, 'placed');
    cluster.run();
    cluster.isolate(a);
    cluster.evictKey(a, thief);
    cluster.delete(thief, bucket);
    for (let i = 0; i < MANY; i++) cluster.update(thief, placed, ['shop=thief']);
    cluster.run();
    thief.crash();
    cluster.passDays(2);
    cluster.heal();
    cluster.expectLive(placed);
    cluster.expectLive(bucket);
  },

  'deceived member'(cluster, a, b, thief) {
    b.leave();
    const member = cluster.add('member');
    const bucket = cluster.create(a, 'orders');
    cluster.run();
    cluster.isolate(thief);
    cluster.delete(thief, bucket);
    thief.crash();
    for (const { json } of getTrustStore(thief).records) getTrustStore(member).add(json);
    member.take({ kind: 'wake' });
    cluster.evictKey(a, thief);
    cluster.run();
    cluster.expectLive(bucket);
  },

  'late record at a member'(cluster, a) {
    let messages = 0;
    cluster.world.observer.delivered = (_from, _to, kind) => {
      if (kind === 'trust') messages++;
      check(messages <= MAX_TRUST_MESSAGES, 'a discarded record does not loop');
    };
    const member = cluster.add('member');
    const bucket = cluster.create(a, 'orders');
    const { catalogRecords } = getTrustStore(a).state;
    cluster.delete(a, bucket);
    cluster.expectDeleted(bucket);
    cluster.passDays(1);
    for (const { json } of catalogRecords) getTrustStore(member).add(json);
    member.take({ kind: 'wake' });
    cluster.run();
  },

  'two evictions of one key'(cluster, a, b, evicted) {
    const old = cluster.add();
    const deleted = cluster.create(a, 'deleted');
    const kept = cluster.create(a, 'kept');
    cluster.run();
    old.leave();
    cluster.delete(evicted, deleted);
    const placed = cluster.update(evicted, cluster.create(a, 'placed'), ['shop=lyon']);
    cluster.run();
    cluster.isolate(a);
    cluster.evictKey(a, evicted);
    cluster.delete(evicted, kept);
    for (let i = 0; i < MANY; i++) cluster.update(evicted, placed, ['shop=thief']);
    cluster.run();
    cluster.evictKey(b, evicted);
    evicted.crash();
    old.start();
    cluster.heal();
    cluster.expectDeleted(deleted);
    cluster.expectLive(placed);
    cluster.expectLive(kept);
  },

  'evictions of two keys'(cluster, a, b, first) {
    const second = cluster.add();
    const placed = cluster.update(first, cluster.create(a, 'placed'), ['shop=lyon']);
    cluster.run();
    cluster.isolate(a);
    cluster.evictKey(a, second);
    for (let i = 0; i < MANY; i++) cluster.update(second, placed, ['shop=thief']);
    cluster.run();
    cluster.evictKey(b, first);
    first.crash();
    second.crash();
    cluster.heal();
    cluster.expectLive(placed);
  },

  'forgotten signer'(cluster, a, b, departed) {
    const deleted = cluster.delete(departed, cluster.create(a, 'deleted'));
    const placed = cluster.update(departed, cluster.create(a, 'placed'), ['shop=lyon']);
    cluster.run();
    departed.leave();
    for (let i = 0; i < EARLY_KEYS + MIN_LATER_JOINS; i++) {
      if (i === EARLY_KEYS) cluster.passDays(LONG_DAYS);
      invite(a, createTrustStore(`later ${i}`), REDEEMER, Math.floor(cluster.world.time));
    }
    cluster.passDays(2 * LONG_DAYS);
    cluster.waitForAll(
      'the key is forgotten',
      (peer) => !getTrustStore(peer).state.wasAdmin(getKey(departed)),
    );
    // This eviction does not keep the summary that replaces the one of the forgotten key.
    const eviction = getTrustStore(a).state.buildEviction(getKey(b), Math.floor(cluster.world.time));
    cluster.delete(b, cluster.create(a, 'other'));
    cluster.passDays(2);
    cluster.waitForAll('few ranges remain', (peer) => countStoredRanges(peer) <= 2);
    b.crash();
    getTrustStore(a).declare(eviction);
    cluster.restartAll();
    cluster.expectDeleted(deleted);
    cluster.expectLive(placed);
  },

  'thief evicts itself'(cluster, thief, a, b) {
    const deleted = cluster.delete(thief, cluster.create(a, 'deleted'));
    cluster.run();
    thief.crash();
    cluster.evictKey(a, thief);
    const eviction = getTrustStore(thief).declare({
      kind: 'evict',
      subject: getKey(thief),
      kept: [getKey(a), getKey(b)],
    });
    getTrustStore(b).add(eviction);
    cluster.heal();
    cluster.expectDeleted(deleted);
  },
};

/** Each name is a mode and a scenario, such as `plain: old peer`. */
export const SCENARIO_NAMES = [
  ...Object.keys(COMMON).map((name) => `plain: ${name}`),
  ...Object.keys({ ...COMMON, ...SECURE }).map((name) => `secure: ${name}`),
];

/** Returns the failure, if there is one. */
export function runScenario(fullName: string, seed: number): string | undefined {
  const [mode, name = ''] = fullName.split(': ');
  const scenario = COMMON[name] ?? SECURE[name];
  if (!scenario) throw new Error(`unknown scenario '${fullName}'`);
  const cluster = new BucketCluster(seed, mode === 'secure');
  try {
    scenario(cluster, cluster.add(), cluster.add(), cluster.add());
    return undefined;
  } catch (error) {
    return String(error);
  }
}
