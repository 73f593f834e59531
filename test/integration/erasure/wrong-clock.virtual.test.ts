/** `clear` and `invalidate` at a site whose clock is wrong. */
import { afterEach, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { isLinked, waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { readTableSize } from '../ephemeral/fixture.ts';

useVirtualTime();

const DAY_MS = 86_400_000;
const fixture = new PeerFixture({ gossip: { discovery: false, dialBackoffMs: [20, 200] } });
afterEach(() => fixture.close());

const countRules = ({ port }: Peer): Promise<number> =>
  readTableSize({ url: `http://127.0.0.1:${port}` }, 'invalidation_entries');

async function openSites(policy: 'lww' | 'record') {
  const buckets = { default: { policy } };
  const shopClock = { skewMs: 0 };
  const office = await fixture.open('office', { buckets, advertise: 'http://127.0.0.1:1' });
  const line = fixture.track(await Proxy.to(office.port));
  const config = { buckets, advertise: 'http://127.0.0.1:2', peers: [line.port] };
  const shop = await fixture.open('shop', config, { clock: () => Date.now() + shopClock.skewMs });
  await waitUntilLinked(office, shop);
  const cut = async (): Promise<void> => {
    line.partition();
    await eventually('the link closes', async () => !(await isLinked(shop, office)));
  };
  const heal = async (): Promise<void> => {
    line.heal();
    await eventually('the link opens', () => isLinked(shop, office));
  };
  return { office, shop, shopClock, cut, heal };
}

test('a patch does not bring back an invalidated value whose timestamp was ahead', async () => {
  const { office, shop, shopClock, cut, heal } = await openSites('lww');
  shopClock.skewMs = 5_000;
  await shop.set('zoe', { phone: 'erased' }, { tags: ['zoe'], acks: 'all' });
  await cut();
  await office.invalidate({ tag: 'zoe' });
  await shop.patch('zoe', { points: 1 });
  await heal();
  await waitUntilLinked(office, shop);
  for (const db of [office, shop]) expect(await db.get('zoe')).toBeUndefined();
});

test.each([
  ['lww', 'before'],
  ['record', 'before'],
  ['lww', 'after'],
] as const)(
  'in %s, a clear with a clock that is set back %s the heal deletes no later write',
  async (policy, correction) => {
    const { office, shop, shopClock, cut, heal } = await openSites(policy);
    await cut();
    shopClock.skewMs = DAY_MS;
    await shop.clear({ prefix: 'order/' });
    if (correction === 'after') await heal();
    shopClock.skewMs = 0;
    await heal();
    await office.set('order/1', { n: 1 });
    await eventually('the shop has the order', () => shop.has('order/1'));
    expect(await office.get('order/1')).toEqual({ n: 1 });
    expect(await countRules(shop)).toBe(0);
  },
);

test('a peer whose clock is behind keeps its rules', async () => {
  const { shop, shopClock, cut, heal } = await openSites('lww');
  await cut();
  await shop.clear({ prefix: 'order/' });
  shopClock.skewMs = -DAY_MS;
  await heal();
  expect(await countRules(shop)).toBe(1);
});
