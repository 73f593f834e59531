/* The default TTL of a bucket. */
import { afterEach, describe, expect, test } from '@jest/globals';
import { parseConfig } from '../../../src/config/config.ts';
import type { Peer } from '../../../src/index.ts';
import { HOUR_MS } from '../../../src/model/base/time-units.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { cli } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { restore, saveBackup } from '../restore/fixture.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterEach(() => fixture.close());

type Config = Parameters<PeerFixture['open']>[1];

async function openPair(first: Config = {}, second: Config = {}): Promise<[Peer, Peer]> {
  const a = await fixture.open('a', { labels: { site: 'a' }, ...first });
  const b = await fixture.open('b', { peers: [a.url], ...second });
  await waitUntilLinked(a, b);
  return [a, b];
}

/** Returns the whole hours until a key expires, `never`, or `absent`. */
async function readHours(peer: Peer, key: string, bucket = 'data') {
  const entry = await peer.entry(key, { bucket });
  if (!entry) return 'absent';
  return entry.expiresAt === undefined ? 'never' : Math.round((entry.expiresAt - Date.now()) / HOUR_MS);
}

const listWarnings = async (peer: Peer) => (await peer.showBucket('data')).warnings.map(({ code }) => code);

test.each([
  { policy: 'lww' },
  { policy: 'lww', on: ['site=a'] },
  { policy: 'record' },
  { policy: 'leader' },
  { policy: 'leader', on: ['site=a'] },
] as const)('every write at every peer takes it in a bucket with %j', async (settings) => {
  const peers = await openPair();
  for (const peer of peers) {
    await peer.createBucket(peer.name, { ...settings, ttlMs: 5 * HOUR_MS });
    const data = peer.bucket(peer.name);
    await data.set('set', {});
    await data.set('conditional', {}, { ifVersion: null, idempotencyKey: peer.name });
    await data.setMany([['many', {}]]);
    await data.batch([
      { key: 'batch', value: {} },
      { key: 'batch-never', value: {}, ttlMs: 'never' },
    ]);
    await data.set('own', {}, { ttlMs: HOUR_MS });
    await data.patch('own', { n: 1 });
    await data.set('never', {}, { ttlMs: 'never', ifVersion: null });
    await data.patch('never', { n: 1 });
    await data.set('touched', {}, { ttlMs: HOUR_MS });
    await data.touch('touched');
    await data.set('kept', {});
    await data.touch('kept', { ttlMs: 'never' });
    const keys = await data.keys().toArray();
    const hours = await Promise.all(keys.map(async (key) => [key, await readHours(peer, key, peer.name)]));
    expect(Object.fromEntries(hours)).toEqual({
      ...{ set: 5, conditional: 5, many: 5, batch: 5, touched: 5, own: 1 },
      ...{ never: 'never', 'batch-never': 'never', kept: 'never' },
    });
  }
});

test('a key of a sharded bucket expires', async () => {
  const [a, b] = await openPair();
  await a.createBucket('data', { shards: 4, replicas: 1, ttlMs: 2000 });
  const keys = ['a', 'b', 'c', 'd', 'e', 'f'];
  for (const key of keys) await b.set(key, 1, { bucket: 'data' });
  expect(await a.count({ bucket: 'data' })).toBe(keys.length);
  await eventually('the keys have expired', async () => (await a.count({ bucket: 'data' })) === 0);
});

describe.each([
  { values: 'lww', counters: 'counter' },
  { values: 'leader', counters: 'leader' },
] as const)('with the policies %j', ({ values, counters }) => {
  async function createBuckets(): Promise<[Peer, Peer]> {
    const [a, b] = await openPair();
    await a.createBucket('data', { policy: values, ttlMs: 5 * HOUR_MS });
    await a.createBucket('totals', { policy: counters, ttlMs: 2 * HOUR_MS });
    return [a, b];
  }

  test('a new counter takes it', async () => {
    for (const peer of await createBuckets()) {
      const totals = peer.bucket('totals');
      await totals.incr(`plain-${peer.name}`);
      await totals.incr(`bounded-${peer.name}`, 1, { max: 9 });
      await totals.incr(`never-${peer.name}`, 1, { max: 9, ttlMs: 'never' });
      await totals.incr(`never-${peer.name}`);
      expect(await readHours(peer, `plain-${peer.name}`, 'totals')).toBe(2);
      expect(await readHours(peer, `bounded-${peer.name}`, 'totals')).toBe(2);
      expect(await readHours(peer, `never-${peer.name}`, 'totals')).toBe('never');
    }
  });

  test('each part of a transaction takes that of its bucket, and a retry survives a change', async () => {
    const [a, b] = await createBuckets();
    const commit = () =>
      b
        .atomic()
        .set('order', {}, { bucket: 'data' })
        .set('never', {}, { bucket: 'data', ttlMs: 'never' })
        .incr('sold', 1, { bucket: 'totals' })
        .commit({ idempotencyKey: 'sale' });
    const increment = () => b.incr('single', 1, { bucket: 'totals', idempotencyKey: 'single' });
    await commit();
    await increment();
    await a.updateBucket('totals', { ttlMs: 'never' });
    await commit();
    await increment();
    expect(await readHours(a, 'order')).toBe(5);
    expect(await readHours(a, 'never')).toBe('never');
    expect(await readHours(a, 'sold', 'totals')).toBe(2);
    expect(await a.getMany(['sold', 'single'], { bucket: 'totals' })).toEqual([1, 1]);
  });
});

