import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { parseConfig } from '../../../../src/config/config.ts';
import { cli } from '../../../tools/test-peer.ts';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let cluster: PeerFixture;

beforeEach(() => {
  cluster = new PeerFixture(buildFastDefaults());
});
afterEach(() => cluster.close());

const buckets = { orders: { on: ['shop=lyon'] } };

test('a config bucket with selectors is usable at once, and its last holder cannot be decommissioned', async () => {
  const lyon = await cluster.open('lyon', { labels: { shop: 'lyon' }, buckets });
  await lyon.set('a', 1, { bucket: 'orders' });
  const paris = await cluster.open('paris', { peers: [lyon.url], labels: { shop: 'paris' }, buckets });
  await waitForHolders(paris, 'orders', ['lyon']);
  await waitForHolders(lyon, 'default', 2);
  const { stderr } = await cli(['--url', lyon.url, 'decommission']);
  expect(stderr).toContain("last copy of bucket 'orders'");
});

test.each([
  [{ labels: { shop: 'a=b' } }, 'labels.shop'],
  [{ buckets: { orders: { on: ['lyon'] } } }, 'shop=lyon'],
  [{ buckets: { orders: { replicas: 2 } } }, 'only with shards'],
  [{ buckets: { orders: { policy: 'leader', shards: 2 } } }, 'cannot be sharded'],
  [{ buckets: { default: { shards: 4 } } }, '"default" cannot be sharded'],
])('rejects the config %j', (fields, message) => {
  expect(() => parseConfig({ port: 0, ...fields })).toThrow(message);
});
