import { availableParallelism } from 'node:os';
import { setTimeout as wait } from 'node:timers/promises';
import { now } from '../../harness/test-data.js';
import {
  BenchCluster,
  type BenchClusterOptions,
  STATE_TIMEOUT_MS as withinMs,
} from '../../harness/bench-cluster.js';
import type { BenchMetrics } from '../core/scenario.js';

/** The cluster is idle when all processes together use less than half a core. */
const IDLE = { ms: 300, cpuMs: 150 };
/** Suppresses the warning that peers would log for each broken link. */
const log = { level: 'error' } as const;

/**
 * Measures how fast the hub of a star topology reconnects to its peers in two cases: after it loses all
 * links, and after it restarts. The hub runs in its own process.
 */
export function measureStar(
  options: BenchClusterOptions,
  { peers: links }: { peers: number },
): Promise<BenchMetrics> {
  const config = { ...options.config, log, gossip: { discovery: false } };
  return BenchCluster.with({ ...options, config }, 0, async (cluster) => {
    await addPeers(cluster, links, () => []);
    const { peer: hub } = await cluster.add();
    await hub.call('waitForLinks', { links, withinMs });
    const reconnect = await measureCost(cluster, async () => {
      await hub.call('dropConnections', { withinMs });
      await hub.call('waitForLinks', { links, withinMs });
    });
    const { peer, begin } = await cluster.disconnectDuring(() => waitUntilIdle(cluster));
    await peer.call('waitForLinks', { links, withinMs });
    return { reconnect: reconnect.ms, reconnectCpu: reconnect.cpuMs / links, restart: now() - begin };
  });
}

/**
 * Measures two costs. The first is the cost of forming a full mesh when all peers join through the first
 * peer. The second is the cost of reconnecting the mesh after all links are lost.
 */
export function measureMesh(options: BenchClusterOptions, { mesh }: { mesh: number }): Promise<BenchMetrics> {
  const config = { ...options.config, log, gossip: { fullMeshMaxPeers: mesh } };
  return BenchCluster.with({ ...options, config }, 0, async (cluster) => {
    const start = await measureCost(cluster, async () => {
      await addPeers(cluster, mesh, () => cluster.urls.slice(0, 1));
      await cluster.waitForLinks();
    });
    const reconnect = await measureCost(cluster, async () => {
      await Promise.all(cluster.peers.map((peer) => peer.call('dropConnections', { withinMs })));
      await cluster.waitForLinks();
    });
    const links = (mesh * (mesh - 1)) / 2;
    return { reconnect: reconnect.ms, reconnectCpu: reconnect.cpuMs / links, startCpu: start.cpuMs / links };
  });
}

/** Adds `count` peers and distributes them over several processes, one process per CPU core. */
async function addPeers(cluster: BenchCluster, count: number, getSeeds: () => string[]): Promise<void> {
  for (let i = 0; i < count; i++) {
    // Until every core has a process, this is `undefined`, and `add` starts a new process.
    const sharedProcess = cluster.peers[i % availableParallelism()];
    await cluster.add({ peers: getSeeds(), sharedProcess });
  }
}

/**
 * Measures the duration and CPU time of `act`. It waits for the cluster to be idle before and after, so that
 * the CPU time includes all work that `act` caused and no other work.
 */
async function measureCost(
  cluster: BenchCluster,
  act: () => Promise<void>,
): Promise<{ ms: number; cpuMs: number }> {
  await waitUntilIdle(cluster);
  const before = await cluster.getUsage();
  const begin = now();
  await act();
  const ms = now() - begin;
  await waitUntilIdle(cluster);
  const after = await cluster.getUsage();
  return { ms, cpuMs: after.cpuMs - before.cpuMs };
}

async function waitUntilIdle(cluster: BenchCluster): Promise<void> {
  const until = now() + withinMs;
  while (now() < until) {
    const before = await cluster.getUsage();
    await wait(IDLE.ms);
    const after = await cluster.getUsage();
    if (after.cpuMs - before.cpuMs < IDLE.cpuMs) return;
  }
  throw new Error(`the peers are still busy after ${withinMs} ms`);
}
