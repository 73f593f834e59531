import { BenchCluster } from '../../harness/bench-cluster.ts';
import type { MixedLoad } from '../../harness/peer-driver.ts';
import { measureRates, type Rates, toMetrics } from '../../harness/warm-up.ts';
import { loadAndMeasureMemory } from './catch-up.ts';
import { CLUSTER_SIZE, runInterleaved } from './scenario.ts';

const CALLS_IN_FLIGHT = 64;
/** The fraction of reads in each YCSB workload. Reads come first, before updates leave a backlog. */
const YCSB_READ_SHARES = { c: 1, b: 0.95, a: 0.5 };

/** Returns the operations per second at the first peer. */
function measureMix(
  cluster: BenchCluster,
  load: Omit<MixedLoad, 'prefix' | 'from' | 'inFlight'>,
): Promise<Rates> {
  const mix = { ...load, prefix: 'w', from: 0, inFlight: CALLS_IN_FLIGHT };
  return measureRates((durationMs) => cluster.at(0).call('mix', { ...mix, durationMs }), load.durationMs);
}

/** Measures uniformly random reads of a large data set, and the memory per key of that data set. */
export const read = runInterleaved('read', (options, { readKeys: count, durationMs }) =>
  BenchCluster.with(options, CLUSTER_SIZE, async (cluster) => {
    const memory = await loadAndMeasureMemory(cluster, count);
    const gets = await measureMix(cluster, { count, durationMs, readShare: 1, distribution: 'uniform' });
    return { memory, ...toMetrics('gets', gets) };
  }),
);

/** Runs the YCSB core workloads A, B and C. The benchmarks page lists the differences from the original. */
export const ycsb = runInterleaved('ycsb', (options, { records: count, durationMs }) =>
  BenchCluster.with(options, CLUSTER_SIZE, async (cluster) => {
    await cluster.at(0).call('load', { prefix: 'w', from: 0, count });
    await cluster.waitForKeys(count);
    const rates: Record<string, number> = {};
    for (const [name, readShare] of Object.entries(YCSB_READ_SHARES)) {
      const measured = await measureMix(cluster, { count, durationMs, readShare, distribution: 'zipfian' });
      Object.assign(rates, toMetrics(name, measured));
    }
    return rates;
  }),
);
