import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect } from '@jest/globals';
import { RemovalCluster } from '../lifecycle/removal-cluster.js';
import { waitForHolders } from '../placement/router/cluster.js';
import { eventually } from '../../tools/eventually.js';
import { describeKnownIssue } from './known-issue.js';

const MAX_SILENCE_MS = 2000;
let cluster: RemovalCluster;

afterEach(() => cluster.close());

describeKnownIssue('a watch at a decommissioned peer', 'failed', async () => {
  cluster = new RemovalCluster();
  const [, retired] = await cluster.openMesh('remaining', 'retired');
  const outcome = retired
    .watch()
    .next()
    .catch(() => 'failed');
  expect(await cluster.run(retired, 'decommission')).toMatchObject({ code: 0 });
  return Promise.race([outcome, sleep(MAX_SILENCE_MS, 'silent')]);
});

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
