import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { eventually } from '../../tools/eventually.ts';
import { Cluster } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { createKeys, PATIENT, restore, saveBackup } from './fixture.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const cluster = new Cluster();
const buckets = { hits: { policy: 'counter' }, sets: { policy: 'set' } } as const;
const ROUNDS = 8;
const TOTAL = 2 * ROUNDS * 1000;
const fixture = new PeerFixture();
afterAll(() => fixture.close());

let file = '';

beforeAll(async () => {
  const origin = await fixture.openWith({ cluster: TEST_CLUSTER, storage: 'memory', buckets });
  for (let round = 0; round < ROUNDS; round++) {
    const keys = createKeys(`${round}:`, 1000);
    await Promise.all(keys.map((key) => origin.incr(key, 3, { bucket: 'hits' })));
    await origin.sadd('members', keys, { bucket: 'sets' });
  }
  file = await saveBackup(origin, cluster.folder);
  await origin.close();
}, 60_000);
afterAll(() => cluster.stop());

test('after kill -9 of the peer and of the CLI, another run finishes every counter and set', async () => {
  const ports = await findFreePorts(2);
  const gossip = { dialBackoffMs: [20, 200] } as const;
  const [a, b] = await Promise.all([
    cluster.start('a', { port: ports[0], peers: ports, buckets, gossip }),
    cluster.start('b', { port: ports[1], peers: ports, buckets, gossip }),
  ]);
  const waitForWrites = (bucket: string) =>
    eventually('the restore has begun', async () => (await b.status()).buckets[bucket]?.keys, {
      everyMs: 1,
      withinMs: 60_000,
    });

  const first = a.cli('restore', file, ...PATIENT);
  await waitForWrites('hits');
  await a.kill('SIGKILL');
  await first;
  await a.start();

  const killer = new AbortController();
  const second = a.abortableCli(killer.signal, 'restore', file, ...PATIENT);
  await waitForWrites('sets');
  killer.abort();
  await second;

  const { created, unchanged } = await restore(a, file);
  expect(created + unchanged).toBe(TOTAL);
  await eventually('both peers are in sync', async () => (await b.cli('wait', ...PATIENT)).code === 0);
  expect(await restore(b, file, '--mode', 'replace', '--dry-run')).toMatchObject({
    unchanged: TOTAL,
    deleted: 0,
  });
  expect(await b.value('get', '0:0', { bucket: 'hits' })).toBe(3);
}, 120_000);
