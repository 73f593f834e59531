import { afterEach, expect, test } from '@jest/globals';
import type { ConfigInput, Peer } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const gossip = {
  dialBackoffMs: [20, 200],
  durableWatermarkIntervalMs: 50,
  antiEntropyMs: [50, 200],
} as const;
const bucket = 'orders';
const peers = new PeerFixture(SECURE);

afterEach(() => peers.close());

async function openShop(shop: string, hq: Peer, config: Partial<ConfigInput> = {}): Promise<Peer> {
  const peer = await peers.open(shop, { gossip, ...config });
  const { invitation } = await hq.invite({ labels: { shop } });
  await peer.join(invitation);
  return peer;
}

test('a peer that a new invitation relabels hands over its copy', async () => {
  const hq = await peers.open('hq', { gossip, labels: { role: 'hq' } });
  const lyon = await openShop('lyon', hq);
  await hq.createBucket(bucket, { on: ['shop=lyon'] });
  await waitForHolders(hq, bucket, ['lyon']);
  await lyon.set('a', 1, { bucket });
  const relabelling = await hq.invite({ labels: { shop: 'nice' } });
  await lyon.join(relabelling.invitation);
  await hq.updateBucket(bucket, { on: ['role=hq'] });
  await waitForHolders(hq, bucket, ['hq']);
  expect(await hq.get('a', { bucket })).toBe(1);
  expect((await hq.showBucket(bucket)).warnings).toEqual([]);
}, 60_000);

test('a former holder hands over the writes that it made before it learned of the update', async () => {
  const hq = await peers.open('hq', { gossip });
  await hq.createBucket(bucket, { on: ['shop=lyon'] });
  const lyon = await openShop('lyon', hq);
  // The labels of the invitation override those of the config.
  const paris = await openShop('paris', hq, { labels: { shop: 'lyon' } });
  for (const peer of [hq, lyon, paris]) await waitForHolders(peer, bucket, ['lyon']);
  await lyon.set('a', 1, { bucket });
  await lyon.close();

  await hq.updateBucket(bucket, { on: ['shop=paris'] });
  await peers.open('lyon', { gossip, peers: [hq.url] });
  await waitForHolders(paris, bucket, ['paris']);
  expect(await paris.get('a', { bucket })).toBe(1);
}, 60_000);

test('a temporary peer changes the buckets', async () => {
  const cluster = { secretFile: peers.write('secret', 'a-long-random-secret-for-this-cluster') };
  const hq = await peers.open('hq', { gossip, cluster });
  const pod = await peers.open('pod', { gossip, cluster, temporary: true, peers: [hq.url] });
  await pod.whenReady();
  await eventually('the pod knows a member', () => pod.createBucket(bucket));
  await waitForHolders(hq, bucket, ['hq']);
}, 60_000);

test('a bucket from before security was turned on reaches an invited peer', async () => {
  const insecure = await peers.open('hq', { gossip, security: { mode: 'off' } });
  await insecure.createBucket(bucket);
  await insecure.set('a', 1, { bucket });
  await insecure.close();
  const hq = await peers.open('hq', { gossip });
  const lyon = await openShop('lyon', hq);
  await waitForHolders(lyon, bucket, ['hq', 'lyon']);
  expect(await lyon.get('a', { bucket })).toBe(1);
}, 60_000);
