import { afterEach, expect, test } from '@jest/globals';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ConfigInput, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { getOutcomeCode, http, waitForLeader, openVoters } from '../../tools/voters.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const fixture = new PeerFixture();
afterEach(() => fixture.close());

function open(config: Partial<ConfigInput> = {}): Promise<Peer> {
  const buckets = { default: {}, sets: { policy: 'set' } } as const;
  return fixture.openWith({ storage: 'memory', buckets, ...config });
}

const listKeys = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`);

test('a peer never exposes part of a batch, during catch-up or afterwards', async () => {
  const writer = await open();
  const write = (prefix: string) =>
    writer.setMany(listKeys(prefix, 1000).map((key) => [key, 'v'.repeat(1000)]));
  for (const prefix of ['a', 'b', 'c']) await write(prefix);
  const reader = await open();
  const counts = new Set<number | undefined>();
  const count = async (): Promise<number | undefined> => (await reader.buckets())['default']?.keys;
  const observe = async (): Promise<void> => {
    while ((await count()) !== 4000) {
      counts.add(await count());
      await nextTurn();
    }
  };
  const observed = observe();
  await reader.addPeer(writer.url);
  await eventually('the reader has caught up', async () => (await count()) === 3000);
  await write('d');
  await observed;
  const partialCounts = [...counts].filter((keys = 0) => keys % 1000 !== 0);
  expect(partialCounts).toEqual([]);
});

test('a batch above the size limit is rejected with TOO_LARGE', async () => {
  const peer = await open();
  const rows = listKeys('k', 9).map((key) => [key, 'v'.repeat(1_000_000)] as const);
  expect(await getOutcomeCode(peer.setMany(rows))).toBe('TOO_LARGE');
  expect(await http('GET', `${peer.url}/keys`)).toMatchObject([200, { keys: [] }]);
  expect(await getOutcomeCode(peer.setMany(rows.slice(1)))).toBe('done');
});

test('reading a large set over several event loop turns never shows part of a concurrent sadd', async () => {
  const peer = await open();
  const options = { bucket: 'sets' };
  for (let i = 0; i < 30; i++) await peer.sadd('s', listKeys(`m${i}-`, 1000), options);
  // The first read waits until the keys are sorted, and may then see later writes.
  await peer.get('s', options);
  const read = peer.get<string[]>('s', options);
  await peer.sadd('s', ['a', 'z'], options);
  const setMembers = (await read) ?? [];
  expect(setMembers.filter((element) => element === 'a' || element === 'z')).toEqual([]);
});

test('the feed of a leader bucket returns cursors only between transactions', async () => {
  const voters = await openVoters(fixture);
  const leader = await waitForLeader(voters);
  // Each transaction overwrites the last write of the previous one.
  for (const prefix of ['a', 'b', 'c']) {
    await leader.setMany([...listKeys(prefix, 900), 'total'].map((key) => [key, 1]));
  }
  const counts: number[] = [];
  let count = 0;
  for await (const { key, cursor, upToDate } of leader.changes({ since: 'start' })) {
    if (upToDate) break;
    if (key !== 'total') count++;
    if (cursor !== undefined) counts.push(count);
  }
  expect(counts).toEqual([900, 1800, 2700]);
});
