import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import type { Peer } from '../../../src/index.ts';
import { takeBackup } from '../../tools/backup.ts';
import { eventually } from '../../tools/eventually.ts';
import { readCells } from './sample-data.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const KEYS = Array.from({ length: 400 }, (_, i) => `key-${i}`);
const fixture = new PeerFixture();
let context = '';
let peer = {} as Peer;

beforeEach(async () => {
  peer = await fixture.openWith({
    cluster: TEST_CLUSTER,
    dataDir: fixture.folder,
    buckets: { default: { policy: 'siblings' } },
  });
  await peer.set('first', 1);
  context = (await peer.siblings('first')).context ?? '';
});
afterEach(() => fixture.close());

/** Writes 10 kB to each key. Every third key gets a sibling in a later frame. */
async function writeRound(round: number, keys = KEYS): Promise<void> {
  await Promise.all(keys.map((key) => peer.set(key, `${round} ${key}`.padEnd(10_000))));
  const everyThird = keys.filter((_, i) => i % 3 === 0);
  await Promise.all(everyThird.map(addSibling));
}

/** The context has seen no write of the key, so the write replaces none. */
const addSibling = (key: string): Promise<unknown> => peer.set(key, 'sibling', { context });

/** Returns one line for each key, with the sequence numbers of its entries. */
async function describeCells(bytes: Uint8Array): Promise<string[]> {
  const lines: string[] = [];
  for (const [name, cell] of await readCells(bytes)) {
    const seqs = cell.map(({ seq }) => seq);
    lines.push(`${name} ${seqs.join()}`);
  }
  return lines.sort();
}

const listSegments = (): string[] =>
  readdirSync(fixture.folder, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.log'));

test('a slow backup keeps its snapshot during overwrites, deletes and compaction', async () => {
  await writeRound(0);
  const expected = await describeCells(await takeBackup(peer));
  const withSiblings = expected.filter((line) => line.includes(','));
  expect(withSiblings.length).toBeGreaterThan(100);
  const segments = listSegments();
  const bytes = peer.backup()[Symbol.asyncIterator]();
  const parts = [(await bytes.next()).value as Uint8Array];
  await Promise.all(KEYS.slice(300, 310).map((key) => peer.delete(key)));
  await Promise.all(KEYS.slice(310, 320).map(addSibling));
  await peer.set('newer', 1);
  // Only compaction moves the keys that these rounds leave alone.
  for (let round = 1; round <= 30; round++) {
    await writeRound(round, KEYS.slice(50, 300));
    parts.push((await bytes.next()).value as Uint8Array);
  }
  let size = 0;
  for (const name of listSegments()) {
    const stats = statSync(join(fixture.folder, name), { throwIfNoEntry: false });
    size += stats?.size ?? 0;
  }
  expect(size).toBeLessThan(60e6);
  const remainingBytes = { [Symbol.asyncIterator]: () => bytes };
  parts.push(await buffer(remainingBytes));
  expect(await describeCells(Buffer.concat(parts))).toEqual(expected);

  await eventually('the pinned segments are deleted', async () => {
    await writeRound(0);
    return !listSegments().some((name) => segments.includes(name));
  });
}, 120_000);

test('a backup fails if its peer closes', async () => {
  await writeRound(0);
  const bytes = peer.backup()[Symbol.asyncIterator]();
  for (let i = 0; i < 3; i++) await bytes.next();
  await peer.close();
  const remainingBytes = { [Symbol.asyncIterator]: () => bytes };
  await expect(buffer(remainingBytes)).rejects.toMatchObject({ code: 'CLOSED' });
}, 60_000);
