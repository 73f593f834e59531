import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { buildFastDefaults, FAST_GOSSIP, PeerFixture } from '../../tools/peer-fixture.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { eventually } from '../../tools/eventually.ts';
import { Proxy } from '../../tools/proxy.ts';
import { RemovalCluster, stop, waitForVoters } from './removal-cluster.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(90_000);
const NO_DISCOVERY = { gossip: { discovery: false } };
let cluster: RemovalCluster;

beforeEach(() => {
  cluster = new RemovalCluster();
});
afterEach(() => cluster.close());

test('a quorum recovery and its dry run are refused while a leader runs behind another peer', async () => {
  const hq = await cluster.open('hq', NO_DISCOVERY);
  await hq.createBucket('locks', { policy: 'leader', voters: 1 });
  const region = await cluster.invite('region', hq, NO_DISCOVERY);
  const shop = await cluster.invite('shop', region, NO_DISCOVERY);
  await waitForHolders(shop, 'locks', 3);
  await expect(shop.recoverQuorum({ bucket: 'locks', acceptDataLoss: true })).rejects.toThrow('hq leads');
  const distant = await cluster.run(shop, 'voters', 'locks', '--recover-quorum');
  expect(distant.stderr).toContain('hq leads');
  const linked = await cluster.run(region, 'voters', 'locks', '--recover-quorum');
  expect(linked.stderr).toContain('no recovery is needed');

  await stop(hq, region);
  const plan = await cluster.run(region, 'voters', 'locks', '--recover-quorum');
  expect(plan.stdout).toContain('Nothing was done');
  await waitForVoters(region, 'hq');
});

test('a bucket is not started empty while an assigned peer is silent', async () => {
  const [admin, lost, silent] = await cluster.openMesh('admin', 'lost', 'silent');
  await stop(silent, admin);
  await lost.createBucket('orders', { on: ['name=lost', 'name=silent'] });
  await eventually('the admin knows the bucket', () => admin.showBucket('orders'));
  await stop(lost, admin);
  await admin.removePeer('lost', { evict: true });
  await expect(admin.updateBucket('orders', { recover: true })).rejects.toThrow('silent may have a complete');
  await admin.removePeer('silent', { evict: true });
  await admin.updateBucket('orders', { recover: true });
});

test('a bucket is not started again while an in-memory peer serves it', async () => {
  const peers = new PeerFixture(buildFastDefaults());
  try {
    const holder = await peers.open('holder', { storage: 'memory' });
    const other = await peers.open('other', { peers: [holder.url], storage: 'memory' });
    await holder.createBucket('locks', { policy: 'leader', on: ['name=absent'] });
    await eventually('the other peer knows the bucket', () => other.showBucket('locks'));
    await expect(other.updateBucket('locks', { recover: true })).rejects.toThrow(
      'holder may have a complete',
    );
  } finally {
    await peers.close();
  }
});

test('a leader bucket is not started again while its in-memory holder is partitioned away', async () => {
  const peers = new PeerFixture(buildFastDefaults());
  const gossip = { ...FAST_GOSSIP, discovery: false };
  const config = { storage: 'memory', gossip } as const;
  try {
    const holder = await peers.open('holder', config);
    const other = await peers.open('other', config);
    const proxy = await Proxy.to(holder.port);
    await other.addPeer(`127.0.0.1:${proxy.port}`);
    await holder.createBucket('locks', { policy: 'leader', on: ['name=absent'] });
    await eventually('the other peer knows the bucket', () => other.showBucket('locks'));
    await proxy.close();
    const newcomer = await peers.open('newcomer', { peers: [other.url], gossip });
    await eventually('the newcomer knows the bucket', () => newcomer.showBucket('locks'));
    for (const peer of [other, newcomer]) {
      await expect(peer.updateBucket('locks', { recover: true })).rejects.toThrow('may still lead');
    }

    await holder.close();
    await newcomer.updateBucket('locks', { recover: true, force: true });
    await eventually('the bucket accepts a write', () => newcomer.bucket('locks').set('k', 1));
  } finally {
    await peers.close();
  }
});
