import { afterEach, expect, test } from '@jest/globals';
import { verifyBackup } from '../../../src/backup/format/read-backup.ts';
import type { WriterId } from '../../../src/model/base/ids.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { editFetchedVectors, withVector } from '../../tools/edit-fetched-vectors.ts';
import { cli } from '../../tools/test-peer.ts';
import { streamBytes, takeBackup } from '../../tools/backup.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { isLinked, waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { getOutcomeCode, openVoters } from '../../tools/voters.ts';
import { readCells } from './sample-data.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterEach(() => fixture.close(), 60_000);

test('a backup under load has every acknowledged write of other peers, and only whole batches', async () => {
  const voters = await openVoters(fixture);
  const [one, two, three] = voters;
  await waitUntilLinked(one, two, three);
  const keys = Array.from({ length: 20 }, (_, i) => `batch-${i}`);
  const acknowledged = { default: -1, plain: -1 };
  const load = { isRunning: true };
  const writers = (['default', 'plain'] as const).map(async (bucket) => {
    for (let value = 0; load.isRunning; value++) {
      const writes = keys.map((key) => ({ key, value }));
      const outcome = await getOutcomeCode(two.bucket(bucket).batch(writes));
      if (outcome === 'done') acknowledged[bucket] = value;
    }
  });
  try {
    for (let round = 0; round < 3; round++) {
      // Peers announce large values instead of pushing them, so these writes arrive after the status response.
      const large = keys.map((key) => `${key}-${round}`);
      await Promise.all(large.map((key) => three.bucket('plain').set(key, 'x'.repeat(200_000))));
      const before = { ...acknowledged };
      const backup = await takeBackup(one);
      const cells = await readCells(backup);
      expect(large.filter((key) => !cells.has(`plain/${key}`))).toEqual([]);
      for (const [bucket, least] of Object.entries(before)) {
        const readValue = (key: string): number => {
          const entry = cells.get(`${bucket}/${key}`)?.[0];
          return Number(entry?.value ?? -1);
        };
        const values = new Set(keys.map(readValue));
        expect(values.size).toBe(1);
        expect([...values][0]).toBeGreaterThanOrEqual(least);
      }
    }
  } finally {
    load.isRunning = false;
    await Promise.all(writers);
  }
}, 120_000);

test('a backup names the unreachable peers and the buckets without a leader', async () => {
  const voters = await openVoters(fixture);
  const [one, two, three] = voters;
  await waitUntilLinked(one, two, three);
  await one.bucket('plain').set('city', 'Lyon');
  await Promise.all([two.close(), three.close()]);
  const backup = await takeBackup(one);
  const { header, buckets } = await verifyBackup(streamBytes(backup));
  expect(header).toMatchObject({ unreachable: ['node2', 'node3'], unconfirmed: ['default'] });
  expect(buckets['plain']?.keys).toBe(1);
}, 120_000);

test('a backup names the buckets of other peers that this peer does not replicate', async () => {
  const config = { cluster: TEST_CLUSTER, storage: 'memory' } as const;
  const full = await fixture.openWith({
    ...config,
    buckets: { orders: { policy: 'lww' } },
  });
  const partial = await fixture.openWith({ ...config, peers: [full.url] });
  await full.set('first', 1, { bucket: 'orders' });
  await eventually('the peers are linked', () => isLinked(partial, full));
  const backup = await takeBackup(partial);
  const { header } = await verifyBackup(streamBytes(backup));
  expect(header).toMatchObject({ unreachable: [], unconfirmed: ['orders'] });
}, 120_000);

test('a stalled catch-up ends at the limit of the command', async () => {
  const config = { cluster: TEST_CLUSTER, storage: 'memory' } as const;
  const peer = await fixture.openWith(config);
  const other = await fixture.openWith({ ...config, peers: [peer.url] });
  await other.whenReady();
  const withheld = new VersionVector([['withheld' as WriterId, [1, 1]]]);
  const edits = editFetchedVectors((reply) => ({
    ...reply,
    peers: reply.peers.map((answer) => withVector(answer, withheld)),
  }));
  fixture.track({ close: () => edits.mockRestore() });
  const startedAt = performance.now();
  const { stderr } = await cli(['--url', peer.url, 'backup', 'create', fixture.folder, '--timeout', '3000']);
  expect(stderr).toContain('have stopped arriving');
  expect(performance.now() - startedAt).toBeLessThan(12_000);
});

test('a peer that has not finished its first sync refuses a backup', async () => {
  const seeds = await findFreePorts(1);
  const peer = await fixture.openWith({ cluster: TEST_CLUSTER, storage: 'memory', peers: seeds });
  const backup = takeBackup(peer);
  await expect(backup).rejects.toMatchObject({ code: 'CATCHING_UP' });
}, 60_000);
