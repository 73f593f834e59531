/* `compact` leaves no deleted, replaced or expired value in any file, and reports what must stay. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from '@jest/globals';
import { loadConfig } from '../../../src/config/load-config.ts';
import { type CompactionResult, type ConfigInput, type Peer } from '../../../src/index.ts';
import { connect } from '../../../src/client/connect.ts';
import { toDeadLetterPrefix } from '../../../src/connectors/state-bucket.ts';
import { CONNECTORS_BUCKET } from '../../../src/model/base/ids.ts';
import { compactStoppedPeer } from '../../../src/runtime/compact-stopped-peer.ts';
import { eventually } from '../../tools/eventually.ts';
import { findInFiles } from '../../tools/find-in-files.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { isLinked, waitUntilLinked } from '../../tools/wait-until-linked.ts';

useVirtualTime();

const SECRET = 'zoe.secret@example.com';
const SECRET_KEY = 'customer:zoe-the-secret';

const fixture = new PeerFixture();
afterEach(() => fixture.close());

const find = ({ name }: Pick<Peer, 'name'>, text: string) => findInFiles(join(fixture.folder, name), text);

async function openCluster<const Names extends readonly string[]>(
  names: Names,
  config: Partial<ConfigInput> = {},
) {
  const peers: Peer[] = [];
  for (const name of names) {
    peers.push(await fixture.open(name, { ...config, peers: peers.map(({ url }) => url) }));
  }
  await waitUntilLinked(...peers);
  return peers as { -readonly [I in keyof Names]: Peer };
}

const waitForExpiry = (peer: Peer, key: string, bucket?: string) =>
  eventually(`${key} has expired`, async () => !(await peer.has(key, { bucket })));

/** Compacts with a config that names only the directory, as one for an embedded peer would. */
const compactStopped = async ({ name }: Peer): Promise<CompactionResult> =>
  compactStoppedPeer(await loadConfig({ port: 0, dataDir: join(fixture.folder, name) }));

describe.each([
  { policy: 'lww' },
  { policy: 'lww', shards: 4 },
  { policy: 'record' },
  { policy: 'siblings' },
  { policy: 'leader' },
] as const)('in a bucket with %j', (settings) => {
  test('no peer keeps a deleted or replaced value, or the deleted key', async () => {
    const peers = await openCluster(['a', 'b']);
    const [a] = peers;
    await a.createBucket('data', settings);
    const data = a.bucket('data');
    await data.set(SECRET_KEY, { mail: SECRET });
    await data.set('replaced', { mail: SECRET });
    await data.set('replaced', { mail: 'none' });
    await data.delete(SECRET_KEY);
    for (const peer of peers) {
      expect(find(peer, SECRET)).not.toEqual([]);
      const { kept } = await peer.compact();
      expect(kept).toEqual([]);
      expect(find(peer, SECRET)).toEqual([]);
      expect(find(peer, SECRET_KEY)).toEqual([]);
      expect(await peer.get('replaced', { bucket: 'data' })).toEqual({ mail: 'none' });
    }
  });
});

describe.each(['lww', 'record', 'leader'] as const)('with the policy %s', (policy) => {
  test.each(['running', 'stopped'])('a %s peer removes a value that has just expired', async (state) => {
    const peer = await fixture.open('a');
    await peer.createBucket('data', { policy });
    await peer.set('lasting', { n: 1 }, { bucket: 'data', ttlMs: 3_600_000 });
    await peer.set(SECRET_KEY, { mail: SECRET }, { bucket: 'data', ttlMs: 100 });
    await waitForExpiry(peer, SECRET_KEY, 'data');
    if (state === 'stopped') await peer.close();
    const { kept } = state === 'stopped' ? await compactStopped(peer) : await peer.compact();
    expect(kept).toEqual([]);
    expect(find(peer, SECRET)).toEqual([]);
    expect(find(peer, SECRET_KEY)).toEqual([]);
    await peer.close();
    const restarted = await fixture.open('a');
    expect(await restarted.keys({ bucket: 'data' }).toArray()).toEqual(['lasting']);
  });
});

test('a set keeps no removed member', async () => {
  const peer = await fixture.open('a', { buckets: { default: { policy: 'set' } } });
  await peer.sadd('customers', [SECRET, 'kept']);
  await peer.srem('customers', [SECRET]);
  await peer.compact();
  expect(find(peer, SECRET)).toEqual([]);
  expect(await peer.smembers('customers').toArray()).toEqual(['kept']);
});

