/** A `member` that may no longer use a bucket cannot delete its ephemeral keys there, so the holders do. */
import { afterAll, expect, test } from '@jest/globals';
import { eventually } from '../../tools/eventually.js';
import { RemovalCluster } from '../lifecycle/removal-cluster.js';
import { waitForHolders } from '../placement/router/cluster.js';

const cluster = new RemovalCluster();

afterAll(() => cluster.close());

test('the ephemeral keys of a member end with its access to their bucket', async () => {
  const office = await cluster.open('office', { labels: { site: 'office' } });
  const shop = await cluster.open('shop');
  const { invitation } = await office.invite({ role: 'member', labels: { site: 'shop' } });
  await shop.join(invitation);
  for (const name of ['kept', 'moved']) {
    await office.createBucket(name, { on: ['site=shop', 'site=office'] });
    await waitForHolders(shop, name, 2);
    await shop.bucket(name).set('till', 1, { ephemeral: true });
    await eventually('the office has the key', () => office.bucket(name).has('till'));
  }
  const before = await shop.bucket('kept').entry('till');

  await office.updateBucket('moved', { on: ['site=office'] });
  await eventually('the shop has lost its access', async () => {
    await expect(shop.bucket('moved').has('till')).rejects.toMatchObject({ code: 'FORBIDDEN' });
    return true;
  });
  await eventually('only the key of the moved bucket is gone', async () => {
    expect(await office.bucket('moved').has('till')).toBe(false);
    return office.bucket('kept').has('till');
  });
  expect(await shop.bucket('kept').entry('till')).toEqual(before);
  await expect(shop.bucket('moved').delete('till')).rejects.toMatchObject({ code: 'FORBIDDEN' });
}, 90_000);
