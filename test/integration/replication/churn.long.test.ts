import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { newId } from '../../../src/runtime/new-id.ts';
import { openStore } from '../../../src/storage/open-store.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';

/** With this size, the test writes twice as many bytes as the data files may have. */
const VALUE = '.'.repeat(15_000);
const CHURNING_KEYS = Array.from({ length: 60 }, (_, i) => `key-${i}`);
const LASTING_KEYS = Array.from({ length: 100 }, (_, i) => `lasting-${i}`);
/** The allowed size of an almost empty log, in bytes. */
const SLACK = 16 * 2 ** 20;
const MAX_GROWTH = 0.1;

const fixture = new PeerFixture({ gossip: { durableWatermarkIntervalMs: 50, antiEntropyMs: [100, 1000] } });
afterEach(() => fixture.close());

async function waitForCollection(peers: readonly Peer[], maxTombstones: number): Promise<void> {
  for (const peer of peers) {
    await eventually(`${peer.name} has collected its tombstones`, async () => {
      const { keys, tombstones = 0 } = (await peer.status()).buckets['default'] ?? {};
      return keys === LASTING_KEYS.length && tombstones <= maxTombstones;
    });
  }
}

/** Opens two peers, sets and deletes each key `sweeps` times, and closes them. */
async function churn(sweeps: number, newKeys: readonly string[] = []): Promise<void> {
  const a = await fixture.open('a');
  const b = await fixture.open('b', { peers: [a.url] });
  await waitUntilLinked(a, b);
  await Promise.all(newKeys.map((key) => a.set(key, VALUE)));
  for (let sweep = 0; sweep < sweeps; sweep++) {
    const writer = sweep % 2 === 0 ? a : b;
    await writer.setMany(CHURNING_KEYS.map((key) => [key, VALUE]));
    await Promise.all(CHURNING_KEYS.map((key) => writer.delete(key)));
    await waitForCollection([a, b], CHURNING_KEYS.length);
  }
  await waitForCollection([a, b], 0);
  await a.close();
  await b.close();
}

/** Checks the size of the files of both peers, and returns the sum of their live bytes. */
async function checkStores(): Promise<number> {
  let total = 0;
  for (const name of ['a', 'b']) {
    const store = await openStore({ directory: join(fixture.folder, name), newId });
    const { fileBytes = 0, liveBytes = 0 } = store.sizes() ?? {};
    await store.close();
    expect(liveBytes).toBeGreaterThan(0);
    expect(fileBytes).toBeGreaterThanOrEqual(liveBytes);
    expect(fileBytes).toBeLessThan(2.5 * liveBytes + SLACK);
    total += liveBytes;
  }
  return total;
}

test('repeatedly setting and deleting keys does not grow the files on disk', async () => {
  await churn(10, LASTING_KEYS);
  const warmBytes = await checkStores();
  await churn(40);
  const endBytes = await checkStores();
  expect(endBytes / warmBytes - 1).toBeLessThan(MAX_GROWTH);
}, 60_000);
