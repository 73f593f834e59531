import { setTimeout as wait } from 'node:timers/promises';
import { BenchCluster } from '../../harness/bench-cluster.ts';
import { now } from '../../harness/test-data.ts';
import { CLUSTER_SIZE, runInterleaved } from './scenario.ts';

const BUCKETS = 20;
/**
 * The length of each phase, as a multiple of `durationMs`. The CPU usage of new processes keeps falling for
 * 20 to 30 seconds, so a run with the default duration waits for 30 seconds before it measures.
 */
const PHASES = { settle: 15, measured: 4 };

/** Measures the CPU time that three peers spend on leader buckets that receive no calls. */
export const idle = runInterleaved('idle', (options, { durationMs }) =>
  BenchCluster.with(options, CLUSTER_SIZE, async (cluster) => {
    const peer = cluster.at(0);
    const create = (name: string): Promise<void> =>
      peer.call('createBucket', { name, options: { policy: 'leader', forward: true }, copies: CLUSTER_SIZE });
    await Promise.all(Array.from({ length: BUCKETS }, (_, i) => create(`idle${i}`)));
    await wait(PHASES.settle * durationMs);
    const before = await cluster.getUsage();
    const begin = now();
    await wait(PHASES.measured * durationMs);
    const after = await cluster.getUsage();
    return { cpu: (100 * (after.cpuMs - before.cpuMs)) / (now() - begin) };
  }),
);
