import { afterAll, expect, test } from '@jest/globals';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { eventually } from '../../tools/eventually.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const cluster = new PeerFixture(buildFastDefaults());
afterAll(() => cluster.close());

test('a forwarded write moves to another holder when its holder drains', async () => {
  const holder = { labels: { role: 'store' } };
  const draining = await cluster.open('draining', holder);
  const front = await cluster.open('front', { peers: [draining.url] });
  await draining.createBucket('orders', { on: ['role=store'] });
  await eventually('the front has a route', () => front.bucket('orders').set('first', 1));
  const other = await cluster.open('other', { peers: [draining.url, front.url], ...holder });
  await waitUntilLinked(draining, front, other);
  for (const peer of [draining, front]) await waitForHolders(peer, 'orders', 2);

  // Each request performs one step.
  const response = await fetch(`${draining.url}/peers/draining/decommission`, { method: 'POST' });
  expect(await response.text()).toContain('"performed":"drain');
  await front.bucket('orders').set('second', 2);
  expect(await other.bucket('orders').get('second')).toBe(2);
});
