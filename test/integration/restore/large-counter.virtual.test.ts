import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import { addPastWrites } from '../../tools/add-past-writes.ts';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { restore, runRestore, saveBackup } from './fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const WRITERS = 3000;
const CONFIG = { buckets: { hits: { policy: 'counter' } } } as const;
const HITS = { bucket: 'hits' };

const cluster = new PeerFixture(buildFastDefaults());
afterEach(() => cluster.close());

test('a peer that lacks more totals than it can offset refuses the counter, unless they are lost', async () => {
  await cluster.open('origin', CONFIG);
  await cluster.closePeers();
  const total = { key: 'k', value: '[1,0]' };
  await addPastWrites(join(cluster.folder, 'origin'), WRITERS, (bucket) =>
    bucket === 'hits' ? total : undefined,
  );
  const origin = await cluster.open('origin', CONFIG);
  const file = await saveBackup(origin, cluster.folder);

  const unsynced = await cluster.open('unsynced', CONFIG);
  const { stderr } = await runRestore(unsynced, file);
  await unsynced.addPeer(origin.url);
  await waitUntilLinked(unsynced, origin);
  expect(await unsynced.get('k', HITS)).toBe(WRITERS);
  expect(stderr).toContain('--origin-lost');

  await unsynced.incr('k', 1, HITS);
  await origin.incr('k', 500, HITS);
  await eventually(
    'the increments have arrived',
    async () => (await unsynced.get('k', HITS)) === WRITERS + 501,
  );
  await unsynced.removePeer(origin.url);
  await restore(unsynced, file, '--mode', 'replace', '--allow-unsynced');
  expect(await unsynced.get('k', HITS)).toBe(WRITERS);

  // An increment that is concurrent with the restore adds only its own amount.
  await origin.incr('k', 7, HITS);
  await unsynced.addPeer(origin.url);
  await waitUntilLinked(unsynced, origin);
  expect(await unsynced.get('k', HITS)).toBe(WRITERS + 7);
  expect(await origin.get('k', HITS)).toBe(WRITERS + 7);

  const successor = await cluster.open('successor', CONFIG);
  await restore(successor, file, '--origin-lost');
  expect(await successor.get('k', HITS)).toBe(WRITERS);
}, 90_000);