test('a new set in a leader bucket takes it', async () => {
  const peers = await openPair();
  await peers[0].createBucket('data', { policy: 'leader', ttlMs: HOUR_MS });
  for (const peer of peers) {
    await peer.sadd(peer.name, ['member'], { bucket: 'data' });
    expect(await readHours(peer, peer.name)).toBe(1);
  }
});

test('an update applies at once at every peer, only to later writes, and spreads no plain bucket', async () => {
  const declared = { buckets: { data: {} } };
  const [a, b] = await openPair(declared, declared);
  const outsider = await fixture.open('c', { peers: [a.url] });
  await waitUntilLinked(a, b, outsider);
  await b.set('before', 1, { bucket: 'data' });
  expect(await a.updateBucket('data', { ttlMs: HOUR_MS })).toMatchObject({ ttlMs: HOUR_MS, revision: 0 });
  await b.set('during', 1, { bucket: 'data' });
  expect(await listWarnings(b)).toEqual([]);
  expect(await b.updateBucket('data', { ttlMs: 'never' })).not.toHaveProperty('ttlMs');
  await a.set('after', 1, { bucket: 'data' });
  expect(await readHours(a, 'before')).toBe('never');
  expect(await readHours(a, 'during')).toBe(1);
  expect(await readHours(a, 'after')).toBe('never');
  await expect(outsider.get('before', { bucket: 'data' })).rejects.toMatchObject({ code: 'BUCKET_UNKNOWN' });
});

describe('in a config', () => {
  const withTtl = (hours?: number) => ({ buckets: { data: { ttlMs: hours && hours * HOUR_MS } } });

  test('it applies from the first write, also while no other peer answers', async () => {
    const gone = await fixture.open('gone');
    await gone.close();
    const peer = await fixture.open('a', { ...withTtl(2), peers: [gone.url] });
    await peer.set('k', 1, { bucket: 'data' });
    expect(await readHours(peer, 'k')).toBe(2);
  });

  test.each([1, undefined])('a peer whose config says %s follows the cluster, and warns', async (hours) => {
    const [a, b] = await openPair(withTtl(2), withTtl(hours));
    await b.set('k', 1, { bucket: 'data' });
    expect(await readHours(b, 'k')).toBe(2);
    expect(await listWarnings(a)).toEqual([]);
    expect(await listWarnings(b)).toEqual(['config-differs']);
  });

  test.each([
    [9, 10],
    [10, 9],
  ])('of %d and %d hours, set apart, the longer wins', async (first, second) => {
    const a = await fixture.open('a', withTtl(first));
    const b = await fixture.open('b', withTtl(second));
    await a.set('apart', 1, { bucket: 'data' });
    await a.addPeer(b.url);
    await waitUntilLinked(a, b);
    for (const peer of [a, b]) expect((await peer.showBucket('data')).ttlMs).toBe(10 * HOUR_MS);
  });

  test('an update outlasts a restart with the former config', async () => {
    const first = await fixture.open('a', withTtl(2));
    await first.updateBucket('data', { ttlMs: 3 * HOUR_MS });
    await first.close();
    const peer = await fixture.open('a', withTtl(2));
    await peer.set('k', 1, { bucket: 'data' });
    expect(await readHours(peer, 'k')).toBe(3);
    expect(await listWarnings(peer)).toEqual(['config-differs']);
  });
});

test('a bucket that is created again does not inherit it', async () => {
  const peer = await fixture.open('a');
  await peer.createBucket('data', { ttlMs: HOUR_MS });
  await peer.deleteBucket('data');
  expect(await peer.createBucket('data')).not.toHaveProperty('ttlMs');
});

