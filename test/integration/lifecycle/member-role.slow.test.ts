/** Operator actions and clients must account for what a peer with the role `member` may not replicate. */
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.js';
import type { Peer } from '../../../src/index.js';
import { waitForHolders } from '../placement/router/cluster.js';
import { eventually } from '../../tools/eventually.js';
import { RemovalCluster, stop } from './removal-cluster.js';

jest.setTimeout(90_000);
const FORBIDDEN = { code: 'FORBIDDEN' };
let cluster: RemovalCluster;
let office: Peer;
let shop: Peer;

async function joinWithMemberRole(city: string): Promise<void> {
  const { invitation } = await office.invite({ role: 'member', labels: { city } });
  await shop.join(invitation);
}

beforeEach(async () => {
  cluster = new RemovalCluster();
  office = await cluster.open('office');
  shop = await cluster.open('shop');
});
afterEach(() => cluster.close());

describe('a join as a member', () => {
  test('is refused until the peer has deleted the buckets that it created', async () => {
    await shop.createBucket('own');
    await shop.bucket('own').set('k', 1);
    await expect(joinWithMemberRole('lyon')).rejects.toThrow('buckets or peers of its own');
    expect(await shop.bucket('own').get('k')).toBe(1);
    await shop.deleteBucket('own');
    await joinWithMemberRole('lyon');
  });

  test('is refused for a peer with data in a plain config bucket, also while it is stopped', async () => {
    await shop.set('k', 1);
    await expect(joinWithMemberRole('lyon')).rejects.toThrow('has data');
    expect(await shop.get('k')).toBe(1);
    await shop.close();
    const { invitation } = await office.invite({ role: 'member' });
    const { stderr } = await cluster.run(shop, 'join', invitation);
    expect(stderr).toContain('has data');
  });

  test('is refused for a peer with data in a sharded config bucket', async () => {
    shop = await cluster.open('nice', { buckets: { events: { shards: 2 } } });
    await eventually('the bucket accepts a write', () => shop.bucket('events').set('k', 1));
    await expect(joinWithMemberRole('nice')).rejects.toThrow('has data');
  });

  test('is accepted for a stopped peer that has deleted its bucket', async () => {
    await shop.createBucket('own');
    await shop.bucket('own').set('k', 1);
    await shop.deleteBucket('own');
    await shop.close();
    const { invitation } = await office.invite({ role: 'member' });
    expect(await cluster.run(shop, 'join', invitation)).toMatchObject({ code: 0 });
  });

  test('is refused for an admin of other peers', async () => {
    await cluster.invite('till', shop);
    await expect(joinWithMemberRole('lyon')).rejects.toThrow('buckets or peers of its own');
  });
});

describe('a config bucket, which a member does not replicate', () => {
  beforeEach(async () => {
    await joinWithMemberRole('lyon');
    await office.set('k', 1);
  });

  test('does not read as empty at the member', async () => {
    await expect(shop.get('k')).rejects.toMatchObject(FORBIDDEN);
    await expect(shop.keys().toArray()).rejects.toMatchObject(FORBIDDEN);
    await expect(shop.changes({ since: 'start' }).next()).rejects.toMatchObject(FORBIDDEN);
  });

  test('is not emptied by a restore of the backup of the member', async () => {
    const file = cluster.getPath('shop.backup');
    expect(await cluster.run(shop, 'backup', 'create', file)).toMatchObject({ code: 0 });
    await cluster.run(office, 'restore', file, '--mode', 'replace', '--bucket', 'default');
    expect(await office.get('k')).toBe(1);
  });

  test('is served by the admin endpoint of a cluster client', async () => {
    const { token } = await office.createToken('app', { grants: ['read,write *:*'] });
    await eventually('the shop knows the token', async () => (await shop.tokens()).length > 0);
    await using db = await connect({ endpoints: [shop.url, office.url], token, balance: 'round-robin' });
    for (let value = 0; value < 20; value++) await db.set('k', value);
  });
});

describe('the only copy of a bucket, stranded at a relabelled member', () => {
  beforeEach(async () => {
    await joinWithMemberRole('lyon');
    await office.createBucket('orders', { on: ['city=lyon'] });
    await waitForHolders(office, 'orders', ['shop']);
    await shop.bucket('orders').set('k', 1);
    await joinWithMemberRole('nice');
    await eventually('the copy is stranded', async () => {
      const { warnings } = await office.showBucket('orders');
      return warnings.some(({ code }) => code === 'stranded-copy');
    });
  });

  test('prevents a recovery until an eviction has reported its loss', async () => {
    await expect(office.updateBucket('orders', { recover: true })).rejects.toThrow('stranded');
    expect(await office.removePeer('shop', { evict: true })).toMatchObject({ buckets: ['orders'] });
    await office.updateBucket('orders', { recover: true });
  });

  test('prevents the decommission of the stopped member', async () => {
    await stop(shop, office);
    const { stderr } = await cluster.run(office, 'decommission', 'shop', '--dry-run');
    expect(stderr).toContain("last copy of bucket 'orders'");
  });
});
