import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { verifyBackup } from '../../../../src/backup/format/read-backup.js';
import type { Peer } from '../../../../src/index.js';
import { saveBackup } from '../../restore/fixture.js';
import { streamBytes, takeBackup } from '../../../tools/backup.js';
import { eventually } from '../../../tools/eventually.js';
import { SecurePeers } from '../../../tools/secure-peers.js';
import { waitForHolders } from '../router/cluster.js';

let peers: SecurePeers;
beforeEach(() => {
  peers = new SecurePeers();
});
afterEach(() => peers.close());

async function inviteShop(office: Peer, name: string, shop: string): Promise<Peer> {
  const peer = await peers.open(name);
  const { invitation } = await office.invite({ role: 'member', labels: { shop } });
  await peer.join(invitation);
  return peer;
}

/** Opens an admin that holds the bucket `nice`, and a member that is the only holder of `lyon`. */
async function openChain(): Promise<[office: Peer, lyon: Peer]> {
  const office = await peers.open('office', { labels: { shop: 'nice' } });
  const lyon = await inviteShop(office, 'lyon', 'lyon');
  for (const [shop, holder] of Object.entries({ nice: office, lyon })) {
    await office.createBucket(shop, { on: [`shop=${shop}`] });
    for (const peer of [office, lyon]) await waitForHolders(peer, shop, [holder.name]);
    await holder.bucket(shop).set('order', shop);
  }
  await office.set(office.name, 1);
  return [office, lyon];
}

test('an admin backs up every bucket, and a member only its own', async () => {
  const [office, lyon] = await openChain();
  const officeBackup = await takeBackup(office);
  const full = await verifyBackup(streamBytes(officeBackup));
  expect(full.buckets).toMatchObject({ default: { keys: 1 }, lyon: { keys: 1 }, nice: { keys: 1 } });
  expect(full.header).toMatchObject({ unreachable: [], unconfirmed: [] });
  const shopBackup = await takeBackup(lyon);
  const own = await verifyBackup(streamBytes(shopBackup));
  expect(Object.keys(own.buckets).sort()).toEqual(['lyon']);
  expect(own.header.unconfirmed).toEqual(['nice']);
  await expect(takeBackup(lyon, { withKeys: true })).rejects.toMatchObject({ code: 'FORBIDDEN' });
}, 90_000);

test.each([false, true])(
  'an admin rebuilds the chain, but a member cannot (with keys: %s)',
  async (withKeys) => {
    const [old, oldShop] = await openChain();
    await old.createBucket('seats', { policy: 'leader', on: ['shop=nice'] });
    await eventually('the leader accepts a write', () => old.bucket('seats').set('1A', 'Ada'));
    const file = await saveBackup(old, peers.folder, { withKeys });
    await Promise.all([old.close(), oldShop.close()]);
    const directory = join(peers.folder, 'lyon');
    for (const name of readdirSync(directory)) {
      const isLogFile = /^\d/.test(name);
      if (isLogFile) rmSync(join(directory, name));
    }
    await expect(peers.open('lyon', {}, { restoreFrom: file })).rejects.toMatchObject({ code: 'FORBIDDEN' });

    const office = await peers.open('new-office', { labels: { shop: 'nice' } }, { restoreFrom: file });
    await eventually('the new leader accepts a write', () => office.bucket('seats').set('1B', 'Bob'));
    const lyon = await inviteShop(office, 'new-lyon', 'lyon');
    await waitForHolders(office, 'lyon', ['new-lyon']);
    expect(await lyon.bucket('lyon').get('order')).toBe('lyon');
    await expect(lyon.bucket('nice').get('order')).rejects.toMatchObject({ code: 'FORBIDDEN' });
  },
  90_000,
);
