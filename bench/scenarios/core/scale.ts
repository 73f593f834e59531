import { BenchCluster } from '../../harness/bench-cluster.js';
import { CLUSTER_SIZE, type BenchRound, type BenchScenario, rotate } from './scenario.js';
import { timeWrites } from './write.js';

/** The number of keys between two progress reports. */
const LOAD_STEP = 1_000_000;

/**
 * Compares the write rate of a large cluster with that of a small one. Loading the large cluster takes
 * minutes, so all rounds share it. It is idle while the small cluster is measured.
 */
export const scale: BenchScenario = {
  name: 'scale',
  isExtra: true,
  async run({ sizes, rounds, freshDir, profileDir, progress }) {
    const withCluster = async <T>(use: (cluster: BenchCluster) => Promise<T>): Promise<T> =>
      BenchCluster.with({ variant: 'fsync', dataDir: await freshDir(), profileDir }, CLUSTER_SIZE, use);
    const load = async (cluster: BenchCluster, keys: number): Promise<number> => {
      const warmUp = { prefix: 'u', count: Math.min(keys, sizes.writes) };
      const batched = keys - warmUp.count;
      for (let from = 0; from < batched; from += LOAD_STEP) {
        const count = Math.min(LOAD_STEP, batched - from);
        progress(`scale, loading ${from + count} of ${keys} keys`);
        await cluster.at(0).call('load', { prefix: 'w', from, count });
        await cluster.waitForKeys(from + count);
      }
      // Both clusters get their last keys as single sets, and then overwrites, to warm up the JIT compiler.
      await timeWrites(cluster, { ...warmUp, held: batched });
      return (await timeWrites(cluster, { ...warmUp, held: keys, isOverwrite: true })).keys;
    };
    return withCluster(async (large) => {
      let held = await load(large, sizes.scaleKeys);
      const results: BenchRound[] = [];
      for (let round = 0; round < rounds; round++) {
        const run = { prefix: `n${round}`, count: sizes.writes };
        const rates: Record<string, number> = {};
        for (const size of rotate(['large', 'small'], round)) {
          progress(`scale, round ${round + 1} of ${rounds}: ${size}`);
          if (size === 'large') {
            const { keys, replicated = NaN } = await timeWrites(large, { ...run, held });
            held = keys;
            rates[size] = replicated;
          } else {
            rates[size] = await withCluster(async (small) => {
              const loaded = await load(small, sizes.keys);
              const { replicated = NaN } = await timeWrites(small, { ...run, held: loaded });
              return replicated;
            });
          }
        }
        results.push({ fsync: rates });
      }
      return results;
    });
  },
};
