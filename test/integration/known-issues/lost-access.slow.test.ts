import { afterEach, expect } from '@jest/globals';
import { RemovalCluster } from '../lifecycle/removal-cluster.js';
import { waitForHolders } from '../placement/router/cluster.js';
import { eventually } from '../../tools/eventually.js';
import { describeKnownIssue } from './known-issue.js';

let cluster: RemovalCluster;

afterEach(() => cluster.close());

describeKnownIssue('the delete of its own ephemeral key at a former holder', 'deleted', async () => {
  cluster = new RemovalCluster();
  const office = await cluster.open('office', { labels: { site: 'office' } });
  const shop = await cluster.open('shop');
  const { invitation } = await office.invite({ role: 'member', labels: { site: 'shop' } });
  await shop.join(invitation);
  await office.createBucket('online', { on: ['site=shop'] });
  await waitForHolders(office, 'online', ['shop']);
  const online = shop.bucket('online');
  await online.set('till', 1, { ephemeral: true });
  await office.updateBucket('online', { on: ['site=office'] });
  await eventually('the shop has lost its access', async () => {
    await expect(online.has('till')).rejects.toMatchObject({ code: 'FORBIDDEN' });
    return true;
  });
  return online.delete('till').then(() => 'deleted', String);
});
