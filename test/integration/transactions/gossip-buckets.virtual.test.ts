import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { readBackup } from '../../../src/backup/format/read-backup.ts';
import { connect } from '../../../src/client/connect.ts';
import type { AtomicOperation, Database, Peer } from '../../../src/index.ts';
import { DiskFileSystem } from '../../../src/storage/log/disk-file-system.ts';
import { streamBytes, takeBackup } from '../../tools/backup.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { type DelayedMesh, getUrl, openDelayedMesh } from '../../tools/delayed-mesh.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { cli } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';

useVirtualTime();
afterEach(() => void jest.restoreAllMocks());

const buckets = {
  stock: { policy: 'counter' },
  points: { policy: 'counter' },
  people: { policy: 'record' },
  seats: { policy: 'fww' },
  carts: { policy: 'siblings' },
  groups: { policy: 'set' },
} as const;
const stock = { bucket: 'stock' };
const points = { bucket: 'points' };
const people = { bucket: 'people' };

/** Each test has its own id, which is its key in every bucket. */
let lastId = 0;
const nextId = (): string => `sale${++lastId}`;

const sell = (db: Database, id: string): AtomicOperation =>
  db.atomic().set(id, { total: 4 }).incr(id, -1, stock).incr(id, 4, points);

const readSale = (db: Database, id: string): Promise<unknown[]> =>
  Promise.all([{}, stock, points].map((bucket) => db.get(id, { ...bucket, consistency: 'stale' })));

const NEAR_MS = 5;
const SOLD = [{ total: 4 }, -1, 4];
const UNSOLD = [undefined, undefined, undefined];

