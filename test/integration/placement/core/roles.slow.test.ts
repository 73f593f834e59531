import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { ConfigInput, Peer } from '../../../../src/index.js';
import { eventually } from '../../../tools/eventually.js';
import { SecurePeers } from '../../../tools/secure-peers.js';
import { waitForHolders } from '../router/cluster.js';

const gossip = {
  dialBackoffMs: [20, 200],
  durableWatermarkIntervalMs: 50,
  antiEntropyMs: [50, 200],
} as const;
const bucket = 'orders';
let peers: SecurePeers;

beforeEach(() => {
  peers = new SecurePeers();
});
afterEach(() => peers.close());

async function openShop(shop: string, hq: Peer, config: Partial<ConfigInput> = {}): Promise<Peer> {
  const peer = await peers.open(shop, { gossip, ...config });
  const { invitation } = await hq.invite({ role: 'member', labels: { shop } });
  await peer.join(invitation);
  return peer;
}

const waitForWarning = (peer: Peer, wanted: string, name: string): Promise<unknown> =>
  eventually(`${peer.name} warns about ${name}`, async () => {
    const details = await peer.showBucket(bucket);
    return details.warnings.some(({ code, message }) => code === wanted && message.includes(name));
  });

test('the copy of a relabelled member is reported, and the remedy hands it over', async () => {
  const hq = await peers.open('hq', { gossip, labels: { role: 'hq' } });
  const lyon = await openShop('lyon', hq);
  await hq.createBucket(bucket, { on: ['shop=lyon'] });
  await waitForHolders(hq, bucket, ['lyon']);
  await lyon.set('a', 1, { bucket });
  const relabelling = await hq.invite({ role: 'member', labels: { shop: 'nice' } });
  await lyon.join(relabelling.invitation);
  for (const peer of [hq, lyon]) await waitForWarning(peer, 'stranded-copy', 'lyon');
  expect(JSON.stringify(await hq.status())).toContain('--on shop=lyon --on shop=nice');

  await hq.updateBucket(bucket, { on: ['role=hq', 'shop=nice'] });
  await waitForHolders(hq, bucket, ['hq', 'lyon']);
  await hq.updateBucket(bucket, { on: ['role=hq'] });
  await waitForHolders(hq, bucket, ['hq']);
  expect(await hq.get('a', { bucket })).toBe(1);
  expect((await hq.showBucket(bucket)).warnings).toEqual([]);
}, 60_000);

test('a former holder hands over the writes that it made before it learned of the update', async () => {
  const hq = await peers.open('hq', { gossip, buckets: { orders: { on: ['shop=lyon'] } } });
  const lyon = await openShop('lyon', hq);
  // The labels in the config of a member do not count.
  const paris = await openShop('paris', hq, { labels: { shop: 'lyon' } });
  for (const peer of [hq, lyon, paris]) await waitForHolders(peer, bucket, ['lyon']);
  await expect(paris.updateBucket(bucket, { on: ['shop=paris'] })).rejects.toMatchObject({
    code: 'FORBIDDEN',
  });
  await lyon.set('a', 1, { bucket });
  await lyon.close();

  await hq.updateBucket(bucket, { on: ['shop=paris'] });
  await waitForWarning(hq, 'former-holder', 'lyon');
  await peers.open('lyon', { gossip, peers: [hq.url] });
  await waitForHolders(paris, bucket, ['paris']);
  expect(await paris.get('a', { bucket })).toBe(1);
  await eventually('the former holder loses its access', () =>
    peers.read(hq, 'trustStore').includes('settle'),
  );
}, 60_000);

test('a bucket from before security was turned on reaches a member', async () => {
  const insecure = await peers.open('hq', { gossip, security: { mode: 'off' } });
  await insecure.createBucket(bucket);
  await insecure.set('a', 1, { bucket });
  await insecure.close();
  const hq = await peers.open('hq', { gossip });
  const lyon = await openShop('lyon', hq);
  await waitForHolders(lyon, bucket, ['hq', 'lyon']);
  expect(await lyon.get('a', { bucket })).toBe(1);
}, 60_000);
