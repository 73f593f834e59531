/** Compares a sharded bucket with full replication, and measures what a further peer moves. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { Command } from 'commander';
import { connect } from '../../src/client/connect.ts';
import type { BucketDetails } from '../../src/contract/schemas/buckets.ts';
import type { SyncCheck } from '../../src/contract/schemas/status.ts';
import { eventually } from '../../test/tools/eventually.ts';
import { parsePositive } from '../../test/tools/parse-positive.ts';
import { Cluster, type TestPeer } from '../../test/tools/test-peer.ts';
import { BackgroundLoad, describeMachine } from '../harness/machine-info.ts';
import { formatOrigin } from '../report/pages.ts';
import { formatAlignedTable } from '../report/result-table.ts';
import { buildKey, buildValue } from '../harness/test-data.ts';
import { readCpuMicros } from '../harness/cpu-time.ts';
import { formatVerdict, sum } from '../harness/stats.ts';

const PEERS = 6;
const REPLICAS = 2;
const BUCKET = 'events';
const SINGLE_WRITES_PER_BATCH = 4;
const PATIENT = { withinMs: 120_000, everyMs: 250 };
const REPORT_EVERY_CALLS = 2_000;
const BATCH_SIZE = 100;

const { writes, shards, concurrency, json } = new Command('npm run bench -- sharding')
  .description('Measures the storage, the CPU time and the rebalancing of a sharded bucket. Needs Linux.')
  .option(
    '--writes <n>',
    `single writes of about 100 bytes; a quarter as many batches of ${BATCH_SIZE} follow`,
    parsePositive,
    8_000,
  )
  .option('--shards <n>', 'shards of the bucket', parsePositive, 16)
  .option('--concurrency <n>', 'writes in flight', parsePositive, 64)
  .option('--json', 'print JSON instead of a table')
  .parse()
  .opts<Record<'writes' | 'shards' | 'concurrency', number> & { json?: true }>();

const printStep = (step: string): void => {
  console.error(`${process.uptime().toFixed(1).padStart(6)} s  ${step}`);
};

/** Counts the bytes of the log without the zeros that the peer has allocated at the end of a file. */
function readLogBytes({ dataDir }: TestPeer): number {
  let bytes = 0;
  for (const name of readdirSync(dataDir)) {
    const path = join(dataDir, name);
    if (!name.endsWith('.log') || !statSync(path).isFile()) continue;
    const lastUsed = readFileSync(path).findLastIndex((byte) => byte !== 0);
    bytes += lastUsed + 1;
  }
  return bytes;
}

const startPeer = (cluster: Cluster): Promise<TestPeer> =>
  cluster.start(`peer${cluster.peers.length}`, {
    port: 0,
    peers: cluster.peers.slice(0, 1).map(({ url }) => url),
    log: { level: 'error' },
  });

/** Waits until every peer holds a part of the bucket and no copy is moving. Returns the copies. */
const waitForPlacement = ({ peers }: Cluster): Promise<string[]> =>
  eventually(
    'all copies are in place',
    async () => {
      const { placement } = (await peers[0]?.value('showBucket', BUCKET)) as BucketDetails;
      const copies = placement.flatMap(({ shard, holders }) =>
        holders.map((holder) => ({ ...holder, shard })),
      );
      const isSettled = copies.every(({ state, assigned }) => assigned && state === 'serving');
      const holderIds = new Set(copies.map(({ id }) => id));
      if (!isSettled || holderIds.size < peers.length) {
        throw new Error(JSON.stringify(copies));
      }
      return copies.map(({ name, shard }) => `${name} ${shard}`);
    },
    PATIENT,
  );

/** Uses `checkSync`, because `status` shows only the last comparison, and idle peers compare rarely. */
async function waitForSync({ peers }: Cluster): Promise<void> {
  for (const peer of peers) {
    await eventually(
      `${peer.name} is in sync`,
      async () => ((await peer.value('checkSync')) as SyncCheck).inSync,
      PATIENT,
    );
  }
}

/** Writes through the cluster client, first single keys and then batches. */
async function measureWrites(cluster: Cluster, settings: object) {
  const { peers } = cluster;
  // Starting a peer appends it to `peers`.
  while (peers.length < PEERS) await startPeer(cluster);
  for (const peer of peers) await peer.connected(PEERS - 1);
  printStep(`${PEERS} peers are connected`);
  await peers[0]?.value('createBucket', BUCKET, settings);
  const copies = await waitForPlacement(cluster);
  await waitForSync(cluster);
  printStep('the bucket is in place');
  await using db = await connect({ endpoints: peers.map(({ url }) => url), timeoutMs: 60_000 });
  const bucket = db.bucket(BUCKET, { acks: 1 });
  const single = await measureCalls(cluster, 'single writes', writes, (index) =>
    bucket.set(buildKey('w', index), { ...buildValue(index) }),
  );
  const logBytes = peers.map(readLogBytes);
  const statuses = await Promise.all(peers.map((peer) => peer.status()));
  const keys = statuses.map(({ buckets }) => buckets[BUCKET]?.keys ?? 0);
  const writeBatch = (index: number): Promise<unknown> => {
    // The hash tag keeps each batch within one shard.
    const hashTag = `{${index}}`;
    const buildRow = (row: number) => [buildKey(hashTag, row), { ...buildValue(row) }] as const;
    const rows = Array.from({ length: BATCH_SIZE }, (_, row) => buildRow(row));
    return bucket.setMany(rows);
  };
  const batchCount = Math.ceil(writes / SINGLE_WRITES_PER_BATCH);
  const batched = await measureCalls(cluster, 'batches', batchCount, writeBatch);
  return {
    cpuMicrosPerWrite: single.cpuMicrosPerCall,
    cpuMicrosPerBatchedWrite: batched.cpuMicrosPerCall / BATCH_SIZE,
    writesPerSecond: single.callsPerSecond,
    logBytes,
    keys,
    copies,
  };
}

