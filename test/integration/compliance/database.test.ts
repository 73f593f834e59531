/**
 * Tests of the `Database` interface. Every test runs against the embedded peer, both forms of `connect`,
 * and a shared peer.
 */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import * as z from 'zod';
import { connect } from '../../../src/client/connect.ts';
import {
  type AsyncStream,
  type ConfigInput,
  type Database,
  openShared,
  type Peer,
  RumeurError,
} from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { describeCallbacks } from './callbacks.suite.ts';
import { BAD_INPUT, LIMITS } from './database.bad-input.ts';
import { describeFlowControl } from './flow-control.suite.ts';
import { describeGetOrSet } from './get-or-set.suite.ts';
import { describeWrittenAt } from './written-at.suite.ts';

const fixture = new PeerFixture();
afterAll(() => fixture.close());

async function createConfig(): Promise<ConfigInput> {
  const [port = 0] = await findFreePorts(1);
  return {
    port,
    name: 'one',
    // Use a data directory, because the `acks` option counts only peers that store data on disk.
    dataDir: fixture.createFolder(),
    log: { level: 'silent' },
    limits: LIMITS,
    buckets: {
      hits: { policy: 'counter' },
      tags: { policy: 'set' },
      carts: { policy: 'siblings' },
      users: { policy: 'lww' },
      locks: { policy: 'leader', voters: [port] },
    },
  };
}

/** The database under test, and a second handle on the peer that serves it. */
interface Subject {
  readonly db: Database;
  readonly peer: Database & Pick<Peer, 'id' | 'url'>;
}

async function openWithPeer(config: ConfigInput, open: (peer: Peer) => Promise<Database>): Promise<Subject> {
  const peer = await fixture.openWith(config);
  return { db: await open(peer), peer };
}

async function openSharedPeer(config: ConfigInput): Promise<Subject> {
  const db = await openShared(config);
  const url = `http://127.0.0.1:${config.port}`;
  const client = await connect(url);
  const { id } = await client.status();
  return { db, peer: { ...client, id, url } };
}

const IMPLEMENTATIONS: [string, (config: ConfigInput) => Promise<Subject>][] = [
  ['embedded', (config) => openWithPeer(config, (peer) => Promise.resolve(peer))],
  ['remote', (config) => openWithPeer(config, (peer) => connect(peer.url))],
  ['cluster', (config) => openWithPeer(config, (peer) => connect({ endpoints: [peer.url] }))],
  ['shared', openSharedPeer],
];

const WRITTEN = { version: expect.any(String), timestamp: expect.stringMatching(/^[0-9a-f]{16}$/) };
const DATED = { writtenAt: expect.any(Number) };
const BYTES = Uint8Array.from([0, 255, 128, 34]);
const toPlain = (value: unknown): unknown => JSON.parse(JSON.stringify(value));

async function take<T>(stream: AsyncStream<T>, isLast: (item: T, count: number) => boolean): Promise<T[]> {
  const items: T[] = [];
  for await (const item of stream) {
    items.push(item);
    if (isLast(item, items.length)) break;
  }
  return items;
}

