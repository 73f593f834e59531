/** Two years of one kind of churn. Each run returns the highest number of records that a peer held. */
import assert from 'node:assert/strict';
import { Random } from '../../../src/model/base/random.js';
import type { TrustStore } from '../../../src/model/security/trust-store.js';
import { createClient } from './client-scenarios.js';
import { DAY_MS, TrustCluster } from './trust-cluster.js';

const DAYS = 730;
const SKEW_MS = 3650 * DAY_MS;
const FAULT_INTERVAL_DAYS = 30;

/** The peak number of records in the first and in the second year. */
type Peaks = [number, number];

function checkClients({ online }: TrustCluster): void {
  for (const anchor of online) {
    const accepts = createClient(anchor);
    for (const server of online) assert(accepts(server), 'a client must accept each running admin');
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
    checkClients(cluster);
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

/** Replaces the oldest of three peers, so no key lasts. A third each are evicted, retire and vanish. */
export function churnPeers(count: number): Peaks {
  const random = Random.fromNumber(1);
  const cluster = new TrustCluster();
  const live = cluster.issue(cluster.root);
  const revoked = cluster.issue(cluster.root);
  let newest = cluster.join(cluster.join());
  const evicted: TrustStore[] = [cluster.root];
  cluster.revoke(newest, revoked);
  cluster.evict(newest, cluster.root);
  newest = cluster.join(newest);
  const step = (index: number): void => {
    const [oldest = newest] = cluster.online;
    const isEvicted = index % 3 === 0;
    cluster.sync();
    if (isEvicted) cluster.evict(newest, oldest);
    if (index % 3 === 1) cluster.evict(oldest, oldest);
    if (isEvicted && index % 100 === 0) evicted.push(oldest);
    cluster.copy(oldest, newest);
    cluster.online.delete(oldest);
    newest = cluster.join(newest, index % 2 === 0 ? 'admin' : 'secret');
  };
  return runDays(cluster, count, step, () => {
    const old = random.pick(evicted) ?? cluster.root;
    assert.notEqual(cluster.meet(old, newest, 'secret'), 'accepted', 'an evicted key must be refused');
    cluster.copy(old, newest);
    const { state } = newest;
    assert(!evicted.some(({ self }) => state.isMember(self)), 'an evicted key must not return');
    assert.deepEqual([...state.tokens.keys()], [live]);
    checkClients(cluster);
    cluster.sweep();
    cluster.skews.set(newest, random.pick([SKEW_MS, -SKEW_MS]) ?? 0);
  });
}
