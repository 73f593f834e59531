import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildKey, now } from '../../harness/test-data.js';
import { BenchCluster } from '../../harness/bench-cluster.js';
import { type BenchRound, type BenchScenario, rotate } from './scenario.js';

const CLI = fileURLToPath(new URL('../../../../cli.js', import.meta.url));

/** Compares a CLI `get` with the start-up of an empty Node process. */
export const cliGet: BenchScenario = {
  name: 'cli-get',
  run: async ({ sizes, freshDir, progress }) => {
    const dataDir = await freshDir();
    return BenchCluster.with({ variant: 'fsync', dataDir }, 1, async (cluster) => {
      const [peer] = cluster.peers;
      if (peer === undefined) throw new Error('the cluster has no peers');
      await peer.call('load', { prefix: 'w', from: 0, count: 1 });
      const config = join(dataDir, 'peer.json');
      const { port } = new URL(cluster.urls[0] ?? '');
      await writeFile(config, JSON.stringify({ port: Number(port) }));
      const get = [CLI, config, 'get', buildKey('w', 0)];
      const emptyScript = ['-e', '0'];
      progress(`cli-get, ${sizes.gets} pairs`);
      // Warm up the file system cache.
      await wallTime(get);
      await wallTime(emptyScript);
      const rounds: BenchRound[] = [];
      for (let pair = 0; pair < sizes.gets; pair++) {
        const round: Record<string, { wall: number }> = {};
        for (const variant of rotate(['fsync', 'plain'], pair)) {
          const argv = variant === 'fsync' ? get : emptyScript;
          round[variant] = { wall: await wallTime(argv) };
        }
        rounds.push(round);
      }
      return rounds;
    });
  },
};

/** Returns the wall time of a Node process, in milliseconds. */
async function wallTime(argv: readonly string[]): Promise<number> {
  const begin = now();
  const child = spawn(process.execPath, argv, { stdio: ['ignore', 'ignore', 'inherit'] });
  const [code] = (await once(child, 'exit')) as [number | null];
  if (code !== 0) throw new Error(`node ${argv.join(' ')} exited with ${String(code)}`);
  return now() - begin;
}
