import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import type { Bucket, CreateBucketOptions, Database, Peer } from '../../../src/index.ts';
import { LogIndex } from '../../../src/storage/index/log-index.ts';
import { eventually } from '../../tools/eventually.ts';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { createRandom } from '../../tools/seeds.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { readTableSize } from '../ephemeral/fixture.ts';

useVirtualTime();

const fixture = new PeerFixture(buildFastDefaults());
/** More than a count visits in one turn of the event loop. */
const MANY = 9_000;
const DAY_MS = 86_400_000;
let a: Peer;
let b: Peer;
let client: Database;
let bucketCount = 0;

const list = (count: number, prefix: string): string[] =>
  Array.from({ length: count }, (_, i) => prefix + String(i).padStart(4, '0'));

async function create(options: CreateBucketOptions): Promise<string> {
  bucketCount++;
  const name = `b${bucketCount}`;
  await a.createBucket(name, options);
  await Promise.all([a, b].map((peer) => waitForHolders(peer, name, options.on || options.shards ? 1 : 2)));
  return name;
}

async function fill(bucket: Bucket, keys: readonly string[], tags?: string[]): Promise<void> {
  for (let i = 0; i < keys.length; i += 1_000) {
    await bucket.batch(keys.slice(i, i + 1_000).map((key) => ({ key, value: 1, tags })));
  }
}

beforeAll(async () => {
  a = await fixture.open('a', { labels: { shop: 'a' } });
  b = await fixture.open('b', { peers: [a.url] });
  await Promise.all([a, b].map((peer) => waitForHolders(peer, 'default', 2)));
  client = fixture.track(await connect(b.url));
}, 60_000);
afterAll(() => fixture.close());

test.each<CreateBucketOptions>([
  { policy: 'lww' },
  { policy: 'leader' },
  { policy: 'record' },
  { policy: 'lww', on: ['shop=a'] },
  { policy: 'lww', replicas: 1, shards: 4 },
])('counts and lists the visible keys by tag and range, in %j', async (options) => {
  const name = await create(options);
  const orders = a.bucket(name);
  const set = (key: string, tags?: string[], ttlMs?: number) => orders.set(key, { key }, { tags, ttlMs });
  // Half of the changes precede the index.
  for (const key of ['o:3', 'o:1', 'deleted', 'retagged']) await set(key, ['ann', 'open']);
  await orders.set('p:1', { key: 'p:1' }, { tags: ['ann'], idempotencyKey: 'leaves a record' });
  for (const peer of [a, b]) expect(await peer.count({ bucket: name, tag: 'ann' })).toBe(5);
  await set('o:2', ['ann']);
  await set('o:4');
  await set('retagged', ['bob']);
  await set('invalidated', ['ann', 'stale']);
  await set('expired', ['ann'], 50);
  await orders.touch('o:1', { ttlMs: 3_600_000 });
  await orders.delete('deleted');
  await orders.invalidate({ tag: 'stale' });
  await eventually('the key has expired', async () => !(await orders.has('expired')));

  for (const db of [a, b, client]) {
    const bucket = db.bucket(name);
    expect(await bucket.count()).toBe(6);
    expect(await bucket.count({ prefix: 'o:' })).toBe(4);
    expect(await bucket.count({ from: 'o:2', to: 'p:1' })).toBe(3);
    expect(await bucket.count({ tag: 'ann' })).toBe(4);
    expect(await bucket.count({ tag: 'ann', prefix: 'o:' })).toBe(3);
    expect(await bucket.count({ tag: 'an' })).toBe(0);
    expect(await bucket.keys({ tag: 'ann' }).toArray()).toEqual(['o:1', 'o:2', 'o:3', 'p:1']);
    expect(await bucket.keys({ tag: 'ann', after: 'p:1', reverse: true, limit: 2 }).toArray()).toEqual([
      'o:3',
      'o:2',
    ]);
    expect(await bucket.entries({ tag: 'bob' }).toArray()).toMatchObject([{ value: { key: 'retagged' } }]);
    expect(await bucket.has('o:4')).toBe(true);
    expect(await bucket.has('invalidated')).toBe(false);
  }
  const read = async (path: string): Promise<unknown> =>
    (await fetch(`${b.url}/${path}&bucket=${name}`)).json();
  expect(await read('count?tag=ann&prefix=o:')).toEqual({ count: 3 });
  expect(await read('keys?tag=ann&limit=2')).toEqual({ keys: ['o:1', 'o:2'], more: true, after: 'o:2' });
});