describe.each(IMPLEMENTATIONS)('the %s database', (_name, open) => {
  let peer: Subject['peer'];
  let db: Database;
  beforeAll(async () => {
    const config = await createConfig();
    const subject = await open(config);
    db = subject.db;
    peer = subject.peer;
    await eventually('the peer is ready', async () => (await fetch(`${peer.url}/readyz`)).ok);
  });
  afterAll(async () => {
    await db.close();
    await peer.close();
  });

  const VALUES = [
    null,
    false,
    0,
    '',
    'é\ud83d',
    ' "AA=="',
    [1, { a: [] }],
    { _placeholder: true, num: 0 },
    BYTES,
  ];

  test.each(VALUES.map((value) => [value]))('stores %j and returns it from every read', async (value) => {
    const written = await db.set('value', value);
    expect(written).toEqual(WRITTEN);
    expect(await db.get('value')).toEqual(value);
    expect(await db.has('value')).toBe(true);
    expect(await db.entry('value')).toEqual({ key: 'value', value, ...written, ...DATED });
    expect(await db.getMany(new Set(['missing', 'value']))).toEqual([undefined, value]);
    expect(await db.entries({ prefix: 'value' }).toArray()).toEqual([
      { key: 'value', value, ...written, ...DATED },
    ]);
    expect((await db.explain('value')).writes).toMatchObject([{ value, ...written }]);
  });

  test('returns undefined for a missing key, and reports whether a delete found the key', async () => {
    await db.set('gone', new Date(0), { ttlMs: 60_000, tags: ['t'], bucket: undefined });
    expect(await db.entry('gone')).toMatchObject({ value: '1970-01-01T00:00:00.000Z', tags: ['t'] });
    expect(await db.touch('gone')).toEqual({ found: true, ...WRITTEN });
    expect(await db.entry('gone')).not.toHaveProperty('expiresAt');
    expect(await db.delete('gone')).toEqual({ found: true, ...WRITTEN });
    expect(await db.delete('gone')).toEqual({
      found: false,
      version: expect.any(String),
      timestamp: expect.any(String),
    });
    expect(await db.get('gone')).toBeUndefined();
    expect(await db.entry('gone')).toBeUndefined();
    expect(await db.has('gone')).toBe(false);
  });

  test('applies calls in order, and copies each value at the time of the call', async () => {
    const value = { n: 1 };
    const writes = [db.set('order', 0), db.set('order', value)];
    const read = db.get('order');
    value.n = 2;
    await Promise.all(writes);
    expect(await read).toEqual({ n: 1 });
  });

  test('supports conditions, idempotency keys and acks', async () => {
    const first = await db.set('cas', 1, { ifVersion: null, idempotencyKey: 'req-1' });
    expect(await db.set('cas', 1, { ifVersion: null, idempotencyKey: 'req-1' })).toEqual(first);
    const second = await db.set('cas', 2, { ifVersion: first.version, acks: 'majority' });
    expect(second).toEqual({ ...WRITTEN, ackedBy: [{ id: peer.id, name: 'one' }] });
    const error = await db.set('cas', 3, { ifVersion: first.version }).catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(RumeurError);
    expect(error).toMatchObject({ code: 'PRECONDITION_FAILED', retryable: false });
    await expect(db.set('cas', 4, { acks: 2, timeoutMs: 1 })).rejects.toMatchObject({
      code: 'QUORUM_NOT_REACHED',
      hint: expect.any(String),
      details: WRITTEN,
    });
  });

  test('returns one result for each key of setMany and batch', async () => {
    const pairs = new Map([
      ['b:1', 1],
      ['b:2', 2],
    ]);
    expect(await db.setMany(pairs)).toEqual([WRITTEN, WRITTEN]);
    const changes = [
      { key: 'b:1', value: BYTES },
      { key: 'b:2', deleted: true },
      { key: 'b:3', deleted: true },
    ] as const;
    const found = { found: true, ...WRITTEN };
    expect(await db.batch(changes)).toEqual([
      found,
      found,
      { found: false, version: expect.any(String), timestamp: expect.any(String) },
    ]);
    expect(await db.getMany(['b:1', 'b:2'])).toEqual([BYTES, undefined]);
    expect(await db.setMany([])).toEqual([]);
    expect(await db.batch([])).toEqual([]);
    expect(await db.getMany([])).toEqual([]);
  });

  test('rejects a getMany whose values have more than 8 MiB', async () => {
    const config = await createConfig();
    const { db: large, peer: ownPeer } = await open({ ...config, limits: {}, buckets: {} });
    // Each character has two bytes in UTF-8, and the limit counts bytes.
    await large.set('k', 'é'.repeat(500_000));
    expect(await large.getMany(Array<string>(8).fill('k'))).toHaveLength(8);
    await expect(large.getMany(Array<string>(9).fill('k'))).rejects.toMatchObject({
      code: 'TOO_LARGE',
    });
    await large.close();
    await ownPeer.close();
  });

  test('lists across pages, and deletes ranges and tags', async () => {
    const keys = Array.from({ length: 1200 }, (_, i) => `p:${String(i).padStart(4, '0')}`);
    for (const part of [keys.slice(0, 600), keys.slice(600)]) {
      await db.setMany(part.map((key) => [key, BYTES]));
    }
    expect(await db.keys({ prefix: 'p:' }).toArray()).toEqual(keys);
    const entries = await db.entries({ prefix: 'p:', reverse: true, after: 'p:1199', limit: 1001 }).toArray();
    const keysBeforeLast = keys.slice(0, -1).reverse();
    expect(entries.map(({ key }) => key)).toEqual(keysBeforeLast.slice(0, 1001));
    expect(entries.at(-1)?.value).toEqual(BYTES);
    expect(await db.invalidate({ pattern: 'p:*99' })).toBe(12);
    expect(await db.clear({ prefix: 'p:', dryRun: true })).toBe(1188);
    expect(await db.clear({ prefix: 'p:' })).toBe(1188);
  });

  test('supports counters, sets, siblings and linearizable reads', async () => {
    const hits = db.bucket('hits');
    const tags = db.bucket('tags');
    const carts = db.bucket('carts');
    expect(await hits.incr('n')).toEqual({ value: 1, ...WRITTEN });
    expect((await db.incr('n', -3, { bucket: 'hits' })).value).toBe(-2);
    expect(await tags.sadd('s', new Set(['b', 'a', 'c']))).toBe(3);
    expect(await tags.srem('s', 'c')).toBe(1);
    expect(await tags.smembers('s').toArray()).toEqual(['a', 'b']);
    expect(await tags.get('s')).toEqual(['a', 'b']);
    expect(await carts.siblings('c')).toEqual({ values: [], context: undefined });
    await carts.set('c', 1);
    const { context } = await carts.siblings('c');
    await carts.set('c', 2, { context });
    await db.set('c', BYTES, { bucket: 'carts', context });
    expect((await carts.siblings('c')).values).toEqual([
      { value: 2, ...WRITTEN, ...DATED },
      { value: BYTES, ...WRITTEN, ...DATED },
    ]);
    await db.set('seat', 'Ada', { bucket: 'locks' });
    expect(await db.bucket('locks').get('seat', { consistency: 'linearizable' })).toBe('Ada');
  });

  test('validates the writes and reads of a typed bucket', async () => {
    const users = db.bucket('users', { schema: z.object({ name: z.string(), age: z.number().default(0) }) });
    await users.set('ada', { name: 'Ada' });
    await users.batch([{ key: 'max', value: { name: 'Max' } }]);
    expect(await users.getMany(['max', 'eve'])).toEqual([{ name: 'Max', age: 0 }, undefined]);
    await expect(users.set('eve', { name: 1 } as never)).rejects.toMatchObject({ code: 'VALUE_INVALID' });
    await db.set('eve', 5, { bucket: 'users' });
    await expect(users.get('eve')).rejects.toMatchObject({ code: 'VALUE_INVALID' });
    await expect(users.entries().toArray()).rejects.toMatchObject({ code: 'VALUE_INVALID' });
  });

  test('streams every change after the call to watch', async () => {
    const changes = db.watch({ prefix: 'w:' });
    const [written] = await Promise.all([db.set('w:1', BYTES), db.set('other', 1), db.delete('w:1')]);
    expect(await take(changes, (_, count) => count === 2)).toEqual([
      { bucket: 'default', key: 'w:1', value: BYTES, ...written, ...DATED },
      { bucket: 'default', key: 'w:1', deleted: true, ...WRITTEN },
    ]);
    expect(await changes.next()).toEqual({ done: true, value: undefined });
  });

  test('resumes the change feed from a cursor', async () => {
    const read = (since: string) =>
      take(db.changes({ prefix: 'f:', since }), (item) => item.upToDate === true);
    await db.set('f:1', 1);
    const first = await read('start');
    expect(first).toMatchObject([{ key: 'f:1', value: 1 }, { upToDate: true }]);
    await db.batch([
      { key: 'f:1', deleted: true },
      { key: 'f:2', value: 2 },
    ]);
    const cursor = first[1]?.cursor ?? '';
    expect(await read(cursor)).toMatchObject([
      { key: 'f:1', deleted: true },
      { key: 'f:2', value: 2, cursor: expect.any(String) },
      { upToDate: true },
    ]);
  });

  test('delivers published messages to matching subscribers', async () => {
    const messages = db.subscribe('orders.*');
    await Promise.all([
      db.publish('other', 0),
      db.publish('orders.new', { id: 1 }),
      db.publish('orders.x', BYTES),
    ]);
    const from = { id: peer.id, name: 'one' };
    expect(await take(messages, (_, count) => count === 2)).toEqual([
      { topic: 'orders.new', message: { id: 1 }, from },
      { topic: 'orders.x', message: BYTES, from },
    ]);
  });

  test('grants a lock to one holder at a time, with increasing fencing tokens', async () => {
    const { first, waiting } = await db.locks.request('job', async ({ fencingToken }) => {
      expect(await db.locks.request('job', { ifAvailable: true }, (lock) => lock)).toBeNull();
      await expect(db.locks.request('job', { timeoutMs: 1 }, () => 0)).rejects.toMatchObject({
        code: 'LOCKED',
      });
      const next = db.locks.request('job', (lock) => lock.fencingToken);
      await eventually('the second request waits', async () => (await db.locks.query()).pending.length === 1);
      return { first: fencingToken, waiting: next };
    });
    expect(await waiting).toBeGreaterThan(first);
    expect(await db.locks.query()).toEqual({ held: [], pending: [] });
  });

  test('aborts the signal of a lock that was released by force', async () => {
    await db.locks.request('job', { ttlMs: 3000 }, async (lock) => {
      expect(await db.locks.forceUnlock('job')).toMatchObject([{ fencingToken: lock.fencingToken }]);
      await eventually('the holder notices', () => lock.signal.aborted);
      expect(lock.signal.reason).toMatchObject({ code: 'LOCK_LOST' });
    });
  });

  describeFlowControl(() => db);
  describeCallbacks(() => db);
  describeWrittenAt(() => db);
  describeGetOrSet(
    () => db,
    () => connect(peer.url),
  );

  test('returns status and diagnostics', async () => {
    const { version } = await db.set('traced', 1);
    expect(await db.buckets()).toEqual(toPlain(await peer.buckets()));
    expect(await db.status()).toMatchObject({ id: peer.id, name: 'one', inSync: true });
    expect(await db.getPeers()).toEqual([]);
    expect(await db.verify()).toEqual([]);
    expect(await db.checkSync()).toEqual({ inSync: true });
    expect(await db.voters()).toMatchObject({ role: 'leader' });
    expect(await db.setVoters(new Set(['one']))).toMatchObject({ role: 'leader' });
    expect(await db.clusterStatus()).toMatchObject({ self: peer.id });
    expect(await db.trace(version)).toMatchObject({ version });
    expect(await db.recentMetrics()).toMatchObject({ points: expect.any(Array) });
  });

  test('rejects an aborted call or stream with the reason of the signal', async () => {
    const controller = new AbortController();
    const next = db.watch({ signal: controller.signal }).next();
    controller.abort(new RangeError('stop'));
    await expect(next).rejects.toThrow(RangeError);
    await expect(db.set('aborted', 1, { signal: controller.signal })).rejects.toThrow(RangeError);
    expect(await db.has('aborted')).toBe(false);
  });

  test.each(BAD_INPUT)('rejects %s with %s', async (_input, code, call) => {
    const before = await db.buckets();
    const result = call(db as never);
    await expect(result).rejects.toBeInstanceOf(RumeurError);
    await expect(result).rejects.toMatchObject({ name: 'RumeurError', code });
    expect(await db.buckets()).toEqual(before);
  });
});

test('connect, openShared and Peer.open refuse a callback', async () => {
  const callback = (() => undefined) as never;
  await expect(connect('localhost:1', callback)).rejects.toThrow('await connect(');
  await expect(openShared({}, callback)).rejects.toThrow('await openShared(');
  await expect(fixture.openWith({}, callback)).rejects.toThrow('await open(');
});
