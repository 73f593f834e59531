import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { createReadStream } from 'node:fs';
import { join } from 'node:path';
import { verifyBackup } from '../../../../src/backup/format/read-backup.ts';
import type { Peer } from '../../../../src/index.ts';
import { verifyStore } from '../../../../src/storage/offline-maintenance.ts';
import { createKeys, restore, runRestore, saveBackup } from '../../restore/fixture.ts';
import { eventually } from '../../../tools/eventually.ts';
import { cli } from '../../../tools/test-peer.ts';
import { callForValue, connect } from '../../../tools/socket-client.ts';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let cluster: PeerFixture;
beforeEach(() => {
  cluster = new PeerFixture(buildFastDefaults());
});
afterEach(() => cluster.close());

/** The number of backups that a peer serves at once. */
const MAX_DOWNLOADS = 4;
const KEYS = createKeys('k', 300);

/** Opens an office that holds no placed bucket, and two shops that each hold the bucket with their name. */
async function openShops(): Promise<[office: Peer, lyon: Peer, nice: Peer]> {
  const office = await cluster.open('office');
  const openShop = async (shop: string): Promise<Peer> => {
    const peer = await cluster.open(shop, { peers: [office.url], labels: { shop } });
    await peer.whenReady();
    await peer.createBucket(shop, { on: [`shop=${shop}`] });
    await peer.bucket(shop).setMany(
      KEYS.map((key) => {
        const value = `${shop} ${crypto.randomUUID().repeat(20)}`;
        return [key, value];
      }),
    );
    await waitForHolders(office, shop, [shop]);
    return peer;
  };
  return [office, await openShop('lyon'), await openShop('nice')];
}

test('a peer that holds no placed bucket backs up and restores all of them', async () => {
  const [office, lyon] = await openShops();
  const file = await saveBackup(office, cluster.folder);
  const { header, buckets } = await verifyBackup(createReadStream(file));
  expect(header.unconfirmed).toEqual([]);
  expect(buckets).toMatchObject({ lyon: { keys: KEYS.length }, nice: { keys: KEYS.length } });
  await lyon.bucket('lyon').delete('k7');
  expect(await restore(office, file)).toMatchObject({ created: 1, unchanged: 2 * KEYS.length - 1 });
  expect(await lyon.bucket('lyon').get('k7')).toMatch(/^lyon/);
}, 60_000);

test('a backup names the bucket whose only holder is down', async () => {
  const [office, , nice] = await openShops();
  await nice.close();
  const file = await saveBackup(office, cluster.folder);
  const { code, stdout, stderr } = await cli(['backup', 'verify', file, '--json']);
  expect(code).toBe(4);
  expect(JSON.parse(stdout)).toMatchObject({ missing: ['nice'], buckets: { lyon: { keys: KEYS.length } } });
  expect(stderr).toContain('no holder supplied these buckets: nice');
  expect((await runRestore(office, file, '--bucket', 'lyon')).code).toBe(0);
}, 90_000);

test('a rebuilt peer hands over the buckets that are not placed on it', async () => {
  const [old] = await openShops();
  const file = await saveBackup(old, cluster.folder);
  await cluster.closePeers();
  const office = await cluster.open('new-office', {}, { restoreFrom: file });
  const lyon = await cluster.open('new-lyon', { peers: [office.url], labels: { shop: 'lyon' } });
  await waitForHolders(office, 'lyon', ['new-lyon']);
  await eventually('the shop has its keys', async () => {
    const keys = await lyon.bucket('lyon').keys().toArray();
    return keys.length === KEYS.length;
  });
  await cluster.closePeers();
  const { buckets } = await verifyStore(join(cluster.folder, 'new-office'), () => undefined);
  const copies = Object.entries(buckets).filter(([name]) => name.includes('@'));
  const reports = copies.sort().map(([, report]) => report);
  // `lyon` was handed over. `nice` stays, because no peer of the new cluster matches its selector.
  expect(reports).toMatchObject([
    { keys: 0, copy: 'dropped' },
    { keys: KEYS.length, copy: 'complete' },
  ]);
}, 60_000);

test('a backup falls back to another holder if the first one refuses', async () => {
  const [office, lyon] = await openShops();
  const second = await cluster.open('second', { peers: [office.url], labels: { shop: 'lyon' } });
  await waitForHolders(office, 'lyon', 2);
  // The router keeps to one holder until that holder refuses, so one of these rounds must fall back.
  for (const busy of [lyon, second]) {
    const client = await connect(busy.url);
    for (let i = 0; i < MAX_DOWNLOADS; i++) {
      await eventually('a download starts', () => callForValue(client, 'startBackup'));
    }
    const file = await saveBackup(office, cluster.folder);
    const { buckets } = await verifyBackup(createReadStream(file));
    client.close();
    expect(buckets['lyon']?.keys).toBe(KEYS.length);
  }
}, 90_000);
