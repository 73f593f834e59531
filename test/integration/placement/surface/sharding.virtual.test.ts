/** Six peer processes with 16 shards and 2 replicas, under load, while the membership changes. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ClusterDatabase, connect } from '../../../../src/client/connect.ts';
import type { BucketDetails } from '../../../../src/index.ts';
import { toRumeurError } from '../../../../src/model/base/errors.ts';
import { Cluster, type TestPeer } from '../../../tools/test-peer.ts';
import { findFreePorts } from '../../../tools/ports.ts';
import { run, waitFor } from './run-cli.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const SHARDS = 16;
const REPLICAS = 2;
const WORKERS = 4;
/** Scatters the reads over the older keys. */
const STRIDE = 7;
const TIMEOUT_MS = 120_000;
const EVENTS = { bucket: 'events' };

/** Picks a round from the first half of the rounds so far, which count from 1. */
function pickOlderRound(round: number): number {
  const candidates = Math.ceil(round / 2);
  const offset = (round * STRIDE) % candidates;
  return 1 + offset;
}

/** Writes, reads and deletes keys, and records what the bucket must contain. */
class Load {
  /** The keys whose last call was acknowledged. A deleted key maps to `undefined`. */
  readonly expected = new Map<string, number | undefined>();
  readonly failures: string[] = [];
  #rounds = 0;
  #isRunning = true;
  readonly #workers: Promise<void>[];

  constructor(db: ClusterDatabase) {
    this.#workers = Array.from({ length: WORKERS }, async () => {
      while (this.#isRunning) {
        await this.#runRound(db, ++this.#rounds);
        await sleep(20);
      }
    });
  }

  async #runRound(db: ClusterDatabase, n: number): Promise<void> {
    const key = `event:${n}`;
    const isDeleted = n % 5 === 0;
    let isWriting = true;
    try {
      await db.set(key, n, EVENTS);
      if (isDeleted) await db.delete(key, EVENTS);
      this.expected.set(key, isDeleted ? undefined : n);
      isWriting = false;
      // Read the new key, and an older one, which may have moved since.
      const olderRound = pickOlderRound(n);
      for (const read of [key, `event:${olderRound}`]) {
        if (!this.expected.has(read)) continue;
        const value = await db.get(read, EVENTS);
        if (value !== this.expected.get(read)) this.failures.push(`${read} is ${JSON.stringify(value)}`);
      }
    } catch (thrown) {
      const { code, message } = toRumeurError(thrown);
      const isUnknownWrite = isWriting && code === 'OUTCOME_UNKNOWN';
      if (!isUnknownWrite) this.failures.push(`${key}: ${code}: ${message}`);
    }
  }

  /** Waits for a few rounds for each shard, and checks that no call has failed. */
  async continue(): Promise<void> {
    const target = this.#rounds + 4 * SHARDS;
    await waitFor('the load continues', () => {
      expect(this.#rounds).toBeGreaterThan(target);
      return Promise.resolve();
    });
    expect(this.failures.splice(0)).toEqual([]);
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#workers);
  }
}

const cluster = new Cluster();
let peers: TestPeer[];
let db: ClusterDatabase | undefined;
let load: Load;

const getPeer = (index: number): TestPeer => peers[index] as TestPeer;

/**
 * Waits until every shard has exactly its replicas, all among `holders`. Returns the copies as `shard peer`.
 */
async function waitForLayout(holders: readonly TestPeer[]): Promise<string[]> {
  let copies: string[] = [];
  await waitFor(`the shards are on ${holders.length} peers`, async () => {
    const { placement } = (await getPeer(0).value('showBucket', 'events')) as BucketDetails;
    const settledCopies = Array<object>(REPLICAS).fill({ assigned: true, state: 'serving' });
    expect(placement).toHaveLength(SHARDS);
    for (const shard of placement) expect(shard.holders).toMatchObject(settledCopies);
    const names = new Set(placement.flatMap((shard) => shard.holders.map(({ name }) => name)));
    expect(names).toEqual(new Set(holders.map(({ name }) => name)));
    copies = placement.flatMap(({ shard, holders }) => holders.map(({ name }) => `${shard} ${name}`));
  });
  return copies;
}

beforeAll(async () => {
  const ports = await findFreePorts(7);
  peers = ports.map((port, i) => cluster.configure(`peer${i}`, { port, peers: ports.slice(0, 1) }));
  const six = peers.slice(0, 6);
  await Promise.all(six.map((peer) => peer.start()));
  await Promise.all(six.map((peer) => peer.connected(5)));
  await run(
    getPeer(0),
    'bucket',
    'create',
    'events',
    '--shards',
    `${SHARDS}`,
    '--replicas',
    `${REPLICAS}`,
    '--timeout',
    '40000',
  );
  await waitForLayout(six);
  db = await connect({ endpoints: six.map(({ url }) => url), timeoutMs: 20_000 });
  load = new Load(db);
  await load.continue();
}, TIMEOUT_MS);

afterAll(async () => {
  // If the setup failed before it connected, there is neither a client nor a load.
  if (db) {
    await load.stop();
    await db.close();
  }
  await cluster.stop();
}, TIMEOUT_MS);

test(
  'a seventh peer takes its share, and no other copy moves',
  async () => {
    const before = await waitForLayout(peers.slice(0, 6));
    await getPeer(6).start();
    const moved = (await waitForLayout(peers)).filter((copy) => !before.includes(copy));
    expect(moved.filter((copy) => !copy.endsWith(' peer6'))).toEqual([]);
    const fairShare = (SHARDS * REPLICAS) / 7;
    expect(moved.length).toBeLessThanOrEqual(1.5 * fairShare);
    await load.continue();
  },
  TIMEOUT_MS,
);

test(
  'a decommissioned peer hands over its shards',
  async () => {
    const [retiring] = peers.splice(1, 1) as [TestPeer];
    await run(retiring, 'decommission');
    await retiring.kill('SIGTERM');
    await waitForLayout(peers);
    await load.continue();
  },
  TIMEOUT_MS,
);

test(
  'kill -9 of a peer fails no call, and moves no data',
  async () => {
    const before = await waitForLayout(peers);
    await getPeer(2).kill();
    await load.continue();
    await getPeer(2).start();
    await load.continue();
    expect(await waitForLayout(peers)).toEqual(before);
  },
  TIMEOUT_MS,
);

test(
  'nothing is lost, no deleted key returns, and each key is stored twice',
  async () => {
    await load.stop();
    expect(load.failures).toEqual([]);
    const present = [...load.expected].filter(([, value]) => value !== undefined);
    await waitFor('all copies agree with the acknowledged calls', async () => {
      // A new client has no session, which could hide a lagging copy.
      const reader = await connect(getPeer(3).url);
      const rows = await reader
        .entries(EVENTS)
        .toArray()
        .finally(() => reader.close());
      const acknowledged = rows.filter(({ key }) => load.expected.has(key));
      const values = new Map(acknowledged.map(({ key, value }) => [key, value]));
      expect(values).toEqual(new Map(present));
      const statuses = await Promise.all(peers.map((peer) => peer.status()));
      expect(statuses.map(({ inSync }) => inSync)).not.toContain(false);
      const stored = statuses.reduce((sum, { buckets }) => sum + (buckets['events']?.keys ?? 0), 0);
      expect(stored).toBe(REPLICAS * rows.length);
    });
    const [key = ''] = present.at(-1) ?? [];
    const trace = await run(getPeer(0), 'trace', key, '--bucket', 'events', '--json');
    expect(JSON.parse(trace)).toMatchObject({ bucket: 'events', replicas: REPLICAS });
  },
  TIMEOUT_MS,
);
