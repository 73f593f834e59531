import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { type ClusterDatabase, connect } from '../../../src/client/connect.js';
import { eventually } from '../../tools/eventually.js';
import { ProxiedCluster, type ProxiedPeer } from '../../tools/proxied-cluster.js';
import { MirrorWatcher, Workload } from './workload.js';

/** How long each fault lasts, in milliseconds. It must exceed the targets, or healing would meet them. */
const FAULT_MS = [3_500, 6_000] as const;
const RECOVERY_TARGETS_MS = { kill: 1_000, freeze: 3_000 } as const;
/** How many calls complete before each step of the rolling restart, so that the peer stops under load. */
const CALLS_BEFORE_RESTART = 200;

type Inject = (cluster: ProxiedCluster, peer: ProxiedPeer) => unknown;

const FAULTS: Readonly<Record<string, Inject>> = {
  kill: (_, peer) => peer.process.kill(),
  freeze: (cluster, peer) => cluster.signal(peer, 'SIGSTOP'),
  'cut from the peers': (_, { links }) => links.forEach((link) => link.partition()),
  'silently cut from everything': (_, { front, links }) =>
    [front, ...links].forEach((proxy) => proxy.hold('both')),
  'silently cut from the peers': (_, { links }) => links.forEach((link) => link.hold('both')),
  'cut from the client': (_, { front }) => front.hold('towards'),
};

export interface ClientTortureReport {
  readonly calls: number;
  readonly failures: Readonly<Record<string, number>>;
  readonly longestCallMs: number;
  /** For each kind of fault, the longest time without a successful write and read in each episode. */
  readonly recoveryMs: Readonly<Record<string, readonly number[]>>;
  readonly rollingRestart: { readonly calls: number; readonly failed: number };
  readonly counters: readonly { key: string; acknowledged: number; unknown: number; value: number }[];
  readonly lateWrites: number;
  readonly watcher: { readonly keys: number; readonly restarts: number };
  readonly violations: readonly string[];
}

export interface ClientTortureOptions {
  readonly seconds: number;
  readonly random: { readonly faults: () => number; readonly calls: () => number };
  readonly signal: AbortSignal;
  readonly progress: (text: string) => void;
}

export async function tortureClient(options: ClientTortureOptions): Promise<ClientTortureReport> {
  const cluster = new ProxiedCluster();
  let db: ClusterDatabase | undefined;
  try {
    await cluster.open();
    // A fault at an endpoint that gets no calls would show no recovery time.
    db = await connect({ endpoints: cluster.endpoints, balance: 'round-robin' });
    const workload = new Workload(db);
    const watcher = new MirrorWatcher();
    void watcher.run(db);
    workload.start(options.random.calls);
    const run = async () => ({
      rollingRestart: await restartEachPeer(cluster, workload, options),
      recoveryMs: await injectFaults(cluster, db as ClusterDatabase, workload, options),
    });
    const measured = await run().finally(() => workload.stop());
    const { calls, failures, longestCallMs, lateWrites, violations } = workload;
    return {
      calls,
      failures: Object.fromEntries(failures),
      longestCallMs: Math.round(longestCallMs),
      ...measured,
      counters: await checkCounters(cluster, workload),
      lateWrites: lateWrites.size,
      watcher: await checkWatcher(cluster, watcher, violations),
      violations,
    };
  } finally {
    await db?.close();
    await cluster.close();
  }
}

async function restartEachPeer(
  cluster: ProxiedCluster,
  workload: Workload,
  { progress }: ClientTortureOptions,
) {
  progress('rolling restart');
  for (const peer of cluster.peers) {
    const targetCalls = workload.calls + CALLS_BEFORE_RESTART;
    await eventually('the workload makes progress', () => workload.calls >= targetCalls);
    await peer.process.kill('SIGTERM');
    await cluster.heal();
  }
  const failed = [...workload.failures.values()].reduce((sum, count) => sum + count, 0);
  if (failed > 0) {
    workload.violations.push(`the rolling restart failed calls: ${JSON.stringify([...workload.failures])}`);
  }
  return { calls: workload.calls, failed };
}

