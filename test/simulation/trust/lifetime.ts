/** Long runs with one kind of churn. */
import assert from 'node:assert/strict';
import { Random } from '../../../src/model/base/random.ts';
import type { TrustStore } from '../../../src/model/security/trust-store.ts';
import { createClient, DAY_MS, TrustCluster } from './trust-cluster.ts';

const DAYS = 730;
const SKEW_MS = 3650 * DAY_MS;
const FAULT_INTERVAL_DAYS = 30;
/** Two admissions, a peer id and an eviction. */
const RECORDS_PER_KEY = 4;

/** The peak number of records in the first and in the second year. */
type Peaks = [number, number];

function checkClients({ online }: TrustCluster): void {
  for (const anchor of online) {
    const accepts = createClient(anchor);
    for (const server of online) assert(accepts(server), 'a client must accept each running peer');
  }
}

function runDays(
  cluster: TrustCluster,
  steps: number,
  step: (index: number) => void,
  injectFaults: () => void,
): Peaks {
  const sizes: number[] = [];
  let done = 0;
  for (let day = 1; day <= DAYS; day++) {
    if (day % FAULT_INTERVAL_DAYS === 0) injectFaults();
    while (done < (steps * day) / DAYS) step(done++);
    cluster.passDays(1);
    for (const store of cluster.online) cluster.skews.delete(store);
    sizes.push(Math.max(...[...cluster.online].map(({ size }) => size)));
  }
  const peaks: Peaks = [Math.max(...sizes.slice(0, DAYS / 2)), Math.max(...sizes.slice(DAYS / 2))];
  assert(
    peaks[1] < 1.25 * peaks[0],
    `the number of records must level off, but peaked at ${peaks.join(' and ')}`,
  );
  return peaks;
}

/** Nine tokens in ten expire, and the tenth is revoked. One peer is online only once a month. */
export function churnTokens(count: number): Peaks {
  const cluster = new TrustCluster();
  const { root } = cluster;
  const second = cluster.join();
  const sleeper = cluster.join();
  cluster.online.delete(sleeper);
  const live = cluster.issue(root);
  const revoked: string[] = [];
  const step = (index: number): void => {
    const issuer = index % 3 === 0 ? second : root;
    const isRevoked = index % 10 === 0;
    const token = cluster.issue(issuer, isRevoked ? undefined : DAY_MS);
    if (!isRevoked) return;
    // The sleeper has the token, but misses the revocation.
    sleeper.add(issuer.state.all('token').at(-1)?.json ?? '');
    cluster.revoke(issuer, token);
    revoked.push(token);
  };
  return runDays(cluster, count, step, () => {
    cluster.skews.set(second, -SKEW_MS);
    cluster.sweep([sleeper, root]);
    for (const { state } of [sleeper, root]) {
      assert(state.tokens.has(live), 'a live token must stay');
      assert(!revoked.some((token) => state.tokens.has(token)), 'a revoked token must not return');
    }
  });
}

/**
 * Replaces the oldest of three peers, so no key lasts. A third each are evicted, retire and vanish.
 * @returns the number of records at the end
 */
export function churnPeers(count: number): number {
  const random = Random.fromNumber(1);
  const cluster = new TrustCluster();
  const live = cluster.issue(cluster.root);
  const acceptsFromStart = createClient(cluster.root);
  const evicted: TrustStore[] = [];
  let newest = cluster.join(cluster.join());
  for (let index = 0; index < count; index++) {
    const [oldest = newest] = cluster.online;
    cluster.sync();
    if (index % 3 === 0) cluster.evict(newest, oldest);
    if (index % 3 === 1) cluster.evict(oldest, oldest);
    if (index % 30 === 0) evicted.push(oldest);
    cluster.copy(oldest, newest);
    cluster.online.delete(oldest);
    newest = cluster.join(newest, index % 2 === 0 ? 'invitation' : 'secret');
    cluster.now += DAY_MS;
    const old = random.pick(evicted) ?? cluster.root;
    assert.equal(cluster.meet(old, newest, 'secret'), 'evicted');
  }
  cluster.sync();
  checkClients(cluster);
  assert(acceptsFromStart(newest), 'a cluster fingerprint must not expire');
  assert.deepEqual([...newest.state.tokens.keys()], [live]);
  assert(newest.size <= RECORDS_PER_KEY * newest.state.admittedCount, `${newest.size} records are too many`);
  return newest.size;
}
