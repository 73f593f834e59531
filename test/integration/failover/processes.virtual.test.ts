/** The cluster client against peer processes that are killed, frozen and restarted. */
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { type ClusterDatabase, connect } from '../../../src/client/connect.ts';
import { eventually } from '../../tools/eventually.ts';
import { ProxiedCluster, type ProxiedPeer } from '../../tools/proxied-cluster.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { collect, countRequests, waitForStates } from './helpers.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const cluster = new ProxiedCluster();
let db: ClusterDatabase;
let first: ProxiedPeer;

beforeAll(async () => {
  await cluster.open();
  [first] = cluster.peers as [ProxiedPeer];
}, 60_000);
afterAll(() => cluster.close());
beforeEach(async () => {
  await cluster.heal();
  // A new round robin starts at the first endpoint, so a test knows where its first call goes.
  db = await connect({
    endpoints: cluster.endpoints,
    balance: 'round-robin',
    discover: false,
    timeoutMs: 20_000,
  });
  await waitForStates(db, 'healthy', 'healthy', 'healthy');
}, 60_000);
afterEach(() => db.close());

test('a frozen peer fails its write, and never applies that write over a later one', async () => {
  await db.status();
  cluster.signal(first, 'SIGSTOP');
  const stale = getOutcomeCode(db.set('frozen', 'old'));
  const long = db.verify();
  expect(await countRequests(db)).toEqual([3, 0, 0]);
  expect(await stale).toBe('OUTCOME_UNKNOWN');
  await db.set('frozen', 'new');
  cluster.signal(first, 'SIGCONT');
  // The call without a time limit has moved to another peer.
  await getOutcomeCode(long);
  await cluster.heal();
  await cluster.cluster.converged();
  expect(await first.process.get('frozen')).toBe('new');
}, 60_000);

test('streams, scans, locks and idempotent writes continue after kill -9 of the leader', async () => {
  const leader = await cluster.findLeader();
  await db.close();
  // Nearly every call goes to the leader.
  const followerUrls = cluster.endpoints.filter((url) => url !== leader.url);
  const endpoints = [{ url: leader.url, weight: 1e6 }, ...followerUrls.map((url) => ({ url, weight: 1 }))];
  db = await connect({ endpoints, balance: 'weighted', discover: false, timeoutMs: 20_000 });
  await waitForStates(db, 'healthy', 'healthy', 'healthy');
  const watch = collect(db.watch({ prefix: 'w:' }));
  const messages = collect(db.subscribe('news'));
  for (const page of ['a', 'b']) {
    await db.setMany(Array.from({ length: 750 }, (_, i) => [`row:${page}${i}`, i]));
  }
  await db.set('w:before', 1);
  await cluster.cluster.converged();
  const scan = db.keys({ prefix: 'row:' });
  await scan.next();
  await db.locks.request('job', { ttlMs: 30_000 }, async ({ signal, fencingToken }) => {
    leader.front.hold('back');
    const write = db.incr('taken', 1, { bucket: 'seats', idempotencyKey: 'once' });
    const follower = cluster.peers.find((peer) => peer !== leader) as ProxiedPeer;
    await follower.process.set('w:during', 2);
    await eventually('the write is committed', () =>
      follower.process.value('get', 'taken', { bucket: 'seats' }),
    );
    await leader.process.kill();
    leader.front.partition();
    expect(await write).toMatchObject({ value: 1 });
    expect((await db.locks.query()).held).toMatchObject([{ fencingToken }]);
    expect(signal.aborted).toBe(false);
  });
  // The scan had returned the first of the 1,500 rows before the kill.
  expect(await scan.toArray()).toHaveLength(1499);
  await db.set('w:after', 3);
  await eventually('the watch has all changes', () => watch.items.at(-1)?.key === 'w:after');
  const watchedKeys = new Set(watch.items.map(({ key }) => key));
  expect([...watchedKeys]).toEqual(['w:before', 'w:during', 'w:after']);
  expect(watch.items.filter((item) => 'cursor' in item)).toEqual([]);
  await eventually('a message arrives', () => db.publish('news', 1).then(() => messages.items.length > 0));
}, 90_000);

test('a rolling restart fails no call, and loses no change', async () => {
  const feed = collect(db.changes({ prefix: 'r:' }));
  const failures: unknown[] = [];
  const state = { isRunning: true, count: 0 };
  const work = async (): Promise<void> => {
    while (state.isRunning) {
      state.count++;
      const n = state.count;
      // The idempotency key covers only an election that a stalled machine may cause.
      const writes = [
        db.set(`r:${n}`, n),
        db.incr('r', 1, { bucket: 'hits' }),
        db.incr('r', 1, { bucket: 'seats', idempotencyKey: `r${n}` }),
      ];
      const calls = [...writes, db.get('r:1')];
      const recordFailure = (error: unknown) => failures.push(error);
      await Promise.all(calls.map((call) => call.catch(recordFailure)));
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  };
  const working = work();
  for (const peer of cluster.peers) {
    expect(await peer.process.kill('SIGTERM')).toBe(0);
    await cluster.heal();
  }
  state.isRunning = false;
  await working;
  expect(failures).toEqual([]);
  expect(await db.get('r', { bucket: 'seats', consistency: 'linearizable' })).toBe(state.count);
  await eventually(
    'all increments are counted',
    async () => (await db.get('r', { bucket: 'hits' })) === state.count,
  );
  await eventually('the feed has all keys', () => {
    const keys = feed.items.map(({ key }) => key).filter((key) => key !== undefined);
    return new Set(keys).size === state.count;
  });
}, 90_000);

test('a watch leaves a peer that is reachable but cut off from the cluster', async () => {
  const watch = collect(db.watch({ prefix: 'cut:' }));
  await db.status();
  expect(await countRequests(db)).toEqual([2, 0, 0]);
  await eventually('the peers are in sync', async () => (await db.checkSync()).inSync);
  for (const link of first.links) link.partition();
  await cluster.peers[1]?.process.set('cut:1', 1);
  await eventually('the watch has the change', () => watch.items.length > 0);
  await waitForStates(db, 'degraded', 'healthy', 'healthy');
}, 60_000);
