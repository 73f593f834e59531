import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import type { Peer } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(60_000);
const PLAIN = { buckets: { orders: {} } };
const SHARDED = { buckets: { orders: { shards: 4 } } };
const WRONG_POLICY = {
  labels: { shop: 'lyon' },
  buckets: { default: { policy: 'counter' as const, on: ['shop=lyon'] } },
};
let cluster: PeerFixture;

beforeEach(() => {
  cluster = new PeerFixture(buildFastDefaults());
});
afterEach(() => cluster.close());

/** Opens a peer whose config also declares a valid bucket, and waits until `seed` has that definition. */
async function openAndSeed(seed: Peer, config: typeof SHARDED | typeof WRONG_POLICY): Promise<Peer> {
  const buckets = { ...config.buckets, marker: { shards: 1 } };
  const peer = await cluster.open('edited', { peers: [seed.url], ...config, buckets });
  await waitForHolders(seed, 'marker', 2);
  return peer;
}

test.each(['new', 'restarted'])('a %s peer does not shard an existing plain bucket', async (kind) => {
  const holder = await cluster.open('holder', PLAIN);
  await holder.bucket('orders').set('o1', 'paid');
  if (kind === 'restarted') {
    const before = await cluster.open('edited', { peers: [holder.url], ...PLAIN });
    await eventually('it has the data', () => before.bucket('orders').get('o1'));
    await before.close();
  }
  const edited = await openAndSeed(holder, SHARDED);
  expect(await holder.bucket('orders').get('o1')).toBe('paid');
  expect(await edited.bucket('orders').get('o1')).toBe('paid');
  expect((await edited.showBucket('orders')).warnings).toMatchObject([{ code: 'config-differs' }]);
});

test('a config does not define an existing plain bucket with another policy', async () => {
  const holder = await cluster.open('holder');
  await holder.set('city', 'Lyon');
  await openAndSeed(holder, WRONG_POLICY);
  expect(await holder.showBucket('default')).toMatchObject({ policy: 'lww', revision: 0 });
});

test('an update corrects the policy that a peer has defined while it was alone', async () => {
  const holder = await cluster.open('holder');
  await holder.set('city', 'Lyon');
  const wrong = await cluster.open('wrong', WRONG_POLICY);
  await wrong.incr('visits');
  await wrong.addPeer(holder.url);
  await eventually('the definition arrives', async () => (await holder.showBucket('default')).revision > 0);
  await wrong.close();
  await holder.removePeer(wrong.id, { evict: true });
  expect(await holder.updateBucket('default', { everywhere: true })).toMatchObject({ policy: 'lww' });
  expect(await eventually('the holder serves', () => holder.get('city'))).toBe('Lyon');
});
