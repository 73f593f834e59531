import { expect } from '@jest/globals';
import { buildPeerUrl } from '../../simulator/world.js';
import { getRaftGroup, LeaderCluster } from '../simulation/leader/cluster.js';
import { describeKnownIssue } from './known-issue.js';

const SETTLE_MS = 10_000;

describeKnownIssue('whether two holders that are not neighbours both become leader', false, () => {
  const cluster = new LeaderCluster(1);
  const founder = cluster.add([0], { discovery: false });
  const settings = { buckets: { other: { policy: 'lww' } } } as const;
  cluster.add(undefined, { peers: [buildPeerUrl(0)], discovery: false, settings });
  cluster.within(SETTLE_MS, () => getRaftGroup(founder).role === 'leader');
  expect(getRaftGroup(founder).role).toBe('leader');
  const added = cluster.add([2], { peers: [buildPeerUrl(1)], discovery: false });
  cluster.within(SETTLE_MS);
  return getRaftGroup(added).role === 'leader';
});
