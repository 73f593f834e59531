import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { type Database, openShared, type Peer, type RumeurError } from '../../../src/index.ts';
import { sleep } from '../../../src/plumbing/async/abort.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { Proxy } from '../../tools/proxy.ts';
import { drawBytes } from '../../tools/seeds.ts';
import { cli, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';

useVirtualTime();

const buckets = {
  once: { policy: 'fww' },
  hits: { policy: 'counter' },
  tags: { policy: 'set' },
  carts: { policy: 'siblings' },
} as const;

const toOutcome = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    (error: unknown) => (error as RumeurError).code,
  );

async function race(dbs: readonly Database[], call: (db: Database, i: number) => Promise<unknown>) {
  const outcomes = await Promise.all(dbs.map((db, i) => toOutcome(call(db, i))));
  return outcomes.sort();
}

async function findDecider(peers: readonly Peer[], bucket = 'default'): Promise<Peer> {
  const decider = await eventually('the peers agree on a decider', async () => {
    const statuses = await Promise.all(peers.map((peer) => peer.status()));
    const names = new Set(statuses.map((status) => status.buckets[bucket]?.deciders?.[0]));
    return names.size === 1 && peers.find(({ name }) => names.has(name));
  });
  return decider as Peer;
}

async function openMesh(fixture: PeerFixture, names: readonly string[]): Promise<Peer[]> {
  const peers: Peer[] = [];
  for (const name of names) peers.push(await fixture.open(name, { peers: peers.map(({ port }) => port) }));
  await waitUntilLinked(...peers);
  return peers;
}

/** Adds 1 to a key by compare-and-set, and returns whether the condition held. */
async function tryAdd(db: Database, key: string, bucket = 'default'): Promise<boolean> {
  const entry = await db.entry<number>(key, { bucket });
  const options = { bucket, ifVersion: entry?.version ?? null, acks: 1 };
  const outcome = await toOutcome(db.set(key, (entry?.value ?? 0) + 1, options));
  expect(['ok', 'PRECONDITION_FAILED']).toContain(outcome);
  return outcome === 'ok';
}

/** Adds at each peer while `change` runs, and expects that no addition is lost. */
async function addDuring(
  peers: readonly Peer[],
  key: string,
  change: () => Promise<unknown>,
  bucket = 'default',
): Promise<void> {
  let isChanging = true;
  let added = 0;
  const add = async (peer: Peer): Promise<void> => {
    for (let tries = 0; isChanging || tries < 10; tries++) {
      if (await tryAdd(peer, key, bucket)) added++;
    }
  };
  const changed = change().finally(() => (isChanging = false));
  await Promise.all([changed, ...peers.map(add)]);
  await peers[0]?.whenSynced();
  expect(await peers[0]?.get(key, { bucket })).toBe(added);
}

