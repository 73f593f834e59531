/** What an operator sees after a mistake in a secure cluster, and whether the suggested remedy works. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import type { Peer } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';
import { Cluster, type TestPeer } from '../../../tools/test-peer.ts';
import { findFreePorts } from '../../../tools/ports.ts';
import { PeerFixture, SECURE } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { run, waitFor } from './run-cli.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(120_000);
const peers = new PeerFixture(SECURE);
let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => Promise.all([peers.close(), cluster.stop()]));

async function openChain(): Promise<[hq: Peer, shop: Peer]> {
  const hq = await peers.open('hq');
  const shop = await peers.open('shop');
  const { invitation } = await hq.invite({ labels: { shop: 'lyon' } });
  await shop.join(invitation);
  await hq.createBucket('catalogue');
  for (const peer of [hq, shop]) await waitForHolders(peer, 'catalogue', ['hq', 'shop']);
  return [hq, shop];
}

test('evicting a last holder names its buckets and shards, and the remedy works', async () => {
  const [hq, shop] = await openChain();
  await hq.createBucket('orders', { on: ['shop=lyon'] });
  await hq.createBucket('events', { on: ['shop=lyon'], shards: 2, replicas: 1 });
  await eventually('hq knows the copies', async () => {
    const shown = await Promise.all([hq.showBucket('orders'), hq.showBucket('events')]);
    const shards = shown.flatMap(({ placement }) => placement);
    return shards.every(({ holders }) => {
      if (holders.length !== 1) return false;
      return holders.every(({ name, state }) => name === 'shop' && state === 'serving');
    });
  });
  const other = await peers.openInvited('other', hq);
  await waitForHolders(hq, 'catalogue', ['hq', 'other', 'shop']);
  expect(await hq.removePeer(other.id, { evict: true })).toBeNull();

  const shopStatus = await shop.status();
  const result = await hq.removePeer(shopStatus.fingerprint ?? '', { evict: true });
  expect(result?.buckets).toEqual(['events', 'orders']);
  expect(result?.warning).toMatch(/shop had .* 'events' \(2 of 2 shards\), 'orders'\..*--recover/);
  for (const name of ['events', 'orders']) {
    await hq.updateBucket(name, { recover: true });
    await eventually(`${name} accepts a write`, () => hq.bucket(name).set('k', 1));
  }
});

/** Starts two processes, and returns the head office. Only the shop holds the bucket `orders`. */
async function startChain(): Promise<TestPeer> {
  const [first = 0, second = 0] = await findFreePorts(2);
  const hq = cluster.configure('hq', { port: first, security: { mode: 'required' } });
  const shop = cluster.configure('shop', { port: second, security: { mode: 'required' } });
  await Promise.all([hq.start(), shop.start()]);
  const invitation = await run(hq, 'invite', '--label', 'shop=lyon');
  await run(shop, 'join', invitation.trim());
  await waitFor('hq knows the shop', async () => expect(await run(hq, 'getPeers')).toContain('shop=lyon'));
  await run(hq, 'bucket', 'create', 'orders', '--on', 'shop=lyon');
  await waitFor('hq knows the copy', async () =>
    expect(await run(hq, 'bucket', 'show', 'orders')).toMatch(/^shop .*serving/m),
  );
  return hq;
}

test('the CLI warns about the eviction of a last holder, and then reports that reads fail too', async () => {
  const hq = await startChain();
  const evicted = await hq.cli('removePeer', 'shop', '--evict');
  const shown = await hq.cli('bucket', 'show', 'orders');
  expect(evicted.stdout).toBe('OK\n');
  expect(evicted.stderr).toMatch(/warning: shop had .*'orders'.*--recover/);
  expect(shown.stdout + shown.stderr).toContain('reads and writes fail, BUCKET_UNAVAILABLE');
});