test('a transaction leaves no copy of a value that is deleted later', async () => {
  const peer = await fixture.open('a');
  for (const name of ['one', 'two']) await peer.createBucket(name, { policy: 'leader' });
  await peer
    .atomic()
    .set('k', SECRET, { bucket: 'one' })
    .set('k', SECRET, { bucket: 'two' })
    .commit({ idempotencyKey: 'first' });
  await peer.delete('k', { bucket: 'one' });
  await peer.delete('k', { bucket: 'two' });
  await peer.compact();
  expect(find(peer, SECRET)).toEqual([]);
});

describe('while a member is offline', () => {
  test('the key stays and names the member, whose copy does not come back', async () => {
    const [a, b] = await openCluster(['a', 'b']);
    await a.set(SECRET_KEY, SECRET);
    await b.close();
    await a.delete(SECRET_KEY);
    const waitingFor = [{ id: b.id, name: 'b' }];
    const expected = [{ bucket: 'default', kind: 'keys', count: 1, reason: 'members', waitingFor }];
    expect((await a.compact()).kept).toEqual(expected);
    expect(find(a, SECRET)).toEqual([]);
    const returned = await fixture.open('b', { peers: [a.url] });
    await waitUntilLinked(a, returned);
    expect(await returned.has(SECRET_KEY)).toBe(false);
    expect((await a.compact()).kept).toEqual([]);
    expect(find(a, SECRET_KEY)).toEqual([]);
  });

  test('a stopped peer keeps the key too', async () => {
    const [a, b] = await openCluster(['a', 'b']);
    await a.set(SECRET_KEY, SECRET, { acks: 'all' });
    await b.close();
    await a.delete(SECRET_KEY);
    await a.close();
    expect((await compactStopped(a)).kept).toMatchObject([{ kind: 'keys', waitingFor: [{ name: 'b' }] }]);
    expect(find(a, SECRET)).toEqual([]);
  });

  test.each(['lww', 'leader'] as const)(
    'an expired value of a %s bucket becomes a tombstone',
    async (policy) => {
      const [a, b, c] = await openCluster(['a', 'b', 'c']);
      await a.createBucket('data', { policy });
      await a.set('k', 'older', { bucket: 'data' });
      await eventually('c has the key', () => c.has('k', { bucket: 'data', consistency: 'stale' }));
      await c.close();
      await a.set('k', SECRET, { bucket: 'data', ttlMs: 100 });
      await waitForExpiry(a, 'k', 'data');
      for (const peer of [a, b]) {
        expect((await peer.compact()).kept).toMatchObject([{ kind: 'keys', waitingFor: [{ name: 'c' }] }]);
        expect(find(peer, SECRET)).toEqual([]);
      }
      const returned = await fixture.open('c', { peers: [a.url] });
      await waitUntilLinked(a, returned);
      expect(await returned.has('k', { bucket: 'data' })).toBe(false);
    },
  );
});

test('a member that returns applies an invalidation first, and keeps no filter', async () => {
  const [a, b] = await openCluster(['a', 'b']);
  await a.close();
  await b.set('order', SECRET, { tags: [SECRET_KEY] });
  await b.close();
  const office = await fixture.open('a');
  await office.invalidate({ tag: SECRET_KEY });
  expect((await office.compact()).kept).toMatchObject([{ kind: 'rules', waitingFor: [{ name: 'b' }] }]);
  const shop = await fixture.open('b', { peers: [office.url] });
  await eventually('the peers are linked', () => isLinked(shop, office));
  for (const peer of [shop, office]) {
    expect((await peer.compact()).kept).toEqual([]);
    expect(find(peer, SECRET)).toEqual([]);
    expect(find(peer, SECRET_KEY)).toEqual([]);
  }
});

test('a renewal that lost against a later write leaves no copy of the value', async () => {
  const [a, b] = await openCluster(['a', 'b']);
  await a.set('k', SECRET, { ttlMs: 3_600_000, acks: 'all' });
  await b.close();
  await a.set('k', 'newer');
  await a.close();
  const alone = await fixture.open('b');
  await alone.touch('k');
  const returned = await fixture.open('a', { peers: [alone.url] });
  await waitUntilLinked(alone, returned);
  for (const peer of [returned, alone]) {
    await peer.compact();
    expect(find(peer, SECRET)).toEqual([]);
    expect(await peer.get('k')).toBe('newer');
  }
});

test('it reports what a durable consumer and a retry still need', async () => {
  const peer = await fixture.open('a');
  await peer.set(SECRET_KEY, SECRET);
  await peer.retainChanges('reader');
  const refused = peer.set(SECRET_KEY, SECRET, { ifVersion: null, idempotencyKey: 'first' });
  await expect(refused).rejects.toMatchObject({ code: 'PRECONDITION_FAILED' });
  await peer.delete(SECRET_KEY);
  expect((await peer.compact()).kept).toEqual([
    { bucket: 'default', kind: 'errors', count: 1, reason: 'retention', waitingFor: [] },
    { bucket: 'default', kind: 'keys', count: 1, reason: 'consumer', waitingFor: [] },
  ]);
  expect(find(peer, SECRET)).toEqual([]);
});