test.each(['fww', 'siblings', 'counter', 'set'] as const)(
  'counts keys, and refuses a tag, in %s',
  async (policy) => {
    const bucket = client.bucket(await create({ policy }));
    for (const key of ['a', 'a:1', 'a:2', 'b']) {
      if (policy === 'counter') await bucket.incr(key);
      else if (policy === 'set') await bucket.sadd(key, ['x', 'y']);
      else await bucket.set(key, 1);
    }
    expect(await bucket.count({ prefix: 'a' })).toBe(3);
    expect(await bucket.has('a:1')).toBe(true);
    await expect(bucket.count({ tag: 't' })).rejects.toMatchObject({ code: 'UNSUPPORTED_BY_POLICY' });
    await expect(bucket.keys({ tag: 't' }).toArray()).rejects.toMatchObject({
      code: 'UNSUPPORTED_BY_POLICY',
    });
    if (policy !== 'fww') await bucket.delete('a:1');
    expect(await bucket.count({ from: 'a:' })).toBe(policy === 'fww' ? 3 : 2);
    expect(await bucket.has('a:1')).toBe(policy === 'fww');
  },
);

test.each<CreateBucketOptions>([
  { policy: 'set' },
  { policy: 'leader' },
  { policy: 'set', replicas: 1, shards: 4 },
])('sismember and scard follow each change of a set, in %j', async (options) => {
  const name = await create(options);
  for (const db of [a, b, client]) {
    const sets = db.bucket(name);
    await sets.sadd('cards:2', 'other');
    await sets.sadd('cards', ['', 'a', 'a/b &', 'gone']);
    expect(await sets.sismember('cards', 'gone')).toBe(true);
    const removed = sets.srem('cards', 'gone');
    expect(await sets.sismember('cards', 'gone')).toBe(false);
    await removed;
    expect(await sets.sismember('cards', '')).toBe(true);
    expect(await sets.sismember('cards', 'other')).toBe(false);
    expect(await sets.scard('cards')).toBe(3);
    const query = new URLSearchParams({ bucket: name, member: 'a/b &' }).toString();
    expect(await (await fetch(`${b.url}/sismember/cards?${query}`)).json()).toBe(true);
    expect(await (await fetch(`${b.url}/scard/cards?bucket=${name}`)).json()).toEqual({ count: 3 });
    await sets.delete('cards');
    expect(await sets.sismember('cards', 'a')).toBe(false);
    expect(await sets.scard('cards')).toBe(0);
  }
});

test.each<CreateBucketOptions>([{ policy: 'lww' }, { policy: 'leader' }, { policy: 'record' }])(
  'a repeated count reads few keys, and sees each kind of change, in %j',
  async (options) => {
    const name = await create(options);
    const bucket = a.bucket(name);
    const keys = list(4_000, 'k');
    for (const part of [keys.slice(0, 2_000), keys.slice(2_000)]) {
      await bucket.batch(part.map((key) => ({ key, value: { n: 1 } })));
    }
    const count = () => bucket.count({ prefix: 'k' });
    expect(await count()).toBe(4_000);

    const readCells = Reflect.get(LogIndex.prototype, 'cells');
    let readKeys = 0;
    using _ = jest.spyOn(LogIndex.prototype, 'cells').mockImplementation(function* (
      this: LogIndex,
      ...range
    ) {
      for (const cell of readCells.apply(this, range)) {
        readKeys++;
        yield cell;
      }
    });
    expect(await count()).toBe(4_000);
    expect(readKeys).toBeLessThan(1_100);
    expect(await bucket.count({ from: 'k0700', to: 'k3100' })).toBe(2_400);

    await bucket.delete('k1000');
    expect(await count()).toBe(3_999);
    await b.bucket(name).delete('k1500');
    await eventually('the delete has arrived', async () => (await count()) === 3_998);
    await bucket.set('k2000', { n: 2 }, { ttlMs: 1_000 });
    await bucket.touch('k2500', { ttlMs: 1_000 });
    await bucket.set('k3000+', { n: 2 }, { ttlMs: 1_000 });
    expect(await count()).toBe(3_999);
    await eventually('three keys have expired', async () => (await count()) === 3_996);
  },
);