describe('three healthy peers', () => {
  const fixture = new PeerFixture({ buckets });
  let peers: Peer[];
  let other: Peer;
  beforeAll(async () => {
    peers = await openMesh(fixture, ['a', 'b', 'c']);
    const decider = await findDecider(peers);
    other = peers.find((peer) => peer !== decider) as Peer;
  });
  afterAll(() => fixture.close());

  const FAILED = 'PRECONDITION_FAILED';

  test.each<[string, (db: Database, i: number) => Promise<unknown>, string]>([
    ['ifVersion', (db, i) => db.set('seat', i, { ifVersion: null, ttlMs: 60_000, tags: ['t'] }), FAILED],
    ['a batch', (db, i) => db.batch([{ key: 'row', value: i, ifVersion: null }]), FAILED],
    ['an ephemeral write', (db, i) => db.set('boss', i, { ifVersion: null, ephemeral: true }), FAILED],
    ['siblings', (db, i) => db.set('cart', i, { bucket: 'carts', ifVersion: null }), FAILED],
    ['fww', (db, i) => db.set('first', i, { bucket: 'once' }), 'EXISTS'],
    ['setMany in fww', (db, i) => db.setMany([['many', i]], { bucket: 'once' }), 'EXISTS'],
  ])('%s passes at one peer only', async (_name, call, code) => {
    expect(await race(peers, call)).toEqual([code, code, 'ok']);
  });

  test('one peer deletes a version', async () => {
    const { version } = await other.set('ticket', 1, { acks: 'all' });
    expect(await race(peers, (db) => db.delete('ticket', { ifVersion: version }))).toEqual([
      FAILED,
      FAILED,
      'ok',
    ]);
  });

  test("with consistency: 'stale', each peer checks its own copy", async () => {
    const outcomes = await race(peers, (db) => db.set('own', 1, { ifVersion: null, consistency: 'stale' }));
    expect(outcomes).toEqual(['ok', 'ok', 'ok']);
  });

  test('a counter keeps its bound', async () => {
    await other.incr('stock', 1, { bucket: 'hits', acks: 'all' });
    const outcomes = await race(peers, (db) => db.incr('stock', -1, { bucket: 'hits', min: 0 }));
    expect(outcomes).toEqual(['OUT_OF_BOUNDS', 'OUT_OF_BOUNDS', 'ok']);
    await other.whenSynced();
    expect(await other.get('stock', { bucket: 'hits' })).toBe(0);
  });

  test('an idempotency key applies once, and every peer returns that result', async () => {
    const options = { bucket: 'hits', idempotencyKey: 'pay' };
    const sums = await Promise.all(peers.map((db) => db.incr('paid', 5, options)));
    expect(sums.map(({ value }) => value)).toEqual([5, 5, 5]);
    expect(new Set(sums.map(({ version }) => version)).size).toBe(1);
  });

  test('a repeated srem does not remove a member that was added since', async () => {
    const options = { bucket: 'tags', idempotencyKey: 'untag' };
    for (const peer of peers) {
      await peer.sadd('post', 'new', { bucket: 'tags' });
      expect(await peer.srem('post', 'new', options)).toBe(1);
    }
    await other.whenSynced();
    expect(await other.smembers('post', { bucket: 'tags' }).toArray()).toEqual(['new']);
  });

  test('a write with a context and an idempotency key replaces what it has read', async () => {
    for (const peer of peers) {
      const carts = peer.bucket('carts');
      await carts.set(peer.name, 'old');
      const { context } = await carts.siblings(peer.name);
      await carts.set(peer.name, 'new', { context, idempotencyKey: peer.name });
      expect((await carts.siblings(peer.name)).values).toHaveLength(1);
    }
  });

  test('calls of one key keep their order, awaited or not', async () => {
    const [, , afterCondition, , , atEnd] = await Promise.all([
      other.set('order', 1, { acks: 1 }),
      other.set('order', 2, { ifVersion: '*', acks: 1 }),
      other.get('order'),
      other.delete('order', { acks: 1 }),
      other.set('order', 3, { ifVersion: null, acks: 1 }),
      other.get('order'),
    ]);
    expect(afterCondition).toBe(2);
    expect(atEnd).toBe(3);
  });

  test('a quorum and a session cover a forwarded write', async () => {
    const session = fixture.track(await connect(other.url)).session();
    const { ackedBy } = await session.set('audited', 1, { ifVersion: null, acks: 'all' });
    expect(ackedBy).toHaveLength(3);
    expect(await peers[0]?.session(session.sessionToken()).get('audited')).toBe(1);
  });

  test.each(['status', 'doctor'])('%s names the decider', async (command) => {
    const { name } = await findDecider(peers);
    const { stdout } = await cli(['--url', other.url, command]);
    expect(stdout).toContain(`conditions are decided by: ${name} (default)`);
  });

  test('each shard has one decider, also for a peer that forwards to a holder', async () => {
    await other.createBucket('seats', { policy: 'lww', shards: 4, replicas: 2 });
    for (const peer of peers) await waitForHolders(peer, 'seats', 2);
    for (let i = 0; i < 12; i++) {
      const outcomes = await race(peers, (db) => db.set(`seat${i}`, 1, { bucket: 'seats', ifVersion: null }));
      expect(outcomes).toEqual([FAILED, FAILED, 'ok']);
    }
  });
});

test('a burst beyond the limit of waiting writes succeeds', async () => {
  await using fixture = new PeerFixture({ storage: 'memory' });
  const peers = await openMesh(fixture, ['a', 'b']);
  const decider = await findDecider(peers);
  const other = peers.find((peer) => peer !== decider) as Peer;
  const value = 'x'.repeat(1_000_000);
  // Conditions that fail store nothing, which keeps the test quick.
  const writes = Array.from({ length: 36 }, (_, i) => other.set(`big${i}`, value, { ifVersion: '*' }));
  expect(new Set(await Promise.all(writes.map(toOutcome)))).toEqual(new Set(['PRECONDITION_FAILED']));
});