describe('at one peer', () => {
  const fixture = new PeerFixture({ cluster: TEST_CLUSTER });
  let peer: Peer;
  beforeAll(async () => {
    peer = await fixture.open('till', { buckets: { ...buckets, cards: { policy: 'leader', voters: 1 } } });
  });
  afterAll(() => fixture.close());

  test('the results follow the items, and later items of a key see the earlier ones', async () => {
    const id = nextId();
    const { results } = (await peer
      .atomic()
      .incr(id, 5, stock)
      .set(id, { name: 'Ada', city: 'Lyon' }, people)
      .incr(id, 2, stock)
      .patch(id, { visits: 1 }, { ...people, remove: ['city'] })
      .delete(id, stock)
      .incr(id, 3, { ...stock, max: 3 })
      .set(id, 1, { bucket: 'carts' })
      .commit()) as { results: readonly object[] };
    expect(results).toMatchObject([
      { value: 5 },
      { found: false },
      { value: 7 },
      { found: true },
      { found: true },
      { value: 3 },
      {},
    ]);
    const entry = await peer.entry(id, people);
    expect(entry?.value).toEqual({ name: 'Ada', visits: 1 });
    expect(results[3]).toMatchObject({ version: entry?.version });
    expect(await peer.get(id, stock)).toBe(3);
  });

  test('parts keep their TTLs and tags', async () => {
    const id = nextId();
    const ttlMs = 1000;
    await peer
      .atomic()
      .set(id, 1, { tags: [id] })
      .set(id, {}, { ...people, ttlMs })
      .incr(id, 1, { ...stock, ttlMs })
      .commit();
    expect(await peer.keys({ tag: id }).toArray()).toEqual([id]);
    expect(await peer.has(id, stock)).toBe(true);
    await sleep(ttlMs + 1);
    expect(await peer.has(id, stock)).toBe(false);
    expect(await peer.has(id, people)).toBe(false);
  });

  const large = 'x'.repeat(900_000);
  test.each<[string, string, (sale: AtomicOperation) => AtomicOperation]>([
    ['a check', 'UNSUPPORTED_BY_POLICY', (sale) => sale.check('a', null)],
    ['a leader bucket', 'UNSUPPORTED_BY_POLICY', (sale) => sale.set('a', 1, { bucket: 'cards' })],
    ['a set', 'UNSUPPORTED_BY_POLICY', (sale) => sale.delete('a', { bucket: 'groups' })],
    ['a value for a counter', 'UNSUPPORTED_BY_POLICY', (sale) => sale.set('a', 1, stock)],
    ['an increment of a value', 'UNSUPPORTED_BY_POLICY', (sale) => sale.incr('a')],
    ['a patch of siblings', 'UNSUPPORTED_BY_POLICY', (sale) => sale.patch('a', {}, { bucket: 'carts' })],
    ['an unknown bucket', 'BUCKET_UNKNOWN', (sale) => sale.set('a', 1, { bucket: 'none' })],
    ['a record that is no object', 'VALUE_INVALID', (sale) => sale.set('a', 1, people)],
    ['a patch of an absent key', 'NOT_FOUND', (sale) => sale.patch('a', { n: 1 }, people)],
    ['a bound', 'OUT_OF_BOUNDS', (sale) => sale.incr('a', 1, stock).incr('a', -2, { ...stock, min: 0 })],
    [
      'a second first write',
      'EXISTS',
      (sale) => sale.set('a', 1, { bucket: 'seats' }).set('a', 2, { bucket: 'seats' }),
    ],
    [
      'parts that are too large together',
      'TOO_LARGE',
      (sale) => {
        for (const key of 'abcde') sale.set(key, large).set(key, large, { bucket: 'carts' });
        return sale;
      },
    ],
  ])('%s fails the commit with %s, and nothing changes', async (_, code, add) => {
    const id = nextId();
    await expect(add(sell(peer, id)).commit()).rejects.toMatchObject({ code });
    expect(await readSale(peer, id)).toEqual(UNSOLD);
  });

  test.each(['an embedded peer', 'a remote client'])(
    'the sales of %s share flushes, even on one counter',
    async (kind) => {
      const db = kind === 'a remote client' ? fixture.track(await connect(peer.url)) : peer;
      const id = nextId();
      const flush = jest.spyOn(DiskFileSystem.prototype, 'appendAndFlush');
      const sales = Array.from({ length: 50 }, (_, n) =>
        db.atomic().set(`${id}/${n}`, 1).incr(id, 1, stock).commit(),
      );
      expect(await db.get(id, stock)).toBe(50);
      await Promise.all(sales);
      expect(flush).toHaveBeenCalled();
      expect(flush.mock.calls.length).toBeLessThan(10);
    },
  );

  test('a callback still needs leader buckets', async () => {
    const written = peer.transaction((tx) => tx.set('a', 1));
    await expect(written).rejects.toMatchObject({ code: 'UNSUPPORTED_BY_POLICY' });
  });

  test('HTTP and the command line share an idempotency key with the library', async () => {
    const id = nextId();
    const items = [
      { key: id, value: { total: 4 } },
      { key: id, incr: -1, ...stock },
      { key: id, incr: 4, ...points },
    ];
    const body = JSON.stringify(items);
    const response = await fetch(`${peer.url}/txn`, {
      method: 'POST',
      headers: { 'idempotency-key': id },
      body,
    });
    const first = await sell(peer, id).commit({ idempotencyKey: id });
    expect(await response.json()).toMatchObject(first);
    const flags = ['--idempotency-key', id, '--acks', '1', '--consistency', 'stale'];
    expect(await cli(['--url', peer.url, 'txn', '-', ...flags], { input: body })).toMatchObject({
      stdout: 'OK\n',
    });
    expect(await readSale(peer, id)).toEqual(SOLD);
    const other = sell(peer, id).incr(id, 1, stock).commit({ idempotencyKey: id });
    await expect(other).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  });

  test('a peer of 0.1.0 in the cluster makes it fail by name', async () => {
    const outdated = await RawPeer.join(peer.url, { protocol: [18, 18] });
    fixture.track({ close: () => outdated.destroy() });
    await eventuallyPasses('the link is up', () =>
      expect(sell(peer, nextId()).commit({ acks: 1 })).rejects.toMatchObject({ code: 'INVALID_STATE' }),
    );
  });
});

