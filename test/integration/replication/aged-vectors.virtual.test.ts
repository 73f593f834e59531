import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import { BLOCK_KINDS, decodeBlocks } from '../../../src/backup/format/blocks.ts';
import { decodeHeader } from '../../../src/backup/format/header.ts';
import { addPastWrites } from '../../tools/add-past-writes.ts';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const cluster = new PeerFixture(buildFastDefaults());
afterEach(() => cluster.close());

test('a peer with 36,000 rows answers status queries, and sends whole vectors on request', async () => {
  const buckets = Object.fromEntries(Array.from({ length: 12 }, (_, i) => [`b${i}`, {}]));
  await cluster.open('aged', { buckets });
  await cluster.closePeers();
  await addPastWrites(join(cluster.folder, 'aged'), 3000, (name) =>
    name in buckets ? 'superseded' : undefined,
  );
  const aged = await cluster.open('aged', { buckets });
  // This peer lacks most buckets, so it cannot rebuild their vectors from its own.
  const other = await cluster.open('other', { buckets: { b0: {} }, peers: [aged.url] });
  await waitUntilLinked(aged, other);

  const summary = await fetch(`${aged.url}/node-summary`);
  expect((await summary.text()).length).toBeLessThan(100_000);
  const { peers } = await other.clusterStatus();
  expect(peers.map(({ status }) => status !== null)).toEqual([true, true]);
  expect(peers.map(({ lag }) => lag)).toEqual([{}, {}]);
  const blocks = decodeBlocks(other.backup());
  for await (const { kind, content } of blocks) {
    if (kind === BLOCK_KINDS.header) expect(decodeHeader(content).unreachable).toEqual([]);
  }
}, 60_000);
