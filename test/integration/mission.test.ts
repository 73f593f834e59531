/**
 * Runs each system of the mission once, on three peers with real sockets and disks. The folders next to this
 * file test each system in depth, mostly in `npm run test:e2e`. The tests share one cluster, and the last one
 * stops a peer.
 */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { connect } from '../../src/client/connect.ts';
import { runConnector } from '../../src/connectors/index.ts';
import { type ConfigInput, openShared, type Peer } from '../../src/index.ts';
import { withTestCluster } from '../tools/cluster-name.ts';
import { eventually, eventuallyPasses } from '../tools/eventually.ts';
import { findFreePorts } from '../tools/ports.ts';
import { cli } from '../tools/test-peer.ts';
import { PeerFixture } from '../tools/peer-fixture.ts';

const fixture = new PeerFixture();
const BUCKETS = {
  accounts: { policy: 'leader' },
  seats: { policy: 'leader' },
  visits: { policy: 'counter' },
} as const;
let paris: Peer;
let lyon: Peer;
let ohio: Peer;

const configure = (name: string, config: Partial<ConfigInput>): ConfigInput =>
  withTestCluster({ port: 0, name, dataDir: join(fixture.folder, name), log: { level: 'fatal' }, ...config });

async function track<T extends { close(): Promise<void> }>(opening: Promise<T>): Promise<T> {
  return fixture.track(await opening);
}

const waitForValue = (
  peer: Pick<Peer, 'get'>,
  bucket: string,
  key: string,
  value: unknown,
): Promise<unknown> =>
  eventuallyPasses(`${key} has replicated`, async () =>
    expect(await peer.get(key, { bucket })).toEqual(value),
  );

/** Returns the names of the holders of each shard, once the bucket has stopped moving. */
async function listHolders(bucket: string): Promise<unknown[]> {
  return eventually('the bucket is in place', async () => {
    const { placement: shards } = await paris.showBucket(bucket);
    const isSettled = shards.every(
      ({ holders }) => holders.length === 2 && holders.every(({ state }) => state === 'serving'),
    );
    if (!isSettled) throw new Error(JSON.stringify(shards));
    return shards.map(({ holders }) => holders.map(({ name }) => name).sort());
  });
}

beforeAll(async () => {
  const ports = await findFreePorts(3);
  const zones = Object.entries({ paris: 'eu', lyon: 'eu', ohio: 'us' });
  const openings = zones.map(([name, zone], i) =>
    track(
      fixture.openWith(
        configure(name, { port: ports[i] ?? 0, peers: ports, labels: { zone }, buckets: BUCKETS }),
      ),
    ),
  );
  [paris, lyon, ohio] = (await Promise.all(openings)) as [Peer, Peer, Peer];
  await Promise.all([paris, lyon, ohio].map((peer) => peer.whenReady()));
});
afterAll(() => fixture.close());

test('gossip: a write reaches every peer, and one that joins later', async () => {
  await paris.set('MonChamp', 42);
  await waitForValue(ohio, 'default', 'MonChamp', 42);
  const late = await track(fixture.openWith(configure('late', { storage: 'memory' })));
  await late.addPeer(lyon.url);
  await waitForValue(late, 'default', 'MonChamp', 42);
  await late.close();
});

test('quorums: a write waits for the disks of all peers, or for two zones', async () => {
  const { ackedBy } = await paris.set('order', 'paid', { acks: 3 });
  expect(ackedBy).toHaveLength(3);
  await paris.set('order', 'sent', { acks: 'zones:2' });
  expect(await ohio.get('order')).toBe('sent');
});

test('caches: a value loads once, and its tag invalidates it everywhere', async () => {
  await paris.getOrSet('page', () => 'first', { ttlMs: 60_000, tags: ['news'] });
  await waitForValue(lyon, 'default', 'page', 'first');
  expect(await lyon.getOrSet('page', () => 'second')).toBe('first');
  await lyon.invalidate({ tag: 'news' });
  await waitForValue(paris, 'default', 'page', undefined);
});

test('the event bus: a notice with a session token cannot overtake its write', async () => {
  const notices = ohio.subscribe<string>('seats');
  await notices.ready;
  const session = paris.session();
  await session.set('12', 'Ada', { bucket: 'seats' });
  await paris.publish('seats', session.sessionToken());
  for await (const { message: token } of notices) {
    expect(await ohio.session(token).get('12', { bucket: 'seats' })).toBe('Ada');
    break;
  }
});

test.each(['visits', 'accounts'])(
  'counters: an increment in %s returns the expiry, also in a retry',
  async (bucket) => {
    const options = { bucket, ttlMs: 60_000, idempotencyKey: 'once' };
    const first = await lyon.incr('home', 1, options);
    expect(first.expiresAt).toBeGreaterThan(Date.now());
    expect(await lyon.incr('home', 1, options)).toEqual(first);
    await waitForValue(ohio, bucket, 'home', 1);
    expect(await ohio.incr('home', 1, { bucket, ttlMs: 5 })).toMatchObject({
      value: 2,
      expiresAt: first.expiresAt,
    });
    expect(await ohio.incr('lasting', 1, { bucket })).not.toHaveProperty('expiresAt');
  },
);