describe('in a cluster', () => {
  const fixture = new PeerFixture({ cluster: TEST_CLUSTER });
  let mesh: DelayedMesh;
  let till: Peer;
  let office: Peer;
  let depot: Peer;
  const setDelay = (delayMs: number): void => {
    for (const link of mesh.peers.flatMap(mesh.listLinks)) link.delayMs = delayMs;
  };
  beforeAll(async () => {
    const configs = ['till', 'office', 'depot'].map((site) => ({ buckets, labels: { site } }));
    mesh = await openDelayedMesh(fixture, configs);
    [till, office, depot] = mesh.peers as [Peer, Peer, Peer];
    setDelay(NEAR_MS);
  }, 60_000);
  afterAll(() => fixture.close());

  test('a near peer reads every part as soon as the call returns', async () => {
    const id = nextId();
    await sell(till, id).commit();
    expect(await readSale(office, id)).toEqual(SOLD);
  });

  test('a quorum confirms every part', async () => {
    const result = await sell(till, nextId()).commit({ acks: 'all' });
    const acked = { ackedBy: [{}, {}, {}] };
    expect(result).toMatchObject({ results: [acked, acked, acked] });
  });

  test('a session carries every part to another peer', async () => {
    const id = nextId();
    const session = till.session();
    await sell(session, id).commit({ acks: 1 });
    expect(await readSale(office, id)).toEqual(UNSOLD);
    expect(await office.session(session.sessionToken()).get(id, points)).toBe(4);
  });

  test('calls of a key keep their order around it', async () => {
    const id = nextId();
    const calls = [
      office.set(id, 'first', { ifVersion: null }),
      sell(office, id).commit({ idempotencyKey: id }),
      office.patch(id, { isPaid: true }),
      office.get(id, stock),
    ];
    expect((await Promise.all(calls))[3]).toBe(-1);
    expect(await office.get(id)).toEqual({ total: 4, isPaid: true });
  });

  test('a backup at the executing peer has every part of a sale or none', async () => {
    const prefix = `${nextId()}/`;
    const stop = new AbortController();
    const sellers = ['a', 'b', 'c'].map(async (seller) => {
      for (let n = 0; !stop.signal.aborted; n++) await sell(till, prefix + seller + n).commit({ acks: 1 });
    });
    await eventually('the till sells', async () => (await till.count({ prefix })) > 0);
    const backup = await takeBackup(till).finally(() => stop.abort());
    await Promise.all(sellers);
    const { chunks } = await readBackup(streamBytes(backup));
    const keys = (await Array.fromAsync(chunks)).flatMap(({ cells }) => cells.flat().map(({ key }) => key));
    const sold = keys.filter((key) => key.startsWith(prefix));
    const partCounts = Map.groupBy(sold, String)
      .values()
      .map(({ length }) => length);
    expect(new Set(partCounts)).toEqual(new Set([SOLD.length]));
    expect(await till.count({ prefix })).toBeGreaterThan(sold.length / SOLD.length);
  });

  test('concurrent attempts with one idempotency key count once', async () => {
    const id = nextId();
    const results = await Promise.all(
      mesh.peers.map((peer) => sell(peer, id).commit({ idempotencyKey: id })),
    );
    expect(new Set(results.map((result) => JSON.stringify(result))).size).toBe(1);
    expect(await readSale(depot, id)).toEqual(SOLD);
  });

  test('an idempotency key orders every part of a commit among the conditions of its bucket', async () => {
    // Each bucket has its own decider, which may be the same peer by chance.
    const sales = mesh.peers.flatMap((seller) => [stock, points].map((counter) => ({ seller, counter })));
    for (const { seller, counter } of sales) {
      const id = nextId();
      const commit = seller.atomic().set(id, 1).incr(id, 1, counter).commit({ idempotencyKey: id });
      const bounded = mesh.peers.map((peer) => peer.incr(id, 1, { ...counter, max: 10 }));
      const [committed, ...added] = await Promise.all([commit, ...bounded]);
      const sums = [committed.ok && committed.results[1]?.value, ...added.map(({ value }) => value)];
      expect(new Set(sums)).toEqual(new Set([1, 2, 3, 4]));
    }
  });

  test.each([2, 5, 10, 30, 50])('bounds in two buckets hold for all peers, %i ms apart', async (delayMs) => {
    const id = nextId();
    await till.atomic().incr(id, 5, stock).incr(id, 100, points).commit();
    setDelay(delayMs);
    const buy = (peer: Peer, n: number): Promise<unknown> =>
      peer
        .atomic()
        .set(`${id}/${n}/${peer.name}`, 1)
        .incr(id, -1, { ...stock, min: 0 })
        .incr(id, -1, { ...points, min: 0 })
        .commit();
    const attempts = mesh.peers.flatMap((peer) => [1, 2, 3].map((n) => getOutcomeCode(buy(peer, n))));
    const outcomes = await Promise.all(attempts);
    setDelay(NEAR_MS);
    await office.whenSynced();
    expect(outcomes.filter((code) => code !== 'done')).toEqual(Array(4).fill('OUT_OF_BOUNDS'));
    expect(await office.count({ prefix: `${id}/` })).toBe(5);
    expect(await office.get(id, points)).toBe(95);
  });

  test('concurrent patches in an lww bucket lose no field', async () => {
    const id = nextId();
    await till.set(id, {});
    await Promise.all(
      mesh.peers.map((peer) =>
        peer
          .atomic()
          .patch(id, { [peer.name]: 1 })
          .incr(id, 1, stock)
          .commit(),
      ),
    );
    expect(await till.get(id)).toEqual({ peer1: 1, peer2: 1, peer3: 1 });
  });

  test('a peer that is cut off sells, also with a condition, and every part arrives', async () => {
    const id = nextId();
    for (const link of mesh.listLinks(till)) link.partition();
    await sell(till, id).commit({ idempotencyKey: id });
    for (const link of mesh.listLinks(till)) link.heal();
    await eventuallyPasses('the sale arrives', async () => expect(await readSale(office, id)).toEqual(SOLD));
  });

  test('only a peer that holds every bucket commits, and a cluster client finds it', async () => {
    const id = nextId();
    await till.createBucket('front', { on: ['site=till', 'site=office'] });
    await depot.createBucket('back', {
      policy: 'counter',
      on: ['site=office', 'site=depot'],
      shards: 4,
      replicas: 2,
    });
    await waitForHolders(till, 'front', 2);
    await waitForHolders(till, 'back', 2);
    const keys = ['a', 'b', 'c', 'd', 'e', 'f'];
    const commit = (db: Database): Promise<unknown> => {
      const sale = db.atomic().set(id, 1, { bucket: 'front' });
      for (const key of keys) sale.incr(key, 1, { bucket: 'back' });
      return sale.commit();
    };
    const refusal = { code: 'BUCKET_UNAVAILABLE', details: { reason: 'not-held', bucket: 'back' } };
    await expect(commit(till)).rejects.toMatchObject(refusal);
    await using single = await connect(getUrl(till));
    await expect(commit(single)).rejects.toMatchObject(refusal);
    expect(await office.has(id, { bucket: 'front' })).toBe(false);
    await using client = await connect({ endpoints: mesh.peers.map(getUrl) });
    await commit(client);
    expect(await depot.getMany(keys, { bucket: 'back' })).toEqual([1, 1, 1, 1, 1, 1]);
  }, 60_000);

  test('no commit is split while one of its buckets moves away', async () => {
    const id = nextId();
    const moving = { bucket: 'moving' };
    await till.createBucket('moving', { policy: 'counter', on: ['site=till'] });
    const commit = (peer: Peer): Promise<unknown> =>
      peer.atomic().incr(id, 1, moving).incr(id, 1, points).commit();
    await commit(till);
    await office.updateBucket('moving', { on: ['site=depot'] });
    let count = 1;
    while ((await getOutcomeCode(commit(till))) !== 'BUCKET_UNAVAILABLE') count++;
    await commit(depot);
    await eventuallyPasses('all parts arrive', async () => {
      expect(await depot.get(id, moving)).toBe(count + 1);
      expect(await depot.get(id, points)).toBe(count + 1);
    });
  }, 60_000);

  test('after a failed flush, no peer has half a sale, and a retry counts once', async () => {
    const id = nextId();
    const write = jest.spyOn(DiskFileSystem.prototype, 'appendAndFlush');
    write.mockImplementationOnce((_name, _parts, done) => {
      setImmediate(done, Object.assign(new Error('injected by the test'), { code: 'EIO' }));
    });
    const options = { idempotencyKey: id, consistency: 'stale' } as const;
    await expect(sell(till, id).commit(options)).rejects.toMatchObject({ code: 'DISK_FAILED' });
    expect(await readSale(office, id)).toEqual(UNSOLD);
    await eventually('the till sells again', () => sell(till, id).commit(options));
    await eventuallyPasses('the sale arrives', async () => expect(await readSale(office, id)).toEqual(SOLD));
  }, 120_000);
});
