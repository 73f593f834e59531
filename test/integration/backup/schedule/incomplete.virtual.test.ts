import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { createReadStream } from 'node:fs';
import { join } from 'node:path';
import { readHeader } from '../../../../src/backup/format/read-backup.ts';
import { listBackups } from '../../../../src/backup/targets/locations.ts';
import type { Peer } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { cli } from '../../../tools/test-peer.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(120_000);
const PATIENCE = { withinMs: 30_000, everyMs: 100 };
let fixture: PeerFixture;
let to: string;
beforeEach(() => {
  const defaults = buildFastDefaults();
  // A peer that has failed waits for one lease before it retries.
  const gossip = { ...defaults.gossip, pingMs: 1000, pingTimeoutMs: 3000 };
  fixture = new PeerFixture({ ...defaults, gossip });
  to = join(fixture.folder, 'backups');
});
afterEach(() => fixture.close());

const openShop = (office: Peer): Promise<Peer> =>
  fixture.open('shop', { peers: [office.url], labels: { shop: 'lyon' } });

/** Opens and closes the only holder of the bucket `orders`, with `whileUp` in between. */
async function loseHolder(office: Peer, whileUp?: () => Promise<unknown>): Promise<void> {
  const shop = await openShop(office);
  await shop.whenReady();
  await shop.createBucket('orders', { on: ['shop=lyon'] });
  await shop.bucket('orders').set('o1', 'paid');
  await waitForHolders(office, 'orders', ['shop']);
  await whileUp?.();
  await shop.close();
}

const waitForSuccess = (peer: Peer, after = Date.now()): Promise<unknown> =>
  eventually(
    'a backup succeeds',
    async () => ((await peer.status()).backup?.lastSuccessAt ?? 0) > after,
    PATIENCE,
  );

const waitForFailure = (peer: Peer, after = Date.now()): Promise<unknown> =>
  eventually(
    'a backup fails',
    async () => ((await peer.status()).backup?.lastError?.at ?? 0) > after,
    PATIENCE,
  );

/** Returns the buckets that each backup could not confirm, oldest first. */
async function listUnconfirmed(): Promise<(readonly string[])[]> {
  const backups = await listBackups(to);
  const headers = await Promise.all(backups.map(({ location }) => readHeader(createReadStream(location))));
  return headers.map(({ unconfirmed }) => unconfirmed);
}

test('a scheduled backup without a bucket fails, and the last complete one stays', async () => {
  const office = await fixture.open('office', { backup: { to, everyMs: 1000, keep: 1 } });
  await loseHolder(office, () => waitForSuccess(office));
  const lostAt = Date.now();
  await waitForFailure(office);
  await waitForFailure(office);
  const { backup } = await office.status();
  await office.close();
  expect(backup?.lastError?.message).toContain('lacks these buckets: orders');
  expect(backup?.lastSuccessAt).toBeLessThan(lostAt);
  const unconfirmed = await listUnconfirmed();
  expect(unconfirmed[0]).toEqual([]);
  expect(unconfirmed.at(-1)).toEqual(['orders']);
});

test('a retry within the interval stores only a complete backup', async () => {
  // With a neighbour, a restarted peer is ready at once.
  const peers = [(await fixture.open('desk')).url];
  const config = { peers, backup: { to, everyMs: 3_600_000 } };
  let office = await fixture.open('office', { peers });
  await loseHolder(office);
  // A restarted peer retries at once.
  for (let attempt = 0; attempt < 2; attempt++) {
    await office.close();
    office = await fixture.open('office', config);
    await waitForFailure(office);
  }
  expect(await listUnconfirmed()).toEqual([['orders']]);
  const shop = await openShop(office);
  await waitForHolders(office, 'orders', ['shop']);
  await office.close();
  office = await fixture.open('office', { ...config, peers: [shop.url] });
  await waitForSuccess(office, 0);
  expect(await listUnconfirmed()).toEqual([['orders'], []]);
});

test('create and verify exit with 4 without a config bucket that only another peer declares', async () => {
  const office = await fixture.open('office');
  const shop = await fixture.open('shop', { peers: [office.url], buckets: { orders: { policy: 'lww' } } });
  await shop.whenReady();
  await shop.bucket('orders').set('o1', 'paid');
  const created = await cli(['--url', office.url, 'backup', 'create', `${to}/`, '--json']);
  expect(created.code).toBe(4);
  expect(JSON.parse(created.stdout)).toMatchObject({ missing: ['orders'] });
  expect(await cli(['backup', 'verify', to])).toMatchObject({ code: 4 });
  expect(await cli(['--url', shop.url, 'backup', 'create', to])).toMatchObject({ code: 0 });
});