describe('planned changes', () => {
  const fixture = new PeerFixture();
  afterEach(() => fixture.close());

  test('no update is lost while the decider stops and returns', async () => {
    const peers = await openMesh(fixture, ['a', 'b', 'c']);
    let decider = await findDecider(peers);
    const others = peers.filter((peer) => peer !== decider);
    const { name, port } = decider;
    await addDuring(others, 'stop', async () => {
      await tryAdd(decider, 'warm');
      await decider.close();
    });
    await addDuring(others, 'return', async () => {
      decider = await fixture.open(name, { port, peers: others.map((peer) => peer.port) });
      expect(await findDecider([...others, decider])).toBeDefined();
    });
  });

  test('no condition passes twice while peers join', async () => {
    const peers = await openMesh(fixture, ['a', 'b']);
    for (const name of ['c', 'd', 'e']) {
      const joiner = await fixture.open(name, { peers: [peers[0]?.port ?? 0] });
      peers.push(joiner);
      await addDuring(peers, name, () => findDecider(peers));
    }
  });

  test('no update is lost while a bucket moves to other holders', async () => {
    const peers: Peer[] = [];
    for (const [name, site] of Object.entries({ a: 'old', b: 'old', c: 'new', d: 'new' })) {
      peers.push(await fixture.open(name, { labels: { site }, peers: peers.map(({ port }) => port) }));
    }
    const [first] = peers as [Peer];
    await waitUntilLinked(...peers);
    await first.createBucket('moved', { on: ['site=old'] });
    for (const peer of peers) await waitForHolders(peer, 'moved', ['a', 'b']);
    const move = async (): Promise<void> => {
      await first.updateBucket('moved', { on: ['site=new'] });
      await waitForHolders(first, 'moved', ['c', 'd']);
    };
    await addDuring(peers, 'key', move, 'moved');
  });

  test('a partial view has one decider', async () => {
    const first = await fixture.open('p0');
    const peers = [first];
    for (let i = 1; i < 15; i++) peers.push(await fixture.open(`p${i}`, { peers: [first.port] }));
    const decider = await findDecider(peers);
    const isOnce = async (dbs: Peer[], key: string): Promise<boolean> => {
      const outcomes = await race(dbs, (db) => db.set(key, 1, { ifVersion: null }));
      return outcomes.filter((outcome) => outcome === 'PRECONDITION_FAILED').length === dbs.length - 1;
    };
    expect(await isOnce(peers, 'before')).toBe(true);
    const others = peers.filter((peer) => peer !== decider);
    const [, isOnceDuringStop] = await Promise.all([decider.close(), isOnce(others, 'during')]);
    expect(isOnceDuringStop).toBe(true);
    expect(await isOnce(others, 'after')).toBe(true);
  });
});

describe('two sites', () => {
  const fixture = new PeerFixture({ gossip: { discovery: false } });
  afterEach(() => fixture.close());

  async function openSites(): Promise<{ sites: Peer[]; far: Peer; line: Proxy }> {
    const centre = await fixture.open('centre', { advertise: 'http://127.0.0.1:1' });
    const line = fixture.track(await Proxy.to(centre.port));
    line.delayMs = 400;
    const shop = await fixture.open('shop', { advertise: 'http://127.0.0.1:2', peers: [line.port] });
    const sites = [centre, shop];
    await waitUntilLinked(...sites);
    const decider = await findDecider(sites);
    return { sites, far: decider === centre ? shop : centre, line };
  }

  test('a condition holds across a slow line, and each site can read its outcome', async () => {
    const { sites } = await openSites();
    const seen: unknown[] = [];
    const sell = (db: Database, i: number): Promise<unknown> =>
      db.set('seat', i, { ifVersion: null, acks: 1 }).finally(async () => seen.push(await db.get('seat')));
    expect(await race(sites, sell)).toEqual(['PRECONDITION_FAILED', 'ok']);
    expect(seen[0]).toBeDefined();
    expect(seen[1]).toBe(seen[0]);
  });

  test('the decider first has the writes of the forwarding site', async () => {
    const { far } = await openSites();
    const { version } = await far.set('draft', 1, { acks: 1 });
    expect(await toOutcome(far.set('draft', 2, { ifVersion: version }))).toBe('ok');
  });

  test('both sites answer in a partition, and one decides after it', async () => {
    const { sites, line } = await openSites();
    await race(sites, (db) => db.set('before', 1, { ifVersion: null }));
    line.partition();
    await eventually('the link closes', async () => {
      const statuses = await Promise.all(sites.map((site) => site.status()));
      return statuses.every(({ buckets }) => !buckets['default']?.deciders);
    });
    expect(await race(sites, (db) => db.set('during', 1, { ifVersion: null }))).toEqual(['ok', 'ok']);
    line.heal();
    await waitUntilLinked(...sites);
    const outcomes = await race(sites, (db) => db.set('after', 1, { ifVersion: null }));
    expect(outcomes).toEqual(['PRECONDITION_FAILED', 'ok']);
  });

  test('a large value passes a slow line within the deadline of its call', async () => {
    const { far, line } = await openSites();
    line.bytesPerSecond = 8_000;
    const written = far.set('scan', drawBytes(50_000), { ifVersion: null, timeoutMs: 60_000 });
    const outcome = await toOutcome(written);
    const isReadable = await far.has('scan');
    line.bytesPerSecond = Infinity;
    expect(outcome).toBe('ok');
    expect(isReadable).toBe(true);
  });

  test('a large value on a slow line delays only the conditions of its own key', async () => {
    const { far, line } = await openSites();
    line.bytesPerSecond = 8_000;
    const ends: string[] = [];
    const create = async (name: string, key: string, value: unknown): Promise<void> => {
      const outcome = await toOutcome(far.set(key, value, { ifVersion: null, timeoutMs: 60_000 }));
      ends.push(`${name}: ${outcome}`);
    };
    const large = create('large', 'scan', drawBytes(50_000));
    await sleep(1_000);
    await Promise.all([large, create('same key', 'scan', 1), create('other key', 'note', 1)]);
    line.bytesPerSecond = Infinity;
    expect(ends).toEqual(['other key: ok', 'large: ok', 'same key: PRECONDITION_FAILED']);
  });

  test('a site decides for itself while its line is congested', async () => {
    const { far, line } = await openSites();
    line.bytesPerSecond = 8_000;
    for (let i = 0; i < 20; i++) await far.set(`backlog${i}`, drawBytes(50_000), { acks: 1 });
    expect(await toOutcome(far.set('first', 1, { ifVersion: null }))).toBe('OUTCOME_UNKNOWN');
    expect(await toOutcome(far.set('second', 1, { ifVersion: null }))).toBe('ok');
    line.bytesPerSecond = Infinity;
  });
});

