import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { eventually } from '../../tools/eventually.ts';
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

/** Returns a peer that has missed the bucket and the token of `creator`. All other peers are stopped. */
async function openOutdatedAdmin(): Promise<Peer> {
  const [outdated, creator, holder] = await cluster.openMesh('outdated', 'creator', 'holder');
  await stop(outdated, creator);
  await creator.createToken('app', { grants: ['read *:*'] });
  await creator.createBucket('orders');
  await eventually('the holder has the bucket', () => holder.bucket('orders').set('o1', 'paid', { acks: 2 }));
  await creator.close();
  await holder.close();
  return cluster.open('outdated');
}

test('a decommission keeps the bucket and the token that the deciding admin had missed', async () => {
  const outdated = await openOutdatedAdmin();
  const refused = await cluster.run(outdated, 'decommission', 'creator');
  expect(refused.stderr).toContain('cannot reach holder');

  const holder = await cluster.open('holder');
  await waitUntilLinked(outdated, holder);
  expect(await cluster.run(outdated, 'decommission', 'creator')).toMatchObject({ code: 0 });
  await waitForHolders(holder, 'orders', ['holder', 'outdated']);
  expect(await holder.bucket('orders').get('o1')).toBe('paid');
  expect(await holder.tokens()).toMatchObject([{ name: 'app' }]);
});

test('an eviction by an outdated admin warns, and hides no bucket', async () => {
  const outdated = await openOutdatedAdmin();
  const result = await outdated.removePeer('creator', { evict: true });
  const holder = await cluster.open('holder');
  await waitForHolders(outdated, 'orders', ['holder', 'outdated']);
  expect(await outdated.bucket('orders').get('o1')).toBe('paid');
  expect(await holder.bucket('orders').get('o1')).toBe('paid');
  expect(result?.warning).toContain('not in sync with holder');
});

test('a dead admin is decommissioned only when no other member is silent', async () => {
  const [a, , c, d] = await cluster.openMesh('a', 'b', 'c', 'd');
  await stop(c, a);
  await stop(d, a);
  const refused = await cluster.run(a, 'decommission', 'c', '--dry-run');
  expect(refused.stderr).toContain('reached only d');
  await a.removePeer('d', { evict: true });
  expect(await cluster.run(a, 'decommission', 'c')).toMatchObject({ code: 0 });
});

test.each(['name', 'id'] as const)(
  'a dead peer that had dialled in is decommissioned by %s',
  async (field) => {
    const hq = await cluster.open('hq', NO_DISCOVERY);
    const shop = await cluster.invite('shop', hq, NO_DISCOVERY);
    await waitForHolders(hq, 'default', 2);
    await waitUntilLinked(hq, shop);
    await stop(shop, hq);
    expect(await cluster.run(hq, 'decommission', '--', shop[field])).toMatchObject({ code: 0 });
    expect(await hq.getPeers()).toEqual([]);
    expect((await hq.set('key', 1, { acks: 'all' })).ackedBy).toHaveLength(1);
  },
);

test('a running peer behind another peer is not taken for dead', async () => {
  const hq = await cluster.open('hq', NO_DISCOVERY);
  const region = await cluster.invite('region', hq, NO_DISCOVERY);
  await cluster.invite('shop', region, NO_DISCOVERY);
  await waitForHolders(hq, 'default', 3);
  const refused = await cluster.run(hq, 'decommission', 'shop');
  expect(refused.stderr).toContain('shop is running');
});

test('a voter stays in service if the quorum needs it', async () => {
  const [a, , c] = await cluster.openMesh('a', 'b', 'c');
  await a.createBucket('locks', { policy: 'leader' });
  await waitForVoters(a, 'a,b,c');
  await stop(c, a);
  for (const flags of [['--dry-run'], []]) {
    const refused = await cluster.run(a, 'decommission', ...flags);
    expect(refused.stderr).toContain("bucket 'locks' would have no quorum without a");
  }
  await a.set('key', 1);
});

test('a non-holder refuses to evict a running voter, and replaces a dead one', async () => {
  const [other, a, , c] = await cluster.openMesh('other', 'a', 'b', 'c');
  await a.createBucket('locks', { policy: 'leader', on: ['name=a', 'name=b', 'name=c'] });
  await waitForVoters(a, 'a,b,c');
  await expect(other.removePeer('c', { evict: true })).rejects.toMatchObject({ code: 'INVALID_STATE' });
  await stop(c, other);
  const done = await cluster.run(other, 'decommission', 'c');
  expect(done).toMatchObject({ code: 0, stderr: expect.stringContaining("change the voters of 'locks'") });
  await waitForVoters(a, 'a,b');
});

test('an eviction replaces a voter, or warns that it cannot', async () => {
  const [a, b, c] = await cluster.openMesh('a', 'b', 'c');
  await a.createBucket('locks', { policy: 'leader' });
  await waitForVoters(a, 'a,b,c');
  await stop(c, a);
  await a.removePeer('c', { evict: true });
  await waitForVoters(a, 'a,b');
  await stop(b, a);
  const result = await a.removePeer('b', { evict: true });
  expect(result?.warning).toContain('b may still be a voter of "locks"');
});

test('the dry run reports shards that cannot move', async () => {
  const [a, , c] = await cluster.openMesh('a', 'b', 'c');
  await a.createBucket('events', { shards: 3 });
  await stop(c, a);
  const refused = await cluster.run(a, 'decommission', '--dry-run');
  expect(refused.stderr).toContain("the shards of bucket 'events' cannot move");
});

test('a peer that has lost its last link is not in sync, even if it holds no bucket', async () => {
  const hq = await cluster.open('hq', NO_DISCOVERY);
  const shop = await cluster.invite('shop', hq, { ...NO_DISCOVERY, labels: { name: 'shop' } });
  await waitForHolders(hq, 'default', 2);
  await hq.updateBucket('default', { on: ['name=shop'] });
  await waitForHolders(hq, 'default', ['shop']);
  await stop(shop, hq);
  expect((await hq.status()).inSync).toBe(false);
});

test('the last peer is caught up, although its config lists a decommissioned seed', async () => {
  const seed = await cluster.open('seed');
  const last = await cluster.invite('last', seed, { peers: [seed.url] });
  await waitForHolders(seed, 'default', 2);
  await waitUntilLinked(seed, last);
  expect(await cluster.run(seed, 'decommission')).toMatchObject({ code: 0 });
  await stop(seed, last);
  const file = cluster.getPath('last.backup');
  expect(await cluster.run(last, 'backup', 'create', file)).toMatchObject({ code: 0 });
  expect(await cluster.run(last, 'restore', file)).toMatchObject({ code: 0 });
});

test('the only relay between two peers is not decommissioned until they have a link', async () => {
  const hq = await cluster.open('hq', NO_DISCOVERY);
  const relay = await cluster.invite('relay', hq, NO_DISCOVERY);
  const shop = await cluster.invite('shop', relay, NO_DISCOVERY);
  for (const peer of [hq, relay, shop]) await waitForHolders(peer, 'default', 3);
  const refused = await cluster.run(relay, 'decommission', '--dry-run');
  expect(refused.stderr).toContain('relay is the only route between');

  await shop.addPeer(hq.url);
  await waitUntilLinked(hq, relay, shop);
  expect(await cluster.run(relay, 'decommission')).toMatchObject({ code: 0 });
  await expect(relay.publish('news', 1)).rejects.toMatchObject({ code: 'READ_ONLY' });
});
