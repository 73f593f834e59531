import { afterAll, expect, test } from '@jest/globals';
import { eventually } from '../../../tools/eventually.js';
import { isLinked, SecurePeers } from '../../../tools/secure-peers.js';

const peers = new SecurePeers();
afterAll(() => peers.close());

test('a member can trace a write of another bucket, but does not learn its key', async () => {
  const hq = await peers.open('hq');
  const shop = await peers.open('shop');
  const { invitation } = await hq.invite({ role: 'member' });
  await shop.join(invitation);
  await eventually('the peers are linked', () => isLinked(shop, hq));
  const { version } = await hq.set('secret-key', 1);
  expect(await hq.trace(version)).toMatchObject({ key: 'secret-key' });
  await eventually('the head office responds', async () => (await shop.trace(version)).by === hq.id);
  const reports = [await shop.trace(version), await shop.clusterStatus()];
  expect(JSON.stringify(reports)).not.toContain('secret-key');
}, 60_000);
