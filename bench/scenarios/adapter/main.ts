/**
 * Compares `rumeur/socket.io` with `@socket.io/redis-adapter`. Three Socket.IO servers and their clients run in
 * four processes. The first server broadcasts, and each of the other two has one WebSocket client. More clients
 * would measure Socket.IO's own fan-out, which is the same for every adapter.
 */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Command } from 'commander';
import { io, type Socket } from 'socket.io-client';
import { PeerProcess } from '../../../cli/demo/peer-process.js';
import { eventually } from '../../../test/tools/eventually.js';
import { parsePositive } from '../../../test/tools/parse-positive.js';
import { BackgroundLoad, describeMachine } from '../../harness/machine-info.js';
import { createRedisGroup } from '../../systems/servers/redis.js';
import { getServerVersion, locateServer } from '../../systems/servers/rivals.js';
import { formatNumber, formatSeries, median, quantile, sum } from '../../harness/stats.js';
import type { Order, System } from './server.js';

const SERVER_SCRIPT = fileURLToPath(new URL('server.js', import.meta.url));
/** Each credit lets the sender emit this many broadcasts, and this many credits are outstanding. */
const BATCH = 250;
const CREDITS = 8;
const WARM_UP_SECONDS = 1;
const WARM_UP_SAMPLES = 2000;
/** The pause before each latency sample, which lets all processes become idle. */
const PAUSE_MS = 2;
const TIMEOUT_MS = 30_000;
const SERVERS = 3;

const { rounds, seconds, samples, json, profile } = new Command('npm run bench -- adapter')
  .description('Compares the Socket.IO adapter with @socket.io/redis-adapter, on three servers.')
  .option('--rounds <n>', 'rounds per system', parsePositive, 3)
  .option('--seconds <n>', 'duration of the throughput measurement per round', parsePositive, 1.5)
  .option('--samples <n>', 'latency samples per round', parsePositive, 300)
  .option('--json', 'print the results as JSON')
  .option('--profile <folder>', 'write CPU profiles of the servers')
  .parse()
  .opts<{ rounds: number; seconds: number; samples: number; json?: true; profile?: string }>();

const SYSTEMS: System[] = ['rumeur', 'redis', 'ioredis', 'rumeur-remote'];

interface Round {
  readonly system: System;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The CPU time of the Node.js servers for one broadcast. It does not include redis-server. */
  readonly cpuUs: number;
}

async function ask<T>(child: ChildProcess, order: Order): Promise<T> {
  child.send(order);
  const [reply] = (await once(child, 'message', { signal: AbortSignal.timeout(TIMEOUT_MS) })) as [T];
  return reply;
}

/** Runs a closed loop, so that no queue grows. Returns the broadcasts that reached all clients, in order. */
async function measureThroughput(sender: ChildProcess, clients: Socket[], duration: number) {
  const startedAt = performance.now();
  const received = clients.map(() => 0);
  let sent = 0;
  const grant = (): void => {
    sender.send({ emit: BATCH, first: sent } satisfies Order);
    sent += BATCH;
  };
  await new Promise<void>((resolve, reject) => {
    setTimeout(() => reject(new Error('broadcasts were lost')), duration * 1000 + TIMEOUT_MS).unref();
    for (const [i, client] of clients.entries()) {
      client.off('chat').on('chat', ({ n }: { n: number }) => {
        if (n !== received[i]) reject(new Error(`expected broadcast ${received[i]}, but received ${n}`));
        const count = n + 1;
        received[i] = count;
        const endsBatch = count % BATCH === 0;
        if (!endsBatch) return;
        const isSlowestClient = Math.min(...received) === count;
        if (!isSlowestClient) return;
        if (performance.now() - startedAt < duration * 1000) grant();
        else if (count === sent) resolve();
      });
    }
    for (let i = 0; i < CREDITS; i++) grant();
  });
  return { count: sent, perSecond: (1000 * sent) / (performance.now() - startedAt) };
}

/** Measures from `emit` to each client. All processes of a machine share the clock of `hrtime`. */
async function measureLatency(
  sender: ChildProcess,
  clients: Socket[],
  count: number,
  pauseMs: number,
): Promise<number[]> {
  const latencies: number[] = [];
  const receive = (client: Socket): Promise<number> =>
    new Promise((resolve) =>
      client
        .off('chat')
        .on('chat', ({ at }: { at: number }) => resolve(Number(process.hrtime.bigint()) - at)),
    );
  for (let i = 0; i < count; i++) {
    if (pauseMs > 0) await sleep(pauseMs);
    const received = Promise.all(clients.map(receive));
    sender.send({ emit: 1, first: i } satisfies Order);
    for (const ns of await received) latencies.push(ns / 1e6);
  }
  return latencies;
}