test('only the first scard of a set visits its members, whichever peer changes it', async () => {
  const name = await create({ policy: 'set' });
  const near = a.bucket(name);
  const far = b.bucket(name);
  await near.sadd('cards', ['a', 'b', 'c']);
  expect(await near.scard('cards')).toBe(3);
  await Promise.all([
    near.sadd('cards', ['c', 'd']),
    far.sadd('cards', ['d', 'e']),
    far.srem('cards', ['a', 'z']),
  ]);
  await far.sadd('cards:2', 'other');
  using scans = jest.spyOn(LogIndex.prototype, 'cells');
  expect(await near.scard('cards')).toBe(4);
  expect(scans.mock.calls.filter(([bucket]) => bucket.startsWith(name))).toEqual([]);
});

test('the members of an expired set of a leader bucket are gone', async () => {
  const sets = a.bucket(await create({ policy: 'leader' }));
  await sets.set('cards', ['a', 'a'], { ttlMs: 500 });
  expect(await sets.scard('cards')).toBe(1);
  await eventually('the set has expired', async () => !(await sets.has('cards')));
  expect(await sets.sismember('cards', 'a')).toBe(false);
  await sets.set('cards', { no: 'set' });
  await expect(sets.scard('cards')).rejects.toMatchObject({ code: 'VALUE_INVALID' });
});

test.each(['lww', 'record'] as const)(
  'the tag index of %s agrees with a scan after concurrent writes',
  async (policy) => {
    const name = await create({ policy });
    const random = createRandom();
    const tags = ['x', 'y', 'z'];
    const buckets = [a, b].map((peer) => peer.bucket(name, { acks: 1 }));
    const change = (bucket: Bucket, round: number): Promise<unknown> => {
      const key = random.pick(['k1', 'k2']);
      const tag = random.pick(tags);
      const write = random.pick<() => Promise<unknown>>([
        () => bucket.set(key, { round }, { tags: [tag] }),
        () => bucket.set(key, { [tag]: round }, { tags: [tag, random.pick(tags)], ttlMs: 600_000 }),
        () => bucket.set(key, { round }),
        () => bucket.touch(key, { ttlMs: 900_000 }),
        () => bucket.delete(key),
        () => bucket.invalidate({ tag }),
      ]);
      return write();
    };
    for (let round = 0; round < 40; round++) {
      await Promise.all(buckets.map((bucket) => change(bucket, round)));
      for (const peer of [a, b]) {
        const tag = random.pick(tags);
        await peer.count({ bucket: name, tag });
        const reads = [
          peer.entries({ bucket: name }).toArray(),
          peer.entries({ bucket: name, tag }).toArray(),
        ] as const;
        const [all, tagged] = await Promise.all(reads);
        expect(tagged).toEqual(all.filter((entry) => entry.tags?.includes(tag)));
      }
    }
  },
);

