import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '../../../src/client/connect.ts';
import type { Database } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let cluster: Cluster;
const clients: Database[] = [];
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  await cluster.stop();
});

async function open({ url }: TestPeer): Promise<Database> {
  const client = await connect(url);
  clients.push(client);
  return client;
}

async function destroy(peer: TestPeer): Promise<void> {
  await peer.kill('SIGKILL');
  rmSync(peer.dataDir, { recursive: true });
}

const takeLock = (db: Database): Promise<number> =>
  eventually('the lock is granted', () =>
    db.locks.request('job', { bucket: 'seats' }, (lock) => lock.fencingToken),
  );

/** Writes rounds until `stop`. A round is a batch of ten keys, an increment, a transaction and a lock. */
function startLoad(db: Database, name: string) {
  const load = { name, rounds: 0, lastToken: 0, isStopped: false, stop };
  const run = async (): Promise<void> => {
    while (!load.isStopped) {
      const value = load.rounds + 1;
      const rows = Array.from({ length: 10 }, (_, i) => ({ key: `${name}/${i}`, value }));
      await db.batch(rows);
      await db.incr(name, 1, { bucket: 'visits' });
      await eventually('the leader commits', () => db.batch(rows, { bucket: 'seats' }));
      load.lastToken = await takeLock(db);
      load.rounds = value;
    }
  };
  const done = run();
  function stop(): Promise<void> {
    load.isStopped = true;
    return done;
  }
  return load;
}

test('a cluster that is backed up under load and destroyed has every acknowledged write after a rebuild', async () => {
  const ports = await findFreePorts(3);
  const urls = ports.map((port) => `127.0.0.1:${port}`);
  const buckets = {
    visits: { policy: 'counter' },
    seats: { policy: 'leader', voters: urls, forward: true },
  } as const;
  const peers = ports.map((port, i) =>
    cluster.configure(`p${i}`, { port, peers: urls, buckets, storage: 'disk' }),
  ) as [TestPeer, TestPeer, TestPeer];
  await Promise.all(peers.map((peer) => peer.start()));
  for (const peer of peers) await peer.connected(2);
  const loads = await Promise.all(peers.map(async (peer) => startLoad(await open(peer), peer.name)));
  await eventually('the load runs', () => loads.every(({ rounds }) => rounds >= 5), { withinMs: 60_000 });
  const acknowledged = loads.map(({ rounds }) => rounds);
  const backups = join(cluster.folder, 'backups');
  mkdirSync(backups);
  expect(await peers[1].cli('backup', 'create', backups)).toMatchObject({ code: 0 });
  await Promise.all(loads.map((load) => load.stop()));
  let lastToken = Math.max(...loads.map((load) => load.lastToken));

  // First all peers restore at once. Then only the last voter does, from the same backup.
  for (const restoring of [peers, [peers[2]]]) {
    await Promise.all(peers.map(destroy));
    for (const peer of peers) peer.env = restoring.includes(peer) ? { RUMEUR_RESTORE_FROM: backups } : {};
    await Promise.all(peers.map((peer) => peer.start()));
    const token = await takeLock(await open(peers[0]));
    expect(token).toBeGreaterThan(lastToken);
    lastToken = token;
    await cluster.converged();
    const readers = await Promise.all(peers.map(open));
    for (const db of readers) {
      for (const [i, { name, rounds }] of loads.entries()) {
        const read = (bucket: string, consistency?: 'linearizable') =>
          db.entries<number>({ bucket, prefix: `${name}/`, consistency }).toArray();
        const count = await eventually('the counter arrives', () =>
          db.get<number>(name, { bucket: 'visits' }),
        );
        const plainRows = await read('default');
        const leaderRows = await eventually('the leader responds', () => read('seats', 'linearizable'));
        for (const rows of [plainRows, leaderRows]) {
          // A batch is atomic, so all ten keys are from the same round.
          expect(rows.map(({ value }) => value)).toEqual(Array(10).fill(rows[0]?.value));
          expect(rows[0]?.value).toBeGreaterThanOrEqual(acknowledged[i] as number);
        }
        expect(count).toBeGreaterThanOrEqual(acknowledged[i] as number);
        expect(count).toBeLessThanOrEqual(rounds);
      }
    }
  }
}, 180_000);