test('locks: a lock has one holder until it is released', async () => {
  const options = { bucket: 'seats', ifAvailable: true };
  const first = await paris.locks.acquire('job', { bucket: 'seats' });
  expect(await ohio.locks.acquire('job', options)).toBeNull();
  await first[Symbol.asyncDispose]();
  const second = await ohio.locks.acquire('job', { bucket: 'seats' });
  expect(second.fencingToken).toBeGreaterThan(first.fencingToken);
  await first.release();
  expect(await lyon.locks.request('job', options, (lock) => lock)).toBeNull();
  await second.release();
});

test('two-phase commit: a transaction changes two leader buckets, or neither', async () => {
  const book = () =>
    lyon
      .atomic()
      .check('14', null, { bucket: 'seats' })
      .set('14', 'Bob', { bucket: 'seats' })
      .incr('bob', -5, { bucket: 'accounts' })
      .commit();
  expect(await book()).toMatchObject({ ok: true });
  expect(await book()).toMatchObject({ ok: false });
  expect(await ohio.get('bob', { bucket: 'accounts', consistency: 'linearizable' })).toBe(-5);
});

test('conditional replication: a bucket stays in its zone, and another peer forwards calls', async () => {
  await paris.createBucket('private', { on: ['zone=eu'] });
  expect(await listHolders('private')).toEqual([['lyon', 'paris']]);
  await paris.set('name', 'Ada', { bucket: 'private' });
  await waitForValue(ohio, 'private', 'name', 'Ada');
});

test('sharding: each shard has two holders, and a scan finds all keys', async () => {
  await paris.createBucket('events', { shards: 4, replicas: 2 });
  expect(await listHolders('events')).toHaveLength(4);
  const keys = ['a', 'b', 'c', 'd', 'e', 'f'];
  for (const key of keys) await paris.set(key, 1, { bucket: 'events' });
  await eventuallyPasses('the scan is complete', async () => {
    expect(await ohio.keys({ bucket: 'events' }).toArray()).toEqual(keys);
  });
});

test('replication into another store: a connector delivers a write and its delete', async () => {
  const target = new Map<string, unknown>();
  const to = {
    write({ records }: { records: readonly { key: string; value?: unknown }[] }) {
      for (const { key, value } of records) target.set(key, value);
      return Promise.resolve(undefined);
    },
  };
  const stop = new AbortController();
  const from = { bucket: 'default', prefix: 'copied' };
  const running = runConnector(lyon, 'copy', { from, to }, { signal: stop.signal });
  await paris.set('copied', 1);
  await eventually('the target has the value', () => target.get('copied') === 1);
  await paris.delete('copied');
  await eventually('the target has the delete', () => target.get('copied') === undefined);
  stop.abort();
  await running;
});

test('backups: a restore brings back a deleted key', async () => {
  const file = join(fixture.folder, 'today.backup');
  await paris.set('kept', 'yes');
  expect(await cli(['--url', paris.url, 'backup', 'create', file])).toMatchObject({ code: 0 });
  await paris.delete('kept');
  expect(await cli(['--url', paris.url, 'restore', file, '--bucket', 'default'])).toMatchObject({ code: 0 });
  await waitForValue(ohio, 'default', 'kept', 'yes');
});

test('security: an invited peer replicates, and a token limits a client', async () => {
  const security = { mode: 'required' } as const;
  const host = await track(fixture.openWith(configure('host', { security })));
  const guest = await track(fixture.openWith(configure('guest', { security })));
  await guest.join((await host.invite()).invitation);
  await host.set('secret', 1);
  await waitForValue(guest, 'default', 'secret', 1);
  const { token } = await host.createToken('web', { grants: ['read default:*'] });
  const client = await track(connect(host.url, { token }));
  await expect(client.set('secret', 2)).rejects.toMatchObject({ code: 'FORBIDDEN' });
});

test('orchestration: the processes of a host share a peer, which reports when it is ready', async () => {
  const [port = 0] = await findFreePorts(1);
  const config = configure('shared', { port });
  const owner = await track(openShared(config));
  const worker = await track(openShared(config, { canOwn: false }));
  await owner.set('bytes', Buffer.from('hi'));
  expect(String(await worker.get<Buffer>('bytes'))).toBe('hi');
  await eventually('the peer is ready', async () => (await fetch(`http://127.0.0.1:${port}/readyz`)).ok);
});

test('elections and load balancing: a client opens the circuit of a stopped leader, and finds the next', async () => {
  const peers = [paris, lyon, ohio];
  const client = await track(
    connect({ endpoints: peers.map(({ url }) => url), balance: 'round-robin', discover: false }),
  );
  const leader = await eventually(
    'there is a leader',
    async () => (await paris.voters({ bucket: 'seats' })).leader,
  );
  await peers.find(({ name }) => name === leader?.name)?.close();
  await eventually('a write succeeds', () => client.set('15', 'Eve', { bucket: 'seats' }));
  await eventually('one circuit is open', async () => {
    const endpoints = await client.endpoints();
    return endpoints.filter(({ circuit }) => circuit === 'open').length === 1;
  });
});
