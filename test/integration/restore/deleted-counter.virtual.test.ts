import { afterEach, expect, test } from '@jest/globals';
import { eventually } from '../../tools/eventually.ts';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { restore, saveBackup } from './fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const CONFIG = { buckets: { hits: { policy: 'counter' } } } as const;
const HITS = { bucket: 'hits' };

const cluster = new PeerFixture(buildFastDefaults());
afterEach(() => cluster.close());

test('every reader subtracts a delete that arrives after a concurrent increment', async () => {
  const writer = await cluster.open('writer', CONFIG);
  const deleter = await cluster.open('deleter', { ...CONFIG, peers: [writer.url] });
  await writer.incr('k', 100, HITS);
  await eventually('the total has arrived', () => deleter.has('k', HITS));
  await deleter.removePeer(writer.url);
  await deleter.delete('k', HITS);
  expect(await writer.incr('k', 1, HITS)).toMatchObject({ value: 101 });

  const snapshot = await writer.snapshot();
  const changes = writer.watch(HITS);
  const change = changes.next();
  await deleter.addPeer(writer.url);
  for (const peer of [writer, deleter]) {
    await eventually('the peer has both writes', async () => (await peer.get('k', HITS)) === 1);
  }
  expect(await snapshot.get('k', HITS)).toBe(101);
  expect(await change).toMatchObject({ value: { key: 'k', value: 1 } });
  snapshot.close();
  await changes.return();

  const file = await saveBackup(writer, cluster.folder);
  await cluster.closePeers();
  const restarted = await cluster.open('writer', CONFIG);
  expect(await restarted.get('k', HITS)).toBe(1);
  await cluster.closePeers();

  const rebuilt = await cluster.open('rebuilt', CONFIG, { restoreFrom: file });
  expect(await rebuilt.get('k', HITS)).toBe(1);
  const restored = await cluster.open('restored', CONFIG);
  await restore(restored, file);
  expect(await restored.get('k', HITS)).toBe(1);
}, 90_000);
