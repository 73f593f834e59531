import { BenchCluster } from '../../harness/bench-cluster.ts';
import { sum } from '../../harness/stats.ts';
import { warmUp } from '../../harness/warm-up.ts';
import { CLUSTER_SIZE, runInterleaved } from './scenario.ts';

const INTERVAL_MS = 10;
/** The paced writes take this many times `durationMs`. */
const PACED_SHARE = 5;
const US_PER_MS = 1000;

/** Measures the CPU time of three peers for one visible write, at 100 writes per second. */
export const paced = runInterleaved('paced', (options, { durationMs }) =>
  BenchCluster.with(options, CLUSTER_SIZE, async (cluster) => {
    const readCpuMs = async (): Promise<number> => {
      const usages = await Promise.all(cluster.peers.map((peer) => peer.call('usage')));
      return sum(usages.map(({ cpuMs }) => cpuMs));
    };
    const writer = cluster.at(0);
    // Without pauses, the same code is compiled in seconds instead of minutes.
    await warmUp(() => writer.call('writeVisible', { durationMs, intervalMs: 0 }));
    await writer.call('writeVisible', { durationMs, intervalMs: INTERVAL_MS });
    const before = await readCpuMs();
    const load = { durationMs: PACED_SHARE * durationMs, intervalMs: INTERVAL_MS };
    const writes = await writer.call('writeVisible', load);
    const after = await readCpuMs();
    return { cpu: (US_PER_MS * (after - before)) / writes };
  }),
);
