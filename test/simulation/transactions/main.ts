/* `npm run simulate -- transactions`: runs the transaction simulation for a range of seeds. */
import { Command } from 'commander';
import { parseWholeNumber, selectMutants } from '../long/options.ts';
import { SeedProgress } from '../long/progress.ts';
import { importPatched } from '../source-patches.ts';
import { MUTANTS, type TransactionMutant } from './mutants.ts';
import { runTransactionSeeds } from './run-seeds.ts';
import { TransactionSummary } from './summary.ts';

/** The run stops at this many failures, which usually have one cause. */
const MAX_FAILURES = 12;

const { seeds, from, mutants, trace } = new Command('npm run simulate -- transactions')
  .description(
    'Runs transactions on simulated peers under faults, on one core. Exits with 1 if a seed fails.',
  )
  .option('--seeds <n>', 'number of seeds', parseWholeNumber, 1000)
  .option('--from <n>', 'first seed', parseWholeNumber, 1)
  .option('--trace', 'print each command, reply, fault and log event', false)
  .option(
    '--mutants [rule]',
    'run every mutant, or those with these comma-separated prefixes; each must make a seed fail',
  )
  .parse()
  .opts<{ seeds: number; from: number; mutants?: string | true; trace: boolean }>();

const print = (line: string): void => void process.stdout.write(`${line}\n`);

function runSeeds(): void {
  const progress = new SeedProgress(seeds);
  const summary = new TransactionSummary();
  let begin = performance.now();
  const results = runTransactionSeeds(from, seeds, trace ? print : undefined);
  for (const result of results) {
    summary.add(result);
    if ('tally' in result) {
      const seconds = (performance.now() - begin) / 1000;
      const virtualMs = result.tally.get('virtual ms') ?? 0;
      progress.add({ seconds, virtualSeconds: virtualMs / 1000 });
    } else {
      print(`seed ${result.seed}: ${result.kind}, ${result.message}`);
      progress.add({ failures: 1 });
    }
    if (summary.failures.length >= MAX_FAILURES) break;
    begin = performance.now();
  }
  progress.end();
  const idle = summary.listIdle();
  const { user, system } = process.cpuUsage();
  const cpuSeconds = (user + system) / 1e6;
  print(`${summary.format()}\n${cpuSeconds.toFixed(1)} s of CPU`);
  if (idle.length > 0) print(`too little activity: ${idle.join(', ')}`);
  if (summary.failures.length + idle.length > 0) process.exitCode = 1;
}

const passes = (seed: number): boolean =>
  [...runTransactionSeeds(seed, 1)].every((result) => 'tally' in result);

async function runMutant({ name, patches, expected }: TransactionMutant): Promise<void> {
  const patched = await importPatched<{ runTransactionSeeds: typeof runTransactionSeeds }>(
    'test/simulation/transactions/run-seeds.ts',
    patches,
  );
  for (const result of patched.runTransactionSeeds(from, seeds)) {
    if ('kind' in result && expected.test(result.kind) && passes(result.seed)) {
      print(`| ${name} | ${result.kind} | ${result.seed} |`);
      return;
    }
  }
  print(`| ${name} | NOT FOUND | |`);
  process.exitCode = 1;
}

if (mutants === undefined) {
  runSeeds();
} else {
  for (const mutant of selectMutants(MUTANTS, mutants)) await runMutant(mutant);
}
