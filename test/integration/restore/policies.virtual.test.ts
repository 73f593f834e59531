import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { callForValue, connect } from '../../tools/socket-client.ts';
import { createKeys, readVectors, restore, runRestore, saveBackup } from './fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(60_000);
const peers = new PeerFixture(SECURE);
const REPLACE = ['--mode', 'replace'];
const LATER = Date.now() + 3_600_000;
/** `a` is the only voter, and `b` is a follower that does not forward writes. */
let a: Peer;
let b: Peer;

beforeAll(async () => {
  const ports = await findFreePorts(2);
  const buckets = {
    once: { policy: 'fww' },
    carts: { policy: 'siblings' },
    hits: { policy: 'counter' },
    sets: { policy: 'set' },
    exact: { policy: 'leader', voters: ports.slice(0, 1), forward: false },
  } as const;
  const open = (port: number) =>
    peers.open(`p${port}`, { port, peers: ports, buckets, security: { mode: 'off' } });
  [a, b] = (await Promise.all(ports.map(open))) as [Peer, Peer];
  await eventually('a is the leader', async () => (await a.voters()).role === 'leader');
});
afterAll(() => peers.close());

async function callAt(peer: Peer, event: string, ...args: unknown[]): Promise<unknown> {
  const socket = await connect(peer.url);
  return callForValue(socket, event, ...args).finally(() => socket.close());
}

/** A status reports `inSync` while a write is in transit, so this also compares the vectors. */
async function sync(): Promise<void> {
  await waitUntilLinked(a, b);
  await eventually('both peers have the same writes', async () => {
    expect(await readVectors(a)).toEqual(await readVectors(b));
    return true;
  });
}

const backUp = () => sync().then(() => saveBackup(a, peers.folder));

test('missing undoes a clear at all peers, and keeps a newer write', async () => {
  const bytes = Uint8Array.of(0, 255, 10);
  await callAt(a, 'set', 'u:big', '12345678901234567890.10', { raw: true });
  await a.set('u:bytes', bytes);
  await a.set('u:ttl', 1, { tags: ['x'], ttlMs: 600_000 });
  await a.touch('u:ttl', { ttlMs: 900_000 });
  const { expiresAt } = (await a.entry('u:ttl')) ?? {};
  await a.set('u:newer', 'old');
  await a.set('u:expired', 1, { ttlMs: 1 });
  await a.set('u:ephemeral', 1, { ephemeral: true });
  await a.set('outside', 1, { idempotencyKey: 'once' });
  await eventually('the value has expired', async () => (await a.get('u:expired')) === undefined);
  const file = await backUp();
  // Otherwise the rule of the clear would delete this key later, during the dry run.
  await eventually('the ephemeral key is visible', () => b.has('u:ephemeral'));
  await b.clear({ all: true });
  await b.set('u:newer', 'new');
  await sync();

  const before = await readVectors(a);
  const planned = await restore(a, file, '--prefix', 'u:', '--dry-run');
  expect(await readVectors(a)).toEqual(before);
  expect(planned).toMatchObject({ created: 3, skipped: { exists: 1, expired: 1, ephemeral: 1 } });
  expect(planned.buckets['default']?.exists?.examples).toEqual(['u:newer']);
  expect((await restore(a, file, '--prefix', 'u:')).buckets).toEqual(planned.buckets);
  await sync();
  expect(await callAt(b, 'get', 'u:big', { raw: true })).toBe('12345678901234567890.10');
  const restoredBytes = (await b.get('u:bytes')) as Uint8Array;
  expect([...restoredBytes]).toEqual([...bytes]);
  expect(await b.entry('u:ttl')).toMatchObject({ value: 1, tags: ['x'], expiresAt });
  expect(await b.getMany(['u:newer', 'u:ephemeral', 'outside'])).toEqual(['new', undefined, undefined]);
});

