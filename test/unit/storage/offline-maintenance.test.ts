import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { verifyStore } from '../../../src/storage/offline-maintenance.ts';
import { openStore } from '../../../src/storage/open-store.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'rumeur-offline-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

test.each(['1.log', '2.log'])('verifyStore reports the missing segment %s', async (name) => {
  for (let run = 0; run < 2; run++) {
    const readable = await openStore({ directory, newId: nanoid });
    const store = await readable.begin();
    await store.close();
  }
  const intact = await verifyStore(directory, () => undefined);
  expect(intact.problems).toEqual([]);
  rmSync(join(directory, name));
  const damaged = await verifyStore(directory, () => undefined);
  expect(damaged.problems).toEqual([{ file: name, at: 0 }]);
});

test('verifyStore counts a value with a TTL as a key, and only a delete as a tombstone', async () => {
  await using fixture = new PeerFixture({ gossip: { durableWatermarkIntervalMs: 60_000 } });
  const peer = await fixture.openWith({ dataDir: directory });
  await peer.set('permanent', 1);
  await peer.set('expiring', 1, { ttlMs: 60_000 });
  await peer.delete('deleted');
  await peer.close();
  const { buckets } = await verifyStore(directory, () => undefined);
  expect(buckets['default']).toEqual({ keys: 2, entries: 3, tombstones: 1 });
});