async function runRound(system: System, folder: string): Promise<Round> {
  const redis = createRedisGroup(locateServer('redis'), folder);
  const children: ChildProcess[] = [];
  const clients: Socket[] = [];
  const start = (order: Order): Promise<{ port: number; address: string }> => {
    const execArgv = profile === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${join(profile, system)}`];
    const { child } = new PeerProcess([...execArgv, SERVER_SCRIPT], { ipc: 'json' });
    children.unshift(child);
    return ask(child, order);
  };
  const readCpuUs = async (): Promise<number> => {
    const times = await Promise.all(children.map((child) => ask<number>(child, 'cpu')));
    return sum(times);
  };
  try {
    const addresses: string[] = [];
    if (system === 'rumeur-remote') {
      const { address } = await start({ start: 'peer', addresses });
      addresses.push(address);
    } else if (system !== 'rumeur') {
      const { port } = await redis.start(0);
      addresses.push(`redis://127.0.0.1:${port}`);
    }
    for (let i = 0; i < SERVERS; i++) {
      const { port, address } = await start({ start: system, addresses });
      addresses.push(address);
      const isSender = i === SERVERS - 1;
      if (isSender) continue;
      clients.push(io(`http://127.0.0.1:${port}`, { transports: ['websocket'], forceNew: true }));
    }
    // `children` lists the newest process first.
    const sender = children[0] as ChildProcess;
    const reached = new Set<Socket>();
    for (const client of clients) client.on('probe', () => reached.add(client));
    await eventually('a broadcast reaches all clients', () => {
      sender.send('probe');
      return reached.size === clients.length;
    });
    await measureThroughput(sender, clients, WARM_UP_SECONDS);
    const cpuBefore = await readCpuUs();
    const { count, perSecond } = await measureThroughput(sender, clients, seconds);
    const cpuUs = ((await readCpuUs()) - cpuBefore) / count;
    await measureLatency(sender, clients, WARM_UP_SAMPLES, 0);
    const latencies = await measureLatency(sender, clients, samples, PAUSE_MS);
    return { system, perSecond, p50Ms: median(latencies), p99Ms: quantile(latencies, 0.99), cpuUs };
  } finally {
    for (const client of clients) client.close();
    const running = children.filter((child) => child.connected);
    await Promise.all(
      running.map((child) => {
        child.disconnect();
        return once(child, 'exit');
      }),
    );
    await redis.close();
  }
}

function printResults(results: readonly Round[]): void {
  const list = (system: System, metric: Exclude<keyof Round, 'system'>): number[] =>
    results.filter((round) => round.system === system).map((round) => round[metric]);
  // Each ratio compares with the better of the two Redis clients.
  const compare = (metric: 'perSecond' | 'p50Ms', pickBest: (...values: number[]) => number): number => {
    const getMedian = (system: System): number => median(list(system, metric));
    const bestRedis = pickBest(getMedian('redis'), getMedian('ioredis'));
    return getMedian('rumeur') / bestRedis;
  };
  const ratios = { throughput: compare('perSecond', Math.max), latency: compare('p50Ms', Math.min) };
  const machine = describeMachine({ redis: getServerVersion('redis') ?? 'unknown' });
  if (json) {
    console.log(JSON.stringify({ machine, rounds: results, ratios }, null, 2));
    return;
  }
  console.log(`${machine.cores} cores of ${machine.cpu}, Node ${machine.node}; ${rounds} x ${seconds} s\n`);
  console.log(
    '| adapter | broadcasts per second | p50 ms | p99 ms | CPU us, Node.js servers |\n|---|---|---|---|---|',
  );
  for (const system of SYSTEMS) {
    const metrics = ['perSecond', 'p50Ms', 'p99Ms', 'cpuUs'] as const;
    const cells = metrics.map((name) => formatSeries(list(system, name)));
    console.log(`| ${system} | ${cells.join(' | ')} |`);
  }
  console.log(
    `\nEmbedded throughput: ${formatNumber(ratios.throughput)} x that of Redis (target: at least 1)`,
  );
  console.log(`Embedded median latency: ${formatNumber(ratios.latency)} x that of Redis (target: at most 1)`);
}

const folder = mkdtempSync(join(tmpdir(), 'rumeur-bench-'));
try {
  if (getServerVersion('redis') === undefined) throw new Error('install redis-server first');
  const others = new BackgroundLoad();
  const results: Round[] = [];
  const order = [...SYSTEMS];
  for (let round = 1; round <= rounds; round++) {
    for (const system of order) {
      console.error(`round ${round} of ${rounds}: ${system}`);
      results.push(await runRound(system, folder));
    }
    order.reverse();
  }
  printResults(results);
  if (!json) others.warn();
} catch (error) {
  console.error(`bench adapter: ${(error as Error).message}`);
  process.exitCode = 1;
} finally {
  rmSync(folder, { recursive: true, force: true });
}
