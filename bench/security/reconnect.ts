import { availableParallelism } from 'node:os';
import { setTimeout as wait } from 'node:timers/promises';
import { now } from '../test-data.js';
import { BenchCluster, type BenchClusterOptions, STATE_TIMEOUT_MS as withinMs } from '../process/cluster.js';
import type { BenchMetrics } from '../scenarios/scenario.js';

/** At rest all processes together take less than half a core. */
const REST = { ms: 300, cpuMs: 150 };
/** Each link that is cut would be warned of. */
const log = { level: 'error' } as const;

/** One peer in a process of its own is linked to so many that know only it. It loses all links; then it is restarted. */
export function measureStar(
  options: BenchClusterOptions,
  { peers: links }: { peers: number },
): Promise<BenchMetrics> {
  const config = { ...options.config, log, gossip: { discovery: false } };
  return BenchCluster.with({ ...options, config }, 0, async (cluster) => {
    await fill(cluster, links, () => []);
    const { peer: hub } = await cluster.add();
    await hub.call('linked', { links, withinMs });
    const cut = await measureCost(cluster, async () => {
      await hub.call('cut', { withinMs });
      await hub.call('linked', { links, withinMs });
    });
    const { peer, begin } = await cluster.disconnectDuring(() => waitUntilIdle(cluster));
    await peer.call('linked', { links, withinMs });
    return { cut: cut.ms, cutCpu: cut.cpuMs / links, restart: now() - begin };
  });
}

/** So many peers find each other through the first one, and then lose all links at once. */
export function measureMesh(options: BenchClusterOptions, { mesh }: { mesh: number }): Promise<BenchMetrics> {
  const config = { ...options.config, log, gossip: { fullMeshMaxPeers: mesh } };
  return BenchCluster.with({ ...options, config }, 0, async (cluster) => {
    const meet = await measureCost(cluster, async () => {
      await fill(cluster, mesh, () => cluster.urls.slice(0, 1));
      await cluster.waitForLinks();
    });
    const cut = await measureCost(cluster, async () => {
      await Promise.all(cluster.peers.map((peer) => peer.call('cut', { withinMs })));
      await cluster.waitForLinks();
    });
    const links = (mesh * (mesh - 1)) / 2;
    return { cut: cut.ms, cutCpu: cut.cpuMs / links, meetCpu: meet.cpuMs / links };
  });
}

/** In one process for each core. */
async function fill(cluster: BenchCluster, count: number, dials: () => string[]): Promise<void> {
  for (let i = 0; i < count; i++)
    await cluster.add({ peers: dials(), beside: cluster.peers[i % availableParallelism()] });
}

/** The CPU is counted from rest to rest: what is left of one step is not to count for the next. */
async function measureCost(
  cluster: BenchCluster,
  act: () => Promise<void>,
): Promise<{ ms: number; cpuMs: number }> {
  await waitUntilIdle(cluster);
  const before = await cluster.used();
  const begin = now();
  await act();
  const ms = now() - begin;
  await waitUntilIdle(cluster);
  return { ms, cpuMs: (await cluster.used()).cpuMs - before.cpuMs };
}

async function waitUntilIdle(cluster: BenchCluster): Promise<void> {
  for (const until = now() + withinMs; now() < until;) {
    const before = await cluster.used();
    await wait(REST.ms);
    if ((await cluster.used()).cpuMs - before.cpuMs < REST.cpuMs) return;
  }
  throw new Error(`the peers have not come to rest after ${withinMs} ms`);
}
