/** A large set of a leader bucket is stored as an array with layers, which no reader may notice. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, jest, test } from '@jest/globals';
import type { OpenOptions, Peer } from '../../../src/index.ts';
import { Frame } from '../../../src/protocol/frame/frame.ts';
import { takeBackup } from '../../tools/backup.ts';
import { eventuallyPasses } from '../../tools/eventually.ts';
import { findInFiles } from '../../tools/find-in-files.ts';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { createRandom } from '../../tools/seeds.ts';
import { cli } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture(buildFastDefaults());
afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.close();
});

const ONE_VOTER = { buckets: { default: { policy: 'leader', voters: 1 } } } as const;
const toMember = (n: number): string => `user:${String(n).padStart(35, '0')}`;
/** 1,000 members have 43 kB. */
const listMembers = (count: number, first = 0) =>
  Array.from({ length: count }, (_, i) => toMember(first + i));

async function openAlone(name = 'one', options?: OpenOptions): Promise<Peer> {
  const peer = await fixture.open(name, ONE_VOTER, options);
  await peer.whenReady();
  return peer;
}

test('a change of one member neither writes nor reads the others', async () => {
  const peer = await openAlone();
  await peer.sadd('set', listMembers(5000));
  await peer.sadd('set', 'first');
  await peer.scard('set');
  const encode = jest.spyOn(Frame, 'of');
  const readValue = jest.spyOn(Frame.prototype, 'value');
  for (const member of listMembers(20, 4990)) {
    await peer.srem('set', member);
    await peer.sadd('set', `${member}+`);
    expect(await peer.sismember('set', member)).toBe(false);
  }
  const frameBytes = encode.mock.results.map(({ value }) => (value as Frame).length);
  expect(frameBytes).toHaveLength(30);
  expect(Math.max(...frameBytes)).toBeLessThan(2000);
  const readLengths = readValue.mock.results.map(({ value }) => (value as string).length);
  expect(Math.max(...readLengths)).toBeLessThan(2000);
});

test('every read, a watch and a snapshot agree with a model, also with many changes in flight', async () => {
  // With one voter, the leader cannot change during the test.
  const [port = 0] = await findFreePorts(1);
  const buckets = { default: { policy: 'leader', voters: [port] } } as const;
  const leader = await fixture.open('leader', { port, buckets });
  const follower = await fixture.open('follower', { peers: [port], buckets });
  await Promise.all([leader.whenReady(), follower.whenReady()]);
  const random = createRandom();
  const model = new Set(listMembers(1000));
  // A client may write the array itself, in any order and with duplicates.
  await leader.set('set', [...model].reverse().concat(toMember(1)), { tags: ['tag'] });
  await follower.has('set');
  const changes = follower.watch();
  await changes.ready;
  for (let round = 0; round < 12; round++) {
    using snapshot = await follower.snapshot();
    const before = await follower.get('set');
    const states: string[][] = [];
    const calls = Array.from({ length: 5 }, async () => {
      const members = listMembers(random.integer(1, 3) ** 5, random.integer(0, 1200));
      const isAdding = random.float() < 0.6;
      const changed = members.filter((member) => model.has(member) !== isAdding);
      for (const member of changed) model[isAdding ? 'add' : 'delete'](member);
      if (changed.length > 0) states.push([...model].sort());
      expect(await leader[isAdding ? 'sadd' : 'srem']('set', members)).toBe(changed.length);
    });
    await Promise.all(calls);
    const entry = await follower.entry<string[]>('set');
    let version = entry?.version;
    for (const value of states) {
      const { value: change } = await changes.next();
      expect(change).toMatchObject({ key: 'set', value });
      version = change?.version;
    }
    expect(entry).toMatchObject({ value: states.at(-1) ?? before, version, tags: ['tag'] });
    expect(await follower.smembers('set').toArray()).toEqual([...model].sort());
    expect(await follower.scard('set')).toBe(model.size);
    expect(await snapshot.get('set')).toEqual(before);
  }
  expect(await follower.count()).toBe(1);
  expect(await follower.srem('set', [...model])).toBe(model.size);
  expect(await leader.has('set')).toBe(false);
});

test('conditions, TTLs and other writes treat the set as one value', async () => {
  const peer = await openAlone();
  const { version: first } = await peer.set('set', listMembers(1000), { ttlMs: 5000 });
  await peer.sadd('set', 'a');
  const refusal = { code: 'PRECONDITION_FAILED' };
  await expect(peer.set('set', 1, { ifVersion: first })).rejects.toMatchObject(refusal);
  const version = (await peer.entry('set'))?.version as string;
  const checked = peer.atomic().check('set', version).set('other', 1);
  expect(await checked.commit()).toMatchObject({ ok: true });
  await peer.touch('set', { ttlMs: 1000 });
  await peer.sadd('set', 'b');
  expect(await peer.get('set')).toEqual(['a', 'b', ...listMembers(1000)]);
  await sleep(1100);
  expect(await peer.has('set')).toBe(false);
  await peer.sadd('set', 'c');
  expect(await peer.get('set')).toEqual(['c']);
});

test('a restart, a restore and a rebuild keep the set, and compact erases a removed member', async () => {
  const peer = await openAlone();
  await peer.sadd('set', listMembers(1000));
  await peer.sadd('set', listMembers(100, 1000));
  await peer.srem('set', toMember(0));
  const expected = listMembers(1099, 1);
  const file = join(fixture.folder, 'one.backup');
  writeFileSync(file, await takeBackup(peer));
  await peer.close();

  const restarted = await openAlone();
  expect(await restarted.get('set')).toEqual(expected);
  expect((await restarted.status()).buckets['default']).toMatchObject({ keys: 1 });
  expect((await restarted.compact()).kept).toEqual([]);
  expect(findInFiles(join(fixture.folder, 'one'), toMember(0))).toEqual([]);
  expect(await restarted.get('set')).toEqual(expected);

  await restarted.delete('set');
  expect(await cli(['--url', restarted.url as string, 'restore', file])).toMatchObject({ code: 0 });
  expect(await restarted.get('set')).toEqual(expected);

  const rebuilt = await openAlone('rebuilt', { restoreFrom: file });
  await rebuilt.sadd('set', 'a');
  expect(await rebuilt.get('set')).toEqual(['a', ...expected]);
});

test('a voter that has missed changes catches up, and its feed reports the whole set', async () => {
  const ports = await findFreePorts(3);
  const config = { peers: ports, buckets: { default: { policy: 'leader', voters: ports } } } as const;
  const open = (i: number) => fixture.open(`peer${i}`, { ...config, port: ports[i] });
  const [first, , late] = await Promise.all([open(0), open(1), open(2)]);
  await Promise.all([first.whenReady(), late.whenReady()]);
  await eventuallyPasses('a leader takes the set', () => first.sadd('set', listMembers(1000)));
  await late.has('set');
  await late.close();
  for (const count of [4000, 500, 50, 1]) {
    await eventuallyPasses('a leader takes the write', () =>
      first.sadd('set', listMembers(count, 10 * count)),
    );
  }
  const expected = await first.get<string[]>('set');
  const returned = await open(2);
  await returned.whenReady();
  expect(await returned.get('set')).toEqual(expected);
  const feed = returned.changes({ since: 'start' });
  expect((await feed.next()).value).toMatchObject({ key: 'set', value: expected });
});

test('a set has at most 250,000 members', async () => {
  const peer = await openAlone();
  const members = Array.from({ length: 250_000 }, (_, i) => String(i));
  await peer.set('set', members);
  await expect(peer.sadd('set', 'a')).rejects.toMatchObject({ code: 'TOO_LARGE' });
});
