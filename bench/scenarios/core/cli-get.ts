import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buildKey, now } from '../../harness/test-data.ts';
import { BenchCluster } from '../../harness/bench-cluster.ts';
import type { Variant } from '../../systems/bench-peer.ts';
import { findCheckout } from '../../systems/rumeur-peer.ts';
import { type BenchRound, type BenchScenario, rotate } from './scenario.ts';

/** Compares a CLI `get` with the start-up of an empty Node process, and with the CLI of the base. */
export const cliGet: BenchScenario = {
  name: 'cli-get',
  run: async (context) => {
    const { sizes, variants, beforeDir, freshDir, progress } = context;
    const dataDir = await freshDir();
    return BenchCluster.with({ variant: 'fsync', dataDir }, 1, async (cluster) => {
      const [peer] = cluster.peers;
      if (peer === undefined) throw new Error('the cluster has no peers');
      await peer.call('load', { prefix: 'w', from: 0, count: 1 });
      const config = join(dataDir, 'peer.json');
      const { port } = new URL(cluster.urls[0] ?? '');
      await writeFile(config, JSON.stringify({ port: Number(port) }));
      const timeCommand = (variant: Variant): Promise<number> => {
        if (variant === 'plain') return wallTime(['-e', '0']);
        const cli = join(findCheckout({ variant, beforeDir }), 'cli.js');
        return wallTime([cli, config, 'get', buildKey('w', 0)]);
      };
      const count = Math.max(sizes.gets, context.rounds);
      progress(`cli-get, ${count} rounds`);
      // Warm up the file system cache.
      for (const variant of variants) await timeCommand(variant);
      const rounds: BenchRound[] = [];
      while (rounds.length < count && !context.isDecided('wall', rounds)) {
        const round: Record<string, { wall: number }> = {};
        for (const variant of rotate(variants, rounds.length)) {
          round[variant] = { wall: await timeCommand(variant) };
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
