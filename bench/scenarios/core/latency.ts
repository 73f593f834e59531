import { BenchCluster, type BenchClusterOptions } from '../../harness/bench-cluster.ts';
import type { ChangeArrival } from '../../harness/peer-driver.ts';
import { quantile } from '../../harness/stats.ts';
import {
  CLUSTER_SIZE,
  type BenchMetrics,
  IN_FLIGHT,
  runInterleaved,
  type BenchSizes,
  WARM_UP,
} from './scenario.ts';

/** The single writes between the cold and the warm samples, as a multiple of the sample count. */
const WARM_UP_FACTOR = 6;
/** The time limit of those writes. Only the slower servers reach it, and they have no JIT compiler. */
const MAX_WARM_UP_MS = 6000;

/**
 * Measures replication latency in a cluster of three peers, with one write in flight. The latency is the time
 * from a `set` on the first peer to the change event on the third peer. The cold samples are the first single
 * writes of the processes.
 * With `isWarmToo`, it also takes samples after the JIT compiler has optimised the path of a single write
 */
const measureLatency = (
  options: BenchClusterOptions,
  { latencies }: Pick<BenchSizes, 'latencies'>,
  { isWarmToo = false } = {},
): Promise<BenchMetrics> =>
  BenchCluster.with(options, CLUSTER_SIZE, async (cluster) => {
    const writer = cluster.at(0);
    await writer.call('write', { prefix: 'u', from: 0, count: WARM_UP, inFlight: IN_FLIGHT });
    await cluster.waitForKeys(WARM_UP);
    await cluster.at(2).call('watch', { prefix: 'l' });
    const cold = await sampleDelays(cluster, 0, latencies);
    if (!isWarmToo) return cold;
    const { written } = await writer.call('write', {
      prefix: 'l',
      from: latencies,
      count: WARM_UP_FACTOR * latencies,
      inFlight: 1,
      maxMs: MAX_WARM_UP_MS,
    });
    await cluster.waitForKeys(WARM_UP + latencies + written);
    const warm = await sampleDelays(cluster, latencies + written, latencies);
    return {
      ...cold,
      warmP50: warm.p50,
      warmP99: warm.p99,
      warmNotified: warm.notified,
      warmAcknowledged: warm.acknowledged,
    };
  });

async function sampleDelays(
  cluster: BenchCluster,
  from: number,
  count: number,
): Promise<Record<'p50' | 'p99' | 'notified' | 'acknowledged', number>> {
  const arrivals: ChangeArrival[] = [];
  const acknowledgements: number[] = [];
  for (let index = from; index < from + count; index++) {
    const [arrival, acknowledgement] = await Promise.all([
      cluster.at(2).nextArrival(),
      cluster.at(0).call('setOne', { prefix: 'l', index }),
    ]);
    arrivals.push(arrival);
    acknowledgements.push(acknowledgement);
  }
  const delays = arrivals.map(({ valueMs }) => valueMs);
  const notifications = arrivals.map(({ notifiedMs }) => notifiedMs);
  return {
    p50: quantile(delays, 0.5),
    p99: quantile(delays, 0.99),
    notified: quantile(notifications, 0.5),
    acknowledged: quantile(acknowledgements, 0.5),
  };
}

export const latency = runInterleaved('latency', (options, sizes, { figures }) =>
  measureLatency(options, sizes, { isWarmToo: figures.some((figure) => figure.startsWith('warm')) }),
);
