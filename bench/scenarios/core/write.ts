import { BenchCluster, type BenchClusterOptions } from '../../harness/bench-cluster.ts';
import type { ResourceUsage, WriteLoad } from '../../harness/peer-driver.ts';
import { CLUSTER_SIZE, type BenchMetrics, IN_FLIGHT, runInterleaved, type BenchSizes } from './scenario.ts';
import { toColdFigure, warmUp } from '../../harness/warm-up.ts';
import { sum } from '../../harness/stats.ts';

/** The time after which a slow system stops writing. Its rate counts the writes that it has made. */
const MAX_WRITE_MS = 4000;
/** The size of a window of the warm-up, as a share of the measured writes. */
const WINDOW_SHARE = 0.2;
/** Each window writes new keys, and so needs its own prefix. */
const WINDOW_PREFIXES = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ';
/** Long enough that no key expires during a run. */
const TTL_MS = 3_600_000;

interface WriteRun extends Omit<WriteLoad, 'inFlight' | 'from'> {
  /** The number of keys that each peer holds before the run. */
  readonly held: number;
  /** How many peers write at once. They share the keys and the writes in flight. */
  readonly writers?: number;
}

/**
 * Writes at the first peers of a cluster, and waits until every peer has the writes. Every system is asked
 * for its key count, and only after the last acknowledgement, so that polling does not slow the writes.
 */
async function timeWrites(
  cluster: BenchCluster,
  { held, writers = 1, ...run }: WriteRun,
): Promise<BenchMetrics & { readonly keys: number; readonly replicated: number }> {
  const count = Math.ceil(run.count / writers);
  const inFlight = Math.ceil(IN_FLIGHT / writers);
  const readUsage = (): Promise<ResourceUsage[]> =>
    Promise.all(cluster.peers.map((peer) => peer.call('usage')));
  const before = await readUsage();
  const spans = await Promise.all(
    cluster.peers
      .slice(0, writers)
      .map((peer, i) => peer.call('write', { ...run, from: i * count, count, inFlight })),
  );
  const written = sum(spans.map((span) => span.written));
  // Overwrites do not change the key count, so one new key marks their end.
  if (run.isOverwrite) await cluster.at(0).call('load', { prefix: 'e', from: held, count: 1 });
  const keys = held + (run.isOverwrite ? 1 : written);
  const last = await cluster.waitForKeys(keys);
  const after = await readUsage();
  const perSet = (name: keyof ResourceUsage): number[] =>
    after.map((usage, i) => {
      const initial = before[i]?.[name] ?? NaN;
      return (usage[name] - initial) / written;
    });
  const [writerMs = NaN, ...receiversMs] = perSet('cpuMs');
  for (const [i, span] of spans.entries()) {
    const load = { prefix: run.prefix, from: i * count, count: span.written };
    const expected = run.isOverwrite ? { ...load, overwriteStep: 1 } : load;
    await Promise.all(cluster.peers.map((peer) => peer.call('verify', expected)));
  }
  const begin = Math.min(...spans.map((span) => span.begin));
  const acknowledgedAt = Math.max(...spans.map((span) => span.end));
  return {
    keys,
    acknowledged: (1000 * written) / (acknowledgedAt - begin),
    replicated: (1000 * written) / (last - begin),
    // Divide by two, because each byte is counted by both its sender and its receiver.
    bytes: sum(perSet('wireBytes')) / 2,
    cpu: 1000 * (writerMs + sum(receiversMs)),
    writerCpu: 1000 * writerMs,
    receiverCpu: (1000 * sum(receiversMs)) / receiversMs.length,
  };
}

/** Measures write throughput in a new cluster of three peers. */
const measureWrites = (
  options: BenchClusterOptions,
  { writes }: Pick<BenchSizes, 'writes'>,
  kind: Pick<WriteRun, 'ttlMs' | 'writers'> = {},
): Promise<BenchMetrics> =>
  BenchCluster.with(options, CLUSTER_SIZE, async (cluster) => {
    let held = 0;
    const writeShare = async (prefix: string, share: number): ReturnType<typeof timeWrites> => {
      const count = Math.ceil(share * writes);
      const metrics = await timeWrites(cluster, {
        ...kind,
        prefix,
        count,
        held,
        maxMs: share * MAX_WRITE_MS,
      });
      held = metrics.keys;
      return metrics;
    };
    const cold = await warmUp(async (index) => {
      const { replicated } = await writeShare(WINDOW_PREFIXES.charAt(index), WINDOW_SHARE);
      return replicated;
    });
    const warm = await writeShare('w', 1);
    return { ...warm, [toColdFigure('replicated')]: cold };
  });

export const write = runInterleaved('write', (options, sizes) => measureWrites(options, sizes));

export const writeTtl = runInterleaved('write-ttl', (options, sizes) =>
  measureWrites(options, sizes, { ttlMs: TTL_MS }),
);

export const threeWriters = runInterleaved('three-writers', (options, sizes) =>
  measureWrites(options, sizes, { writers: 3 }),
);

export const overwrite = runInterleaved('overwrite', (options, { writes }) =>
  BenchCluster.with(options, CLUSTER_SIZE, async (cluster) => {
    const { keys } = await timeWrites(cluster, { prefix: 'w', count: writes, held: 0 });
    return timeWrites(cluster, { prefix: 'w', count: writes, held: keys, isOverwrite: true });
  }),
);