test('refuses bad input', async () => {
  const sets = client.bucket(await create({ policy: 'set' }));
  await expect(sets.sismember('k', 7 as never)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  await expect(sets.sismember('k', ['a'] as never)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  await expect(sets.scard('')).rejects.toMatchObject({ code: 'KEY_INVALID' });
  await expect(client.sismember('k', 'a')).rejects.toMatchObject({ code: 'UNSUPPORTED_BY_POLICY' });
  for (const options of ['order:', { tag: '' }, { tag: ['a'] }, { limit: 1 }]) {
    await expect(client.count(options as never)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  }
  for (const query of ['', '&member=a&member=b']) {
    const response = await fetch(`${b.url}/sismember/k?bucket=${sets.name}${query}`);
    expect(await response.json()).toMatchObject({ code: 'ARGUMENT_INVALID' });
  }
});

test('a start builds the index of the stored tags, so that the first call reads only its answer', async () => {
  await using own = new PeerFixture();
  const stopped = await own.open('restarted');
  await fill(stopped.bucket('default'), list(100, 'other:'), ['other']);
  await fill(stopped.bucket('default'), list(3, 'wanted:'), ['wanted']);
  await stopped.close();
  const peer = await own.open('restarted');
  await eventually('the index exists', async () => (await readTableSize(peer, 'tag_index_bytes')) > 0);
  await peer.whenSynced();
  using lookups = jest.spyOn(LogIndex.prototype, 'get');
  expect(await peer.count({ tag: 'wanted' })).toBe(3);
  expect(lookups.mock.calls.filter(([, key]) => key.startsWith('other:'))).toEqual([]);
});

describe('a peer with many keys', () => {
  const config = { buckets: { sets: { policy: 'set' } } } as const;
  const keys = list(MANY, 'k');
  let peer: Peer;

  beforeAll(async () => {
    const first = await fixture.open('large', config);
    await fill(first.bucket('default'), keys.slice(5_000), ['all']);
    // A count must visit each key that has a TTL.
    await first.batch(keys.slice(0, 5_000).map((key) => ({ key, value: 1, tags: ['all'], ttlMs: DAY_MS })));
    for (let i = 0; i < MANY; i += 1_000) {
      await first.sadd('big', keys.slice(i, i + 1_000), { bucket: 'sets' });
    }
    await first.close();
    peer = await fixture.open('large', config);
  });

  test('indexes the stored tags after a restart, and the writes made meanwhile', async () => {
    const listed = peer.keys({ tag: 'all' }).toArray();
    const building = peer.count({ tag: 'all' });
    await peer.batch([
      { key: 'k0000', value: 1, tags: ['moved'] },
      { key: 'k8999', value: 1, tags: ['moved'] },
    ]);
    await Promise.all([listed, building]);
    expect(await peer.keys({ tag: 'moved' }).toArray()).toEqual(['k0000', 'k8999']);
    expect(await peer.keys({ tag: 'all' }).toArray()).toEqual(keys.slice(1, -1));
    await fill(peer.bucket('default'), ['k0000', 'k8999'], ['all']);
  });

  test.each([{}, { tag: 'all' }])(
    'count(%j) lets other calls run, and describes its start',
    async (range) => {
      await peer.count(range);
      // These take turns, so the writes below precede their last slices.
      const counts = Array.from({ length: 40 }, () => peer.count(range));
      let hasEnded = false;
      void Promise.race(counts).then(() => (hasEnded = true));
      await nextTurn();
      expect(hasEnded).toBe(false);
      const writes = [
        peer.delete('k0001'),
        peer.delete('k8500'),
        peer.delete('k8501'),
        peer.set('z', 1, { tags: ['all'] }),
      ];
      expect(new Set(await Promise.all(counts))).toEqual(new Set([MANY]));
      await Promise.all(writes);
      expect(await peer.count(range)).toBe(MANY - 2);
      await peer.delete('z');
      await fill(peer.bucket('default'), ['k0001', 'k8500', 'k8501'], ['all']);
    },
  );

  test('a snapshot finds the keys that had the tag', async () => {
    using snapshot = await peer.snapshot();
    await peer.batch([
      { key: 'k0005', value: 1, tags: ['new'] },
      { key: 'k0006', deleted: true },
    ]);
    expect(await snapshot.keys({ tag: 'all', prefix: 'k000' }).toArray()).toEqual(keys.slice(0, 10));
    expect(await snapshot.count({ tag: 'new' })).toBe(0);
    expect(await snapshot.count()).toBe(MANY);
    expect(await snapshot.has('k0006')).toBe(true);
    expect(await snapshot.sismember('big', 'k0006', { bucket: 'sets' })).toBe(true);
  });

  test('scard sees no later write, and has skips the removed members', async () => {
    const sets = peer.bucket('sets');
    await sets.scard('big');
    const counts = Array.from({ length: 40 }, () => sets.scard('big'));
    const added = sets.sadd('big', 'last');
    expect(new Set(await Promise.all(counts))).toEqual(new Set([MANY]));
    await added;
    for (let i = 0; i < MANY; i += 1_000) await sets.srem('big', keys.slice(i, i + 1_000));
    expect(await sets.has('big')).toBe(true);
    expect(await sets.count()).toBe(1);
  });
});
