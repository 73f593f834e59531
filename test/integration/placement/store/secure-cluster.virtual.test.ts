import { afterEach, expect, test } from '@jest/globals';
import { verifyBackup } from '../../../../src/backup/format/read-backup.ts';
import type { Peer } from '../../../../src/index.ts';
import { saveBackup } from '../../restore/fixture.ts';
import { streamBytes, takeBackup } from '../../../tools/backup.ts';
import { eventually } from '../../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(SECURE);
afterEach(() => peers.close());

async function inviteShop(office: Peer, name: string, shop: string): Promise<Peer> {
  const peer = await peers.open(name);
  const { invitation } = await office.invite({ labels: { shop } });
  await peer.join(invitation);
  return peer;
}

/** Opens an office that holds the bucket `nice`, and a shop that is the only holder of `lyon`. */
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

test('each peer backs up every bucket', async () => {
  for (const peer of await openChain()) {
    const backup = await takeBackup(peer);
    const full = await verifyBackup(streamBytes(backup));
    expect(full.buckets).toMatchObject({ default: { keys: 1 }, lyon: { keys: 1 }, nice: { keys: 1 } });
    expect(full.header).toMatchObject({ unreachable: [], unconfirmed: [] });
  }
}, 90_000);

test.each([false, true])(
  'a rebuild keeps the placed buckets (with keys: %s)',
  async (withKeys) => {
    const [old, oldShop] = await openChain();
    await old.createBucket('seats', { policy: 'leader', on: ['shop=nice'] });
    await eventually('the leader accepts a write', () => old.bucket('seats').set('1A', 'Ada'));
    const file = await saveBackup(old, peers.folder, { withKeys });
    await Promise.all([old.close(), oldShop.close()]);

    const office = await peers.open('new-office', { labels: { shop: 'nice' } }, { restoreFrom: file });
    await eventually('the new leader accepts a write', () => office.bucket('seats').set('1B', 'Bob'));
    const lyon = await inviteShop(office, 'new-lyon', 'lyon');
    await waitForHolders(office, 'lyon', ['new-lyon']);
    expect(await lyon.bucket('lyon').get('order')).toBe('lyon');
    expect(await lyon.bucket('nice').get('order')).toBe('nice');
  },
  90_000,
);
