import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { fileURLToPath } from 'node:url';
import type { ConfigInput } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import type { Ack } from '../../tools/socket-client.ts';

const TEST_MS = 900_000;
const SLOW = { withinMs: 240_000, everyMs: 250 };
const BATCH = 1000;
/** The number of a batch that `fill` never writes, so its keys are new. */
const UNUSED_BATCH = 5000;

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

async function startPeer(
  name: string,
  heapMib: number,
  config: Partial<ConfigInput> = {},
): Promise<TestPeer> {
  const peer = cluster.configure(name, { port: 0, gossip: { durableWatermarkIntervalMs: 500 }, ...config });
  peer.flags = [`--max-old-space-size=${heapMib}`];
  await peer.start();
  return peer;
}

/** Returns `ok` or the error code. */
async function call(peer: TestPeer, event: string, ...args: unknown[]): Promise<string> {
  const socket = await peer.socket();
  const ack = (await socket.timeout(SLOW.withinMs).emitWithAck(event, ...args)) as Ack;
  return ack.error?.code ?? 'ok';
}

const makeKeys = (batch: number): string[] => Array.from({ length: BATCH }, (_, i) => `user:${batch}:${i}`);

const writeBatch = (peer: TestPeer, batch: number): Promise<string> => {
  const rows = makeKeys(batch).map((key) => [key, 1]);
  return call(peer, 'setMany', rows);
};

/** Writes batches of new keys until one is rejected. Returns the number of accepted batches. */
async function fill(write: (batch: number) => Promise<string>): Promise<number> {
  for (let batch = 0; batch < 3000; batch++) {
    const outcome = await write(batch);
    if (outcome === 'ok') continue;
    expect(outcome).toBe('MEMORY_FULL');
    return batch;
  }
  throw new Error('three million keys were accepted');
}

const readState = async (peer: TestPeer): Promise<string | undefined> => (await peer.status()).memory?.state;
const countKeys = async (peer: TestPeer): Promise<number> =>
  (await peer.status()).buckets['default']?.keys ?? 0;

test(
  'a peer with 128 MB warns, rejects new keys, restarts, and recovers after deletes',
  async () => {
    const names = Array.from({ length: 50 }, (_, i) => `b${i}`);
    const buckets = Object.fromEntries(names.map((name) => [name, { policy: 'lww' } as const]));
    const peer = await startPeer('a', 128, { durability: 'memory', buckets });
    // Write to many buckets to create many log frames. Concurrent writes to a single bucket would share one
    // frame.
    const overwrite = (value: number): Promise<unknown> =>
      Promise.all(names.map((bucket) => peer.value('set', 'k', value, { bucket })));
    await overwrite(0);
    const batches = await fill((batch) => writeBatch(peer, batch));
    console.log(`accepted ${batches * BATCH} keys`);
    expect(batches).toBeGreaterThan(400);
    expect(peer.log).toMatch(/memory-warning[^]*memory-full/);
    expect(await peer.get('user:0:0')).toBe(1);
    expect(await countKeys(peer)).toBe(batches * BATCH);
    const metrics = await fetch(`${peer.url}/metrics`);
    expect(await metrics.text()).toMatch(/^rumeur_memory_state [12]$/m);

    // Each log frame uses some heap until compaction merges it with other frames. The frames written by this
    // loop use 24 MB of heap.
    for (let i = 0; i < 1200; i++) await overwrite(i);

    await peer.kill('SIGTERM');
    peer.flags = ['--max-old-space-size=64'];
    await expect(peer.start()).rejects.toThrow(/exited with code 4[^]*do not fit in a heap of 64 MB/);
    peer.flags = ['--max-old-space-size=128'];
    await peer.start();
    expect(await countKeys(peer)).toBe(batches * BATCH);
    const more = await fill((batch) => writeBatch(peer, 10_000 + batch));
    expect(more).toBeLessThan(batches / 3);

    for (const prefix of ['user:1', 'user:2']) expect(await call(peer, 'clear', { prefix })).toBe('ok');
    await eventually(
      'a new key is accepted',
      async () => (await writeBatch(peer, UNUSED_BATCH)) === 'ok',
      SLOW,
    );
  },
  TEST_MS,
);