test('a restore keeps the stored expiry, and a rebuild keeps the default', async () => {
  const peer = await fixture.open('a');
  await peer.createBucket('data', { ttlMs: 5 * HOUR_MS });
  await peer.set('never', 1, { bucket: 'data', ttlMs: 'never' });
  await peer.set('own', 1, { bucket: 'data', ttlMs: HOUR_MS });
  const backup = await saveBackup(peer, fixture.folder);
  await peer.clear({ bucket: 'data', all: true });
  await restore(peer, backup);
  expect(await readHours(peer, 'never')).toBe('never');
  expect(await readHours(peer, 'own')).toBe(1);
  await peer.close();
  const rebuilt = await fixture.open('b', {}, { restoreFrom: backup });
  await rebuilt.set('new', 1, { bucket: 'data' });
  expect(await readHours(rebuilt, 'new')).toBe(5);
});

test('the command line and HTTP set it, and opt out of it', async () => {
  const peer = await fixture.open('a');
  const run = (...args: string[]) => cli(['--url', peer.url, ...args]);
  await run('bucket', 'create', 'data', '--ttl', '5h');
  expect((await run('bucket', 'show', 'data')).stdout).toContain('default TTL 5 h');
  const file = fixture.write('rows.ndjson', '{"key":"imported","value":1}\n');
  await run('import', file, '--bucket', 'data');
  expect(await run('import', file, '--bucket', 'data')).toMatchObject({
    code: 0,
    stderr: expect.not.stringContaining('differ'),
  });
  await run('set', 'command', '1', '--ttl', 'never', '--bucket', 'data');
  await fetch(`${peer.url}/buckets/data?ttl=7200`, { method: 'PUT' });
  await fetch(`${peer.url}/key/request?bucket=data`, { method: 'PUT', body: 'x' });
  await fetch(`${peer.url}/key/never?bucket=data&ttl=never`, { method: 'PUT', body: 'x' });
  expect(await readHours(peer, 'imported')).toBe(5);
  expect(await readHours(peer, 'command')).toBe('never');
  expect(await readHours(peer, 'request')).toBe(2);
  expect(await readHours(peer, 'never')).toBe('never');
});

test('an ephemeral key does not take it', async () => {
  const peer = await fixture.open('a', { buckets: { data: { ttlMs: HOUR_MS } } });
  await peer.set('k', 1, { bucket: 'data', ephemeral: true });
  expect(await readHours(peer, 'k')).toBe('never');
});

test.each(['fww', 'siblings', 'set'] as const)('the policy %s refuses it', async (policy) => {
  const peer = await fixture.open('a');
  const refusal = { code: 'UNSUPPORTED_BY_POLICY', message: expect.stringContaining('default TTL') };
  await expect(peer.createBucket('data', { policy, ttlMs: 1 })).rejects.toMatchObject(refusal);
  await peer.createBucket('data', { policy });
  await expect(peer.updateBucket('data', { ttlMs: 1 })).rejects.toMatchObject(refusal);
  expect(() => parseConfig({ port: 0, buckets: { data: { policy, ttlMs: 1 } } })).toThrow(/data\.ttlMs/);
});

test.each([0, -1, 1.5, NaN, null, 'forever', 2 ** 50])('the value %s is refused', async (ttlMs) => {
  const peer = await fixture.open('a');
  const options = { ttlMs: ttlMs as number };
  await expect(peer.createBucket('data', options)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  await expect(peer.set('k', 1, options)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
});

test('it is refused by name while a peer of 0.1.0 would ignore it', async () => {
  const peer = await fixture.open('a', { cluster: TEST_CLUSTER, buckets: { data: { ttlMs: HOUR_MS } } });
  const outdated = await RawPeer.join(peer.url, { protocol: [18, 18] });
  fixture.track({ close: () => outdated.destroy() });
  const refusal = { code: 'INVALID_STATE', details: { feature: "a bucket's default TTL" } };
  await eventuallyPasses('the link is up', () =>
    expect(peer.set('k', 1, { bucket: 'data', acks: 1 })).rejects.toMatchObject(refusal),
  );
  await expect(peer.createBucket('other', { ttlMs: 1 })).rejects.toMatchObject(refusal);
  await expect(peer.updateBucket('default', { ttlMs: 1 })).rejects.toMatchObject(refusal);
  await peer.set('k', 1, { bucket: 'data', ttlMs: 2 * HOUR_MS, acks: 1 });
  expect(await readHours(peer, 'k')).toBe(2);
});