/** Makes `count` calls after a warm-up. The CPU time is that of all peers, until they are in sync. */
async function measureCalls(
  cluster: Cluster,
  title: string,
  count: number,
  call: (index: number) => Promise<unknown>,
) {
  const warmUp = Math.ceil(count / 2);
  let next = 0;
  let acknowledged = 0;
  const runUntil = async (end: number): Promise<void> => {
    const run = async (): Promise<void> => {
      while (next < end) {
        await call(next++);
        acknowledged++;
        if (acknowledged % REPORT_EVERY_CALLS === 0) {
          printStep(`${acknowledged} of ${warmUp + count} ${title}`);
        }
      }
    };
    await Promise.all(Array.from({ length: concurrency }, run));
    await waitForSync(cluster);
  };
  await runUntil(warmUp);
  const begin = performance.now();
  const pids = cluster.peers.map(({ pid }) => pid).filter((pid) => pid !== undefined);
  const cpuBefore = readCpuMicros(pids);
  await runUntil(warmUp + count);
  printStep(`the peers are in sync after the ${title}`);
  return {
    cpuMicrosPerCall: (readCpuMicros(pids) - cpuBefore) / count,
    callsPerSecond: (1000 * count) / (performance.now() - begin),
  };
}

async function measureSharded(cluster: Cluster) {
  const before = await measureWrites(cluster, { shards, replicas: REPLICAS });
  const begin = performance.now();
  printStep('adding a peer');
  await startPeer(cluster);
  const after = await waitForPlacement(cluster);
  const rebalanceMs = performance.now() - begin;
  return {
    ...before,
    movedCopies: after.filter((copy) => !before.copies.includes(copy)).length,
    rebalanceMs,
  };
}

async function withCluster<T>(title: string, measure: (cluster: Cluster) => Promise<T>): Promise<T> {
  printStep(title);
  const cluster = new Cluster();
  return measure(cluster).finally(() => cluster.stop());
}

const others = new BackgroundLoad();
const full = await withCluster('full replication', (cluster) => measureWrites(cluster, {}));
const sharded = await withCluster('sharding', measureSharded);
const fullBytes = sum(full.logBytes) / PEERS;
const fairCopies = (shards * REPLICAS) / (PEERS + 1);
const figures = [
  {
    name: 'keys of the fullest peer',
    value: Math.max(...sharded.keys),
    reference: Math.max(...full.keys),
    maxRatio: 0.45,
  },
  {
    name: 'log of the fullest peer, KiB',
    value: Math.max(...sharded.logBytes) / 1024,
    reference: fullBytes / 1024,
    maxRatio: 0.45,
  },
  {
    name: 'CPU of all peers per single write, µs',
    value: sharded.cpuMicrosPerWrite,
    reference: full.cpuMicrosPerWrite,
    maxRatio: 0.6,
  },
  {
    name: 'CPU of all peers per batched write, µs',
    value: sharded.cpuMicrosPerBatchedWrite,
    reference: full.cpuMicrosPerBatchedWrite,
    maxRatio: 0.6,
  },
  {
    name: 'shard copies moved by a new peer',
    value: sharded.movedCopies,
    reference: fairCopies,
    maxRatio: 1.5,
  },
];
const machine = describeMachine();
if (json) {
  console.log(
    JSON.stringify({ machine, backgroundLoad: others.share(), writes, shards, full, sharded }, null, 2),
  );
} else {
  const rows = figures.map(({ name, value, reference, maxRatio }) => [
    name,
    value.toFixed(1),
    reference.toFixed(1),
    (value / reference).toFixed(2),
    `${maxRatio}: ${formatVerdict(value / reference <= maxRatio)}`,
  ]);
  console.log(formatOrigin(machine));
  console.log(`${PEERS} peers, ${shards} shards, ${REPLICAS} replicas, ${writes} writes\n`);
  console.log(
    formatAlignedTable(['figure', 'sharded', 'full replication, or fair share', 'ratio', 'at most'], rows),
  );
  const rates = [sharded, full].map(({ writesPerSecond }) => writesPerSecond.toFixed(0));
  console.log(
    `\n${rates.join(' and ')} writes per second; the rebalancing took ${(sharded.rebalanceMs / 1000).toFixed(1)} s`,
  );
  others.warn();
}
