/** Peers with the default retention time, which stop before their first periodic sweep. */
import { expect, test } from '@jest/globals';
import type { SimPeer } from '../../../simulator/sim-peer.js';
import { BucketCluster } from '../buckets/bucket-cluster.js';
import { createTrustStore, REDEEMER } from '../security/handshake.js';
import { getKey, getTrustStore, invite } from '../security/secure-world.js';

const VISITS = 4;
const JOINS_PER_VISIT = 35;
const DAYS_AWAY = 7;
const VISIT_MS = 60_000;

function admitKeys({ world }: BucketCluster, admin: SimPeer): void {
  for (let i = 0; i < JOINS_PER_VISIT; i++) {
    invite(admin, createTrustStore(world.random.id()), REDEEMER, Math.floor(world.time));
  }
}

test('an admin and a member that run for a minute each week keep their keys', () => {
  const cluster = new BucketCluster(1, true);
  const admin = cluster.add();
  cluster.add();
  const visitors = [cluster.add(), cluster.add('member')];
  for (let visit = 0; visit < VISITS; visit++) {
    for (const visitor of visitors) visitor.leave();
    admitKeys(cluster, admin);
    cluster.passDays(DAYS_AWAY);
    for (const visitor of visitors) visitor.start();
    cluster.run(VISIT_MS);
  }
  const { state } = getTrustStore(admin);
  expect(state.checkpoint).toBeDefined();
  expect(visitors.map((visitor) => state.isMember(getKey(visitor)))).toEqual([true, true]);
});

test('a new peer can vouch for the old records within a minute, so that its invitees need no probation', () => {
  const cluster = new BucketCluster(1, true);
  const admin = cluster.add();
  cluster.add();
  admitKeys(cluster, admin);
  cluster.passDays(DAYS_AWAY);
  const newcomer = getTrustStore(cluster.add());
  cluster.run(VISIT_MS);
  expect(newcomer.hasSynced).toBe(true);
});
