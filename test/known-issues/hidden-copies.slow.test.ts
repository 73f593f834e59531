import { afterAll } from '@jest/globals';
import type { Peer } from '../../src/index.js';
import { RemovalCluster } from '../lifecycle/removal-cluster.js';
import { TestCluster } from '../placement/router/cluster.js';
import { eventually } from '../tools/eventually.js';
import { Proxy } from '../tools/proxy.js';
import { describeKnownIssue } from './known-issue.js';

const plainPeers = new TestCluster();
const securePeers = new RemovalCluster();
afterAll(() => Promise.all([plainPeers.close(), securePeers.close()]));

const getOutcome = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'accepted',
    () => 'refused',
  );

async function tryJoinAsMember(shop: Peer): Promise<string> {
  const office = await securePeers.open(`office-of-${shop.name}`);
  const { invitation } = await office.invite({ role: 'member' });
  return getOutcome(shop.join(invitation));
}

describeKnownIssue('a recovery while the in-memory holder is partitioned away', 'refused', async () => {
  const config = { storage: 'memory', gossip: { discovery: false } } as const;
  const holder = await plainPeers.open('holder', [], config);
  const other = await plainPeers.open('other', [], config);
  const proxy = await Proxy.to(holder.port);
  await other.addPeer(`127.0.0.1:${proxy.port}`);
  await holder.createBucket('locks', { policy: 'leader', on: ['name=absent'] });
  await eventually('the other peer knows the bucket', () => other.showBucket('locks'));
  await proxy.close();
  return getOutcome(other.updateBucket('locks', { recover: true }));
});

describeKnownIssue('a join as a member with data in a plain config bucket', 'refused', async () => {
  const shop = await securePeers.open('lyon');
  await shop.set('k', 1);
  return tryJoinAsMember(shop);
});

describeKnownIssue('a join as a member with data in a sharded config bucket', 'refused', async () => {
  const shop = await securePeers.open('nice', { buckets: { events: { shards: 2 } } });
  await eventually('the bucket accepts a write', () => shop.bucket('events').set('k', 1));
  return tryJoinAsMember(shop);
});