test('replace makes a range equal to the backup, and writes only the difference', async () => {
  const keys = [...createKeys('r:', 700), 'r:\uffff', 'r:😀'];
  await a.setMany(keys.map((key) => [key, 1]));
  await a.set('r:owned', 'permanent');
  const file = await backUp();
  const extra = [...createKeys('r:1x', 600), 'r:', 'r:😀😀'];
  // `r` and `r;` sort just before and just after the keys with the prefix `r:`.
  await a.setMany([...extra, 'r', 'r;', 'r:5'].map((key) => [key, 2]));
  await a.set('r:6', 1, { tags: ['other'] });
  await a.delete('r:7');
  for (const key of ['r:owned', 'r:online']) await b.set(key, 'live', { ephemeral: true });
  await sync();

  const expected = {
    created: 1, // r:7
    replaced: 2, // r:5 and r:6
    deleted: extra.length,
    unchanged: keys.length - 3,
    skipped: { ephemeral: 1 },
  };
  expect(await restore(a, file, '--prefix', 'r:', ...REPLACE, '--dry-run')).toMatchObject(expected);
  expect(await restore(a, file, '--prefix', 'r:', ...REPLACE)).toMatchObject(expected);
  expect(await a.getMany(keys)).toEqual(keys.map(() => 1));
  expect(await a.getMany(extra)).toEqual(extra.map(() => undefined));
  expect(await a.getMany(['r', 'r;', 'r:owned', 'r:online'])).toEqual([2, 2, 'live', 'live']);
  const before = await readVectors(a);
  expect(await restore(a, file, '--prefix', 'r:', ...REPLACE)).toMatchObject({ unchanged: keys.length });
  expect(await readVectors(a)).toEqual(before);
});

test('a recent invalidation at another peer does not delete the restored values', async () => {
  await a.set('i:1', 1, { tags: ['stale'] });
  await a.touch('i:1', { ttlMs: 900_000 });
  const file = await backUp();
  await b.invalidate({ tag: 'stale' });
  expect(await restore(a, file, '--prefix', 'i:')).toMatchObject({ created: 1 });
  await sync();
  expect(await a.get('i:1')).toBe(1);
  expect(await b.get('i:1')).toBe(1);
});

test('replace reports the keys of an fww bucket that it cannot change', async () => {
  const file = await backUp();
  await a.set('later', 1, { bucket: 'once' });
  expect(await runRestore(a, file, '--bucket', 'once', ...REPLACE)).toMatchObject({
    code: 4,
    stdout: 'once: 1 skipped (first writer wins): later\n',
  });
});

test('all siblings return, in their order', async () => {
  const carts = { bucket: 'carts' };
  await a.set('cart', 'first', carts);
  const { context } = await a.siblings('cart', carts);
  for (const value of ['x', 'y', 'z']) await a.set('cart', value, { ...carts, context: context as string });
  const file = await backUp();
  const read = async () => {
    await sync();
    const { values } = await a.siblings('cart', carts);
    return values.map(({ value }) => value);
  };
  await a.delete('cart', carts);
  expect(await restore(b, file, '--bucket', 'carts')).toMatchObject({ created: 1 });
  expect(await read()).toEqual(['x', 'y', 'z']);
  await a.set('cart', 'z', carts);
  expect(await restore(b, file, '--bucket', 'carts', ...REPLACE)).toMatchObject({ replaced: 1 });
  expect(await read()).toEqual(['x', 'y', 'z']);
});