test('it reports a dead letter, which can quote a value, until the connector has deleted it', async () => {
  const peer = await fixture.open('a');
  await peer.createBucket(CONNECTORS_BUCKET, { policy: 'leader' });
  const state = peer.bucket(CONNECTORS_BUCKET);
  const key = `${toDeadLetterPrefix('archive')}hash`;
  await state.set(key, { bucket: 'default', key: SECRET_KEY, error: { message: `invalid row ${SECRET}` } });
  expect((await peer.compact()).kept).toMatchObject([{ kind: 'errors', count: 1, reason: 'consumer' }]);
  await state.delete(key);
  expect((await peer.compact()).kept).toEqual([]);
  expect(find(peer, SECRET)).toEqual([]);
});

async function readFeed(peer: Peer, since: string) {
  const keys: string[] = [];
  for await (const { key, upToDate, cursor } of peer.changes({ since })) {
    if (upToDate) return { keys, cursor };
    keys.push(key);
  }
  throw new Error('the feed has ended');
}

test('an older cursor works until a restart, and a new peer does not receive the key', async () => {
  const peer = await fixture.open('a');
  await peer.set(SECRET_KEY, SECRET);
  const before = await readFeed(peer, 'start');
  await peer.delete(SECRET_KEY);
  await peer.compact();
  const after = await readFeed(peer, before.cursor);
  expect(after.keys).toEqual([SECRET_KEY]);
  await peer.set('last', 1);
  const joined = await fixture.open('b', { peers: [peer.url] });
  await eventually('the new peer has the data', () => joined.has('last'));
  await joined.close();
  expect(find(joined, SECRET_KEY)).toEqual([]);
  await peer.close();
  const restarted = await fixture.open('a');
  await expect(readFeed(restarted, before.cursor)).rejects.toMatchObject({ code: 'CURSOR_EXPIRED' });
  expect((await readFeed(restarted, after.cursor)).keys).toEqual(['last']);
});

test('it deletes the damaged segments', async () => {
  const peer = await fixture.open('a');
  const folder = join(fixture.folder, 'a', 'damaged');
  mkdirSync(folder);
  writeFileSync(join(folder, '7.log'), SECRET);
  expect((await peer.compact()).damagedFiles).toBe(1);
  expect(find(peer, SECRET)).toEqual([]);
});

test('it waits for a backup, which stays complete, and the peer serves meanwhile', async () => {
  const peer = await fixture.open('a');
  await peer.set('secret', SECRET);
  for (let i = 0; i < 8; i++) await peer.set(`large${i}`, 'x'.repeat(60_000));
  const chunks = peer.backup()[Symbol.asyncIterator]();
  await chunks.next();
  await peer.delete('secret');
  let isDone = false;
  const compacted = peer.compact().then(() => {
    isDone = true;
  });
  const { disk } = await peer.status();
  await eventually('the copy exists', async () => {
    const now = await peer.status();
    return Number(now.disk?.fileBytes) > 1.5 * Number(disk?.liveBytes);
  });
  await peer.set('meanwhile', 1);
  expect(isDone).toBe(false);
  let chunk = await chunks.next();
  while (!chunk.done) chunk = await chunks.next();
  await compacted;
  expect(find(peer, SECRET)).toEqual([]);
  expect(await peer.get('meanwhile')).toBe(1);
});

test('each of several calls covers the deletes before it', async () => {
  const peer = await fixture.open('a');
  const erase = async (i: number) => {
    await peer.set(`k${i}`, `${SECRET}-${i}`);
    await peer.delete(`k${i}`);
    await peer.compact();
    return find(peer, `${SECRET}-${i}`);
  };
  const first = peer.compact();
  const found = await Promise.all([1, 2, 3].map(erase));
  await first;
  expect(found.flat()).toEqual([]);
});

test('a client needs the admin grant', async () => {
  const peer = await fixture.open('a', SECURE);
  const open = async (name: string, grant: string) => {
    const { token } = await peer.createToken(name, { grants: [grant] });
    const tls = { ca: fixture.read(peer, 'certificate') };
    return fixture.track(await connect(peer.url.replace('http:', 'https:'), { token, tls }));
  };
  const writer = await open('writer', 'read,write *:*');
  await expect(writer.compact()).rejects.toMatchObject({ code: 'FORBIDDEN' });
  const admin = await open('operator', 'admin *:*');
  expect(await admin.compact()).toMatchObject({ kept: [], damagedFiles: 0 });
});
