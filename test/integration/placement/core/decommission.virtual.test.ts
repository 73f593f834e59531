import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { eventually } from '../../../tools/eventually.ts';
import { cli } from '../../../tools/test-peer.ts';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const bucket = 'events';
let cluster: PeerFixture;

beforeEach(() => {
  cluster = new PeerFixture(buildFastDefaults());
});
afterEach(() => cluster.close());

test('a decommission moves shards that have one replica, and refuses to remove the last candidate', async () => {
  const labels = { tier: 'data' };
  const one = await cluster.open('one', { labels });
  const two = await cluster.open('two', { peers: [one.url], labels });
  const other = await cluster.open('other', { peers: [one.url] });
  for (const peer of [one, two, other]) await waitForHolders(peer, 'default', 3);
  await one.createBucket(bucket, { on: ['tier=data'], shards: 8, replicas: 1 });
  const keys = Array.from({ length: 40 }, (_, i) => `key${i}`);
  for (const key of keys) await one.set(key, key, { bucket });
  await eventually('both peers hold shards', async () => {
    const { placement } = await one.showBucket(bucket);
    const holders = placement.map((shard) => {
      const holderNames = shard.holders.map(({ name }) => name);
      return holderNames.join();
    });
    return holders.sort().join() === 'one,one,one,one,two,two,two,two';
  });

  const moved = await cli(['--url', one.url, 'decommission']);
  expect(moved).toMatchObject({ code: 0, stderr: expect.stringContaining('move its shards') });
  await one.close();
  await waitForHolders(two, bucket, ['two']);
  const values = await Promise.all(keys.map((key) => two.get(key, { bucket })));
  expect(values).toEqual(keys);

  const refused = await cli(['--url', two.url, 'decommission']);
  expect(refused.stderr).toContain("last copy of bucket 'events'");
}, 90_000);
