import { expect } from '@jest/globals';
import { BucketCluster } from '../../simulation/buckets/bucket-cluster.js';
import { createTrustStore, REDEEMER } from '../../simulation/security/handshake.js';
import { getKey, getTrustStore, invite } from '../../simulation/security/secure-world.js';
import { describeKnownIssue } from './known-issue.js';

const VISITS = 4;
const JOINS_PER_VISIT = 35;
const DAYS_AWAY = 7;
const VISIT_MS = 60_000;

describeKnownIssue('whether a peer that runs for a minute each week keeps its key', true, () => {
  const cluster = new BucketCluster(1, true);
  const admin = cluster.add();
  cluster.add();
  const visitor = cluster.add();
  for (let visit = 0; visit < VISITS; visit++) {
    visitor.leave();
    for (let i = 0; i < JOINS_PER_VISIT; i++) {
      invite(admin, createTrustStore(`${visit} ${i}`), REDEEMER, Math.floor(cluster.world.time));
    }
    cluster.passDays(DAYS_AWAY);
    visitor.start();
    cluster.run(VISIT_MS);
  }
  const { state } = getTrustStore(admin);
  expect(state.checkpoint).toBeDefined();
  return state.isMember(getKey(visitor));
});