test(
  'keys with a TTL and tags, and members of sets, do not overflow the heap',
  async () => {
    const cache = await startPeer('cache', 128);
    await fill((batch) => {
      const changes = makeKeys(batch).map((key) => ({
        key,
        value: 1,
        ttlMs: 3_600_000,
        tags: ['a', `b${batch}`],
      }));
      return call(cache, 'batch', changes);
    });
    expect(await cache.get('user:0:0')).toBe(1);
    expect(cache.log).not.toContain('memory-critical');
    await cache.kill();
    await cache.start();
    await eventually('the TTLs are loaded', async () => (await readState(cache)) !== 'ok', SLOW);
    expect(await call(cache, 'delete', 'user:0:0')).toBe('ok');

    const sets = await startPeer('sets', 128, { buckets: { default: { policy: 'set' } } });
    await fill((batch) => call(sets, 'sadd', 'users', makeKeys(batch)));
    expect(await call(sets, 'srem', 'users', makeKeys(0))).toBe('ok');
  },
  TEST_MS,
);

test(
  'peers with equal heaps converge at the limit, and recover together',
  async () => {
    const a = await startPeer('a', 128);
    const b = await startPeer('b', 128, { peers: [a.url] });
    await a.connected(1);
    await fill((batch) => writeBatch(a, batch));
    await cluster.converged(SLOW.withinMs);
    for (const prefix of ['user:1', 'user:2']) expect(await call(b, 'clear', { prefix })).toBe('ok');
    for (const peer of [a, b]) {
      await eventually(
        'a new key is accepted',
        async () => (await writeBatch(peer, UNUSED_BATCH)) === 'ok',
        SLOW,
      );
    }
    await cluster.converged(SLOW.withinMs);
  },
  TEST_MS,
);

test(
  'a peer with a smaller heap pauses replication, reports the pause, and catches up once given more heap',
  async () => {
    const large = await startPeer('large', 1024);
    const small = await startPeer('small', 128, { peers: [large.url] });
    await large.connected(1);
    for (let batch = 0; batch < 1500; batch++) expect(await writeBatch(large, batch)).toBe('ok');
    await eventually(
      'the small peer is not ready',
      async () => (await fetch(`${small.url}/readyz`)).status === 503,
      SLOW,
    );
    const { memory, inSync, buckets } = await small.status();
    console.log(`the small peer holds ${buckets['default']?.keys} keys`);
    expect(memory?.state).toBe('critical');
    expect(inSync).toBe(false);
    expect(await small.get('user:0:0')).toBe(1);
    expect(await call(large, 'set', 'k', 1, { acks: 'all', timeoutMs: 2000 })).toBe('QUORUM_NOT_REACHED');
    const clusterStatus = await cli(['--url', large.url, 'status', '--cluster']);
    expect(clusterStatus.stdout).toContain('small is out of memory');

    await small.kill();
    await small.start();
    await eventually(
      'the small peer is critical again',
      async () => (await readState(small)) === 'critical',
      SLOW,
    );
    await small.kill();
    small.flags = ['--max-old-space-size=1024'];
    await small.start();
    await cluster.converged(SLOW.withinMs);
  },
  TEST_MS,
);

test(
  'an embedded peer rejects new keys while its host application fills the heap',
  async () => {
    const host = cluster.configure('host', { port: 0 });
    host.flags = ['--max-old-space-size=160'];
    host.program = fileURLToPath(new URL('heap-child.mjs', import.meta.url));
    await host.start();
    process.kill(host.pid as number, 'SIGUSR2');
    await eventually('the peer warns', async () => (await readState(host)) !== 'ok', SLOW);
    const batches = await fill((batch) => writeBatch(host, batch));
    expect(batches).toBeGreaterThan(0);
    expect(batches).toBeLessThan(200);
    expect(await call(host, 'set', 'user:0:0', 2)).toBe('ok');
    process.kill(host.pid as number, 'SIGUSR2');
    await eventually('the state is ok', async () => (await readState(host)) === 'ok', SLOW);
    expect(await writeBatch(host, UNUSED_BATCH)).toBe('ok');
  },
  TEST_MS,
);
