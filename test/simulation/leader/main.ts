/* `npm run simulate -- leader`: runs the consensus simulation for a range of seeds. */
import { Command } from 'commander';
import { parseWholeNumber } from '../long/options.ts';
import { SeedProgress } from '../long/progress.ts';
import { KNOWN_SEEDS, type LeaderMutant, MUTANTS } from './mutants.ts';
import { buildMutant } from './build-mutant.ts';
import { runLeaderSeed } from './run-seed.ts';

const { seeds, from, mutants } = new Command('npm run simulate -- leader')
  .description(
    'Injects faults into simulated clusters with a leader bucket, on one core. Exits with 1 if a seed fails.',
  )
  .option('--seeds <n>', 'number of seeds', parseWholeNumber, 1000)
  .option('--from <n>', 'first seed', parseWholeNumber, 1)
  .option(
    '--mutants [rule]',
    'run every mutant, or those whose names start with this prefix; each must make a seed fail',
  )
  .parse()
  .opts<{ seeds: number; from: number; mutants?: string | true }>();

const print = (line: string): void => void process.stdout.write(`${line}\n`);

function playAll(): void {
  const progress = new SeedProgress(seeds);
  const sums = new Map<string, number>();
  for (let seed = from; seed < from + seeds; seed++) {
    const begin = performance.now();
    const result = runLeaderSeed(seed);
    if ('tally' in result) {
      for (const [name, count] of Object.entries(result.tally)) sums.set(name, (sums.get(name) ?? 0) + count);
      const seconds = (performance.now() - begin) / 1000;
      progress.add({ seconds, virtualSeconds: result.tally.virtualMs / 1000 });
    } else {
      print(`seed ${seed}: ${result.kind}, ${result.message}`);
      progress.add({ failures: 1 });
      process.exitCode = 1;
    }
  }
  progress.end();
  const totals = [...sums].map(([name, sum]) => `${name} ${sum.toLocaleString('en-US')}`);
  print(totals.join(', '));
}

async function runMutant(mutant: LeaderMutant): Promise<void> {
  const playMutant = await buildMutant(mutant);
  const range = Array.from({ length: seeds }, (_, index) => from + index);
  for (const seed of [...KNOWN_SEEDS, ...range]) {
    const result = playMutant(seed);
    if ('kind' in result && mutant.expected.test(result.kind)) {
      print(`| ${mutant.name} | ${result.kind} | ${seed} |`);
      return;
    }
  }
  print(`| ${mutant.name} | NOT FOUND | |`);
  process.exitCode = 1;
}

if (mutants === undefined) {
  playAll();
} else {
  for (const mutant of MUTANTS) {
    if (mutants === true || mutant.name.startsWith(mutants)) await runMutant(mutant);
  }
}
