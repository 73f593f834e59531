import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { createReadStream, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { verifyBackup } from '../../../../src/backup/format/read-backup.ts';
import type { Peer } from '../../../../src/index.ts';
import { restore, runRestore, saveBackup } from '../../restore/fixture.ts';
import { eventually } from '../../../tools/eventually.ts';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { waitForHolders } from '../../../tools/wait-for-holders.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let cluster: PeerFixture;
beforeEach(() => {
  cluster = new PeerFixture(buildFastDefaults());
});
afterEach(() => cluster.close());

const bucket = 'orders';

async function openWithOrder(name: string): Promise<Peer> {
  const peer = await cluster.open(name);
  await peer.createBucket(bucket);
  await peer.set('first', name, { bucket });
  return peer;
}

test('restores a deleted bucket into a new bucket of the same name', async () => {
  const peer = await openWithOrder('a');
  const file = await saveBackup(peer, cluster.folder);
  const { header, buckets } = await verifyBackup(createReadStream(file));
  expect(buckets).toMatchObject({ orders: { policy: 'lww', keys: 1 } });
  expect(header).toMatchObject({ unconfirmed: [], catalog: [{ kind: 'define', name: bucket }] });
  await peer.deleteBucket(bucket);
  expect((await runRestore(peer, file)).stderr).toContain('bucket create orders --policy lww');
  await peer.createBucket(bucket);
  expect((await restore(peer, file)).buckets).toMatchObject({ orders: { created: { count: 1 } } });
  expect(await peer.get('first', { bucket })).toBe('a');
}, 60_000);

test('keeps conflicting definitions apart, and restores the deleted one on request', async () => {
  const a = await openWithOrder('a');
  const b = await openWithOrder('b');
  await b.set('second', 'b', { bucket });
  const detailsA = await a.showBucket(bucket);
  const ofA = `orders@${detailsA.id}`;
  const detailsB = await b.showBucket(bucket);
  const ofB = `orders@${detailsB.id}`;
  await a.addPeer(b.url);
  await waitForHolders(a, ofB, 2);
  const file = await saveBackup(a, cluster.folder);
  const { buckets } = await verifyBackup(createReadStream(file));
  expect(buckets).toMatchObject({ [ofA]: { keys: 1 }, [ofB]: { keys: 2 } });
  await a.deleteBucket(ofB);
  expect(await restore(a, file, '--bucket', ofB)).toMatchObject({ created: 1, skipped: { exists: 1 } });
  expect(await a.keys({ bucket }).toArray()).toEqual(['first', 'second']);
}, 60_000);

test('rebuilds buckets at two peers at once, with one leader, and a third peer joins', async () => {
  const old = await openWithOrder('old');
  const other = await cluster.open('other', { peers: [old.url] });
  await old.createBucket('seats', { policy: 'leader' });
  await waitForHolders(old, 'seats', 2);
  await eventually('the leader accepts a write', () => old.set('1A', 'Ada', { bucket: 'seats' }));
  await waitForHolders(other, 'seats', 2);
  const file = await saveBackup(other, cluster.folder);
  await cluster.closePeers();
  const [a, b] = await Promise.all([
    cluster.open('a', {}, { restoreFrom: file }),
    cluster.open('b', {}, { restoreFrom: file }),
  ]);
  expect(await b.get('first', { bucket })).toBe('old');
  await a.addPeer(b.url);
  await eventually('the new leader accepts a write', () => b.set('1B', 'Bob', { bucket: 'seats' }));
  const c = await cluster.open('c', { peers: [a.url] });
  await eventually('the new peer has both buckets', async () => {
    const seats = await c.keys({ bucket: 'seats' }).toArray();
    return seats.join() === '1A,1B' && (await c.get('first', { bucket })) === 'old';
  });
}, 60_000);

test('a lone peer salvages a bucket and its definition from a corrupt store', async () => {
  const peer = await openWithOrder('a');
  await peer.set('damaged', 'overwrite me', { bucket });
  await peer.set('last', 1, { bucket });
  await cluster.closePeers();
  const directory = join(cluster.folder, 'a');
  const logFiles = readdirSync(directory).filter((file) => file.endsWith('.log'));
  for (const name of logFiles) {
    const text = readFileSync(join(directory, name), 'latin1');
    writeFileSync(join(directory, name), text.replace('overwrite me', 'overwritten!'), 'latin1');
  }
  const reopened = await cluster.open('a');
  await eventually('the readable keys are back', async () => {
    const keys = await reopened.keys({ bucket }).toArray();
    return keys.join() === 'first,last';
  });
}, 60_000);

test('a deleted sharded bucket of the config stays deleted after a rebuild', async () => {
  const config = { buckets: { events: { policy: 'lww' as const, shards: 2, replicas: 1 } } };
  const old = await cluster.open('old', config);
  await eventually('the bucket is defined', () => old.set('first', 1, { bucket: 'events' }));
  const { id } = await old.deleteBucket('events');
  const file = await saveBackup(old, cluster.folder);
  const { header } = await verifyBackup(createReadStream(file));
  expect(header.catalog).toEqual([{ kind: 'delete', name: 'events', id }]);
  await cluster.closePeers();
  const rebuilt = await cluster.open('new', config, { restoreFrom: file });
  await expect(rebuilt.showBucket('events')).rejects.toMatchObject({ code: 'BUCKET_UNKNOWN' });
}, 60_000);