test('a counter gets its value and its expiry, however often it is restored', async () => {
  const hits = { bucket: 'hits' };
  for (const peer of [a, b]) {
    for (const key of ['gone', 'grown']) await peer.incr(key, 5, hits);
  }
  await a.incr('window', 7, { ...hits, expiresAt: LATER });
  const file = await backUp();
  for (const key of ['gone', 'window']) await a.delete(key, hits);
  for (const key of ['grown', 'window', 'extra']) await a.incr(key, 1, hits);
  const read = () => sync().then(() => a.getMany(['gone', 'grown', 'window', 'extra'], hits));
  for (const peer of [b, a]) await restore(peer, file, '--bucket', 'hits');
  // The default mode restores only `gone`, because the other keys exist.
  expect(await read()).toEqual([10, 11, 1, 1]);
  for (const peer of [b, a]) await restore(peer, file, '--bucket', 'hits', ...REPLACE);
  expect(await read()).toEqual([10, 10, 7, undefined]);
  expect(await a.entry('window', hits)).toMatchObject({ expiresAt: LATER });
});

test('simultaneous calls do not add the difference to a counter twice', async () => {
  const socket = await connect(a.url, { transports: ['websocket'] });
  await a.incr('raced', 1, { bucket: 'hits' });
  const send = (value: string) =>
    callForValue(socket, 'restore', [{ key: 'raced', value }], { bucket: 'hits', replace: true });
  await Promise.all(['5', '9', '9', '9', '9', '9'].map(send));
  socket.close();
  expect(await a.get('raced', { bucket: 'hits' })).toBe(9);
});

test('missing never overwrites a write that races with it at the leader', async () => {
  const exact = { bucket: 'exact' };
  const keys = createKeys('race:', 50);
  const socket = await connect(b.url, { transports: ['websocket'] });
  for (const key of keys) {
    const restored = callForValue(socket, 'restore', [{ key, value: '"old"' }], exact).catch(() => undefined);
    // Delay each write by one more event loop turn than the last, to try many interleavings.
    for (let turn = 0; turn < keys.indexOf(key); turn++) await new Promise(setImmediate);
    await Promise.all([a.set(key, 'new', exact), restored]);
  }
  socket.close();
  expect(await a.getMany(keys, exact)).toEqual(keys.map(() => 'new'));
  await a.clear({ ...exact, prefix: 'race:' });
});

test('missing adds the absent members of a set, and replace removes the others', async () => {
  const sets = { bucket: 'sets' };
  await a.sadd('s', ['x', 'y'], sets);
  const file = await backUp();
  await a.srem('s', ['x'], sets);
  for (const key of ['s', 't']) await a.sadd(key, ['z'], sets);
  expect(await restore(a, file, '--bucket', 'sets')).toMatchObject({ created: 1, unchanged: 1 });
  expect(await a.get('s', sets)).toEqual(['x', 'y', 'z']);
  expect(await restore(a, file, '--bucket', 'sets', ...REPLACE)).toMatchObject({ deleted: 2 });
  expect(await a.getMany(['s', 't'], sets)).toEqual([['x', 'y'], undefined]);
});

test('a follower without forward restores a leader bucket, and leaves the locks alone', async () => {
  const exact = { bucket: 'exact' };
  await a.set('gone', 1, { ...exact, tags: ['x'], ttlMs: 900_000 });
  const { expiresAt } = (await a.entry('gone', exact)) ?? {};
  await a.set('changed', 1, exact);
  const file = await a.locks.request('old', backUp);
  await a.delete('gone', exact);
  for (const key of ['changed', 'extra']) await a.set(key, 2, exact);
  await expect(b.set('direct', 1, exact)).rejects.toMatchObject({ code: 'NOT_LEADER' });
  await a.locks.request('held', async () => {
    const summary = await restore(b, file, '--bucket', 'exact', ...REPLACE);
    expect(summary).toMatchObject({ created: 1, replaced: 1, deleted: 1, unchanged: 0 });
    const isFree = (name: string) => a.locks.request(name, { ifAvailable: true }, (lock) => lock !== null);
    expect(await isFree('held')).toBe(false);
    expect(await isFree('old')).toBe(true);
  });
  expect(await a.getMany(['changed', 'extra'], exact)).toEqual([1, undefined]);
  expect(await a.entry('gone', exact)).toMatchObject({ value: 1, tags: ['x'], expiresAt });
});
