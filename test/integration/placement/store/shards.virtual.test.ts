import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { createReadStream } from 'node:fs';
import { join } from 'node:path';
import { verifyBackup } from '../../../../src/backup/format/read-backup.ts';
import type { Peer } from '../../../../src/index.ts';
import { createKeys, PATIENT, restore, runRestore, saveBackup } from '../../restore/fixture.ts';
import { eventually } from '../../../tools/eventually.ts';
import { cli } from '../../../tools/test-peer.ts';
import { buildFastDefaults, PeerFixture } from '../../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let cluster: PeerFixture;
beforeEach(() => {
  cluster = new PeerFixture(buildFastDefaults());
});
afterEach(() => cluster.close());

const KEYS = createKeys('k', 60).sort();
const SHARDED = { shards: 4, replicas: 1 };

/** Waits until every peer sees one serving copy of each shard, and each peer holds some of them. */
const waitUntilSpread = (peers: readonly Peer[], bucket: string): Promise<unknown> =>
  eventually(
    `the shards of ${bucket} are spread`,
    async () => {
      for (const peer of peers) {
        const shards = (await peer.showBucket(bucket)).placement.map(({ holders }) => holders);
        const isSettled = shards.every((holders) => holders.length === 1 && holders[0]?.state === 'serving');
        if (!isSettled) return false;
        const holderNames = new Set(shards.flat().map(({ name }) => name));
        if (holderNames.size < peers.length) return false;
      }
      return true;
    },
    { withinMs: 60_000 },
  );

async function openPair(): Promise<[Peer, Peer]> {
  const a = await cluster.open('a');
  const b = await cluster.open('b', { peers: [a.url] });
  await a.createBucket('events', SHARDED);
  await waitUntilSpread([a, b], 'events');
  await Promise.all(KEYS.map((key) => a.bucket('events').set(key, key)));
  return [a, b];
}

test('restores all shards, also into a bucket with another number of shards', async () => {
  const [a, b] = await openPair();
  await a.createBucket('groups', { policy: 'set', ...SHARDED });
  await waitUntilSpread([a, b], 'groups');
  for (const key of KEYS.slice(0, 8)) await a.bucket('groups').sadd(key, ['x', 'y']);
  const file = await saveBackup(b, cluster.folder);
  const { header, buckets } = await verifyBackup(createReadStream(file));
  expect(header.unconfirmed).toEqual([]);
  expect(buckets['events']?.keys).toEqual(KEYS.length);

  for (const key of createKeys('extra', 10)) await a.bucket('events').set(key, 0);
  await a.bucket('events').delete('k7');
  await a.deleteBucket('groups');
  await a.createBucket('groups', { policy: 'set', shards: 3, replicas: 1 });
  await waitUntilSpread([a, b], 'groups');
  const summary = await restore(a, file, '--mode', 'replace');
  // The restore creates the deleted key, and two elements in each of eight sets.
  expect(summary).toMatchObject({ created: 1 + 16, deleted: 10, unchanged: KEYS.length - 1 });
  expect(await b.bucket('events').keys().toArray()).toEqual(KEYS);
  for (const key of KEYS.slice(0, 8)) {
    expect(await b.bucket('groups').smembers(key).toArray()).toEqual(['x', 'y']);
  }
}, 180_000);

test('exports and imports across shards, and no command ignores a lost shard', async () => {
  const [a, b] = await openPair();
  const run = (...args: string[]) => cli(['--url', a.url, ...args, ...PATIENT]);
  const exported = join(cluster.folder, 'events.ndjson');
  expect((await run('export', exported, '--bucket', 'events')).code).toBe(0);
  await a.createBucket('copy', { policy: 'fww', shards: 5, replicas: 1 });
  await waitUntilSpread([a, b], 'copy');
  expect(await run('import', exported, '--bucket', 'copy')).toMatchObject({ code: 0 });
  expect(await b.bucket('copy').keys().toArray()).toEqual(KEYS);

  await b.close();
  const [partial, failed] = await Promise.all([
    saveBackup(a, cluster.folder),
    run('export', exported, '--bucket', 'events'),
  ]);
  expect(failed.stderr).toContain('BUCKET_UNAVAILABLE');
  const restarted = await cluster.open('b', { peers: [a.url] });
  await waitUntilSpread([a, restarted], 'events');
  const refused = await runRestore(a, partial, '--bucket', 'events', '--mode', 'replace');
  expect(refused.stderr).toContain("the backup lacks shards of the bucket 'events'");
}, 180_000);

test('a rebuilt peer spreads the shards over the new cluster', async () => {
  const [old] = await openPair();
  const file = await saveBackup(old, cluster.folder);
  await cluster.closePeers();
  const c = await cluster.open('c', {}, { restoreFrom: file });
  const d = await cluster.open('d', { peers: [c.url] });
  await waitUntilSpread([c, d], 'events');
  expect(await d.bucket('events').keys().toArray()).toEqual(KEYS);
}, 180_000);