/** Goes through all kinds of fault in turn. From the second round on, a second peer may fail too. */
async function injectFaults(
  cluster: ProxiedCluster,
  db: ClusterDatabase,
  workload: Workload,
  { seconds, random: { faults: random }, signal, progress }: ClientTortureOptions,
) {
  const recoveryMs: Record<string, number[]> = {};
  const endsAt = performance.now() + 1000 * seconds;
  const kinds = Object.entries(FAULTS);
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)] as T;
  for (let episode = 0; performance.now() < endsAt && !signal.aborted; episode++) {
    await waitUntilHealthy(cluster, db);
    const [kind, inject] = kinds[episode % kinds.length] as [string, Inject];
    const victim = pick(cluster.peers);
    const hasSecondFault = episode >= kinds.length && random() < 1 / 3;
    const second = hasSecondFault ? pick(cluster.peers.filter((peer) => peer !== victim)) : undefined;
    const [secondKind, injectSecond] = pick(kinds);
    let description = `${victim.process.name}: ${kind}`;
    if (second) description += `; ${second.process.name}: ${secondKind}`;
    progress(description);
    workload.longestGapMs = 0;
    await inject(cluster, victim);
    if (second) await injectSecond(cluster, second);
    const [minMs, maxMs] = FAULT_MS;
    await sleep(minMs + random() * (maxMs - minMs));
    const gapMs = Math.round(Math.max(workload.longestGapMs, performance.now() - workload.succeededAt));
    const label = second ? 'two faults' : kind;
    recoveryMs[label] ??= [];
    recoveryMs[label].push(gapMs);
    await cluster.heal();
  }
  for (const [kind, targetMs] of Object.entries(RECOVERY_TARGETS_MS)) {
    for (const ms of recoveryMs[kind] ?? []) {
      if (ms <= targetMs) continue;
      workload.violations.push(
        `calls took ${ms} ms to succeed again after a ${kind}; the target is ${targetMs} ms`,
      );
    }
  }
  return recoveryMs;
}

/** The peers advertise dead ports. The client lists those for a while if it discovers them as it connects. */
const listConfigured = async (db: ClusterDatabase) =>
  (await db.endpoints()).filter(({ discovered }) => !discovered);

/** @throws an error that includes the state of the endpoints and the health of the peers */
async function waitUntilHealthy(cluster: ProxiedCluster, db: ClusterDatabase): Promise<void> {
  await eventually('all endpoints are healthy', async () => {
    const endpoints = await listConfigured(db);
    if (endpoints.every(({ state }) => state === 'healthy')) return true;
    const probes = cluster.peers.map(async ({ process }) => (await fetch(`${process.url}/readyz`)).text());
    throw new Error(JSON.stringify({ endpoints, peers: await Promise.all(probes) }));
  });
}

async function checkCounters(cluster: ProxiedCluster, { counters, violations }: Workload) {
  const { process } = await cluster.findLeader();
  await eventually(
    'the peers are in sync',
    async () => ((await process.value('checkSync')) as { inSync: boolean }).inSync,
  );
  return Promise.all(
    counters.map(async ({ key, bucket, acknowledged, unknown }) => {
      const value = Number(await process.value('get', key, { bucket }));
      if (value < acknowledged || value > acknowledged + unknown) {
        violations.push(
          `the counter ${key} is ${value}, after ${acknowledged} acknowledged and ${unknown} unknown increments`,
        );
      }
      return { key, acknowledged, unknown, value };
    }),
  );
}

async function checkWatcher(cluster: ProxiedCluster, watcher: MirrorWatcher, violations: string[]) {
  await cluster.cluster.converged();
  const rows = (await cluster.peers[0]?.process.value('entries')) as { key: string; value: unknown }[];
  const expected = new Map(rows.map(({ key, value }) => [key, value]));
  await eventually('the watcher has the last value of every key', () =>
    isDeepStrictEqual(watcher.values, expected),
  ).catch((error: unknown) =>
    violations.push(`${String(error)}; the watcher's error: ${String(watcher.error)}`),
  );
  return { keys: expected.size, restarts: watcher.restarts };
}