test('a shared peer does not replay a write whose deciding peer has gone silent', async () => {
  // The centre decides for about half of these buckets.
  const names = Array.from({ length: 30 }, (_, i) => `hits${i}`);
  const counters = Object.fromEntries(names.map((name) => [name, buckets.hits]));
  const config = {
    port: 0,
    buckets: counters,
    gossip: { discovery: false },
    log: { level: 'silent' },
  } as const;
  await using fixture = new PeerFixture(config);
  const centre = await fixture.open('centre', { advertise: 'http://127.0.0.1:1' });
  const line = fixture.track(await Proxy.to(centre.port));
  const shop = { name: 'shop', dataDir: fixture.createFolder(), advertise: 'http://127.0.0.1:2' };
  const db = fixture.track(await openShared({ ...config, ...shop, peers: [line.port] }));
  const name = await eventually('the shop has caught up', async () => {
    const status = await db.status();
    return status.inSync && names.find((bucket) => status.buckets[bucket]?.deciders?.[0] === 'centre');
  });
  const hits = db.bucket(name as string);
  await hits.incr('paid', 1, { idempotencyKey: 'first' });
  line.hold('back');
  const second = hits.incr('paid', 1, { idempotencyKey: 'second', timeoutMs: 20_000 });
  expect(await toOutcome(second)).toBe('OUTCOME_UNKNOWN');
  line.heal();
  await eventually('the write arrives', async () => (await hits.get('paid')) === 2);
});

describe.each([
  ['killed', 'SIGKILL', 500],
  ['frozen', 'SIGSTOP', 7_000],
] as const)('a %s decider', (_name, signal, maxDelayMs) => {
  test('is replaced within a bounded time, and no call runs twice', async () => {
    const cluster = new Cluster();
    try {
      const processes: TestPeer[] = [];
      for (const name of ['a', 'b', 'c']) {
        processes.push(
          await cluster.start(name, { port: 0, buckets, peers: processes.map(({ url }) => url) }),
        );
      }
      const decider = (await eventually('the peers agree on a decider', async () => {
        const statuses = await Promise.all(processes.map((peer) => peer.status()));
        const names = new Set(statuses.map((status) => status.buckets['hits']?.deciders?.[0]));
        return names.size === 1 && processes.find(({ name }) => names.has(name));
      })) as TestPeer;
      const survivor = processes.find((peer) => peer !== decider) as TestPeer;
      await using db = await connect(survivor.url);
      const add = (): Promise<string> => toOutcome(db.incr('n', 1, { bucket: 'hits', min: 0, acks: 1 }));
      const outcomes = [await add()];
      const pid = decider.pid as number;
      const failedAt = performance.now();
      process.kill(pid, signal);
      outcomes.push(await add());
      if (outcomes.at(-1) === 'OUTCOME_UNKNOWN') outcomes.push(await add());
      expect(outcomes.at(-1)).toBe('ok');
      expect(performance.now() - failedAt).toBeLessThan(maxDelayMs);
      if (signal === 'SIGSTOP') process.kill(pid, 'SIGCONT');
      await cluster.converged();
      expect(await db.get('n', { bucket: 'hits' })).toBeLessThanOrEqual(outcomes.length);
    } finally {
      await cluster.stop();
    }
  });
});
