/* `npm run simulate -- writers`: the reuse of writer ids, over two years or under faults. */
import { Command } from 'commander';
import { parseWholeNumber, selectMutants } from '../long/options.ts';
import { importPatched } from '../source-patches.ts';
import { findViolations } from './find-violations.ts';
import { MUTANTS, type WriterMutant } from './mutants.ts';
import { type ChurnResult, runChurn } from './run-churn.ts';

const STARTS_PER_LINE = 5_000;
const SEEDS_PER_MUTANT = 500;

const { starts, seeds, from, mutants } = new Command('npm run simulate -- writers')
  .description('Starts and stops simulated temporary peers. Exits with 1 if an invariant fails.')
  .option('--starts <n>', 'number of starts', parseWholeNumber, 150_000)
  .option('--seeds <n>', 'run this many seeds of random faults instead', parseWholeNumber)
  .option('--from <n>', 'first seed', parseWholeNumber, 1)
  .option('--mutants [rule]', 'run every mutant, or those with these comma-separated prefixes')
  .parse()
  .opts<{ starts: number; seeds?: number; from: number; mutants?: string | true }>();

function formatCpuTime(): string {
  const { user, system } = process.cpuUsage();
  return `${((user + system) / 1e6).toFixed(0)} s of CPU`;
}

const formatChurn = (result: ChurnResult): string =>
  `${result.starts} starts, ${result.crashes} crashes, ${result.writes} writes, ${result.writerIds} writer ids, ${formatCpuTime()}`;

async function runMutant({ name, patches, expected }: WriterMutant): Promise<void> {
  const entry = 'test/simulation/writers/find-violations.ts';
  const patched = await importPatched<{ findViolations: typeof findViolations }>(entry, patches);
  for (const { run, kind } of patched.findViolations(from, seeds ?? SEEDS_PER_MUTANT)) {
    if (!expected.test(kind)) continue;
    console.log(`| ${name} | ${kind} | ${run} |`);
    return;
  }
  console.log(`| ${name} | NOT FOUND | |`);
  process.exitCode = 1;
}

if (mutants !== undefined) {
  for (const mutant of selectMutants(MUTANTS, mutants)) await runMutant(mutant);
} else if (seeds !== undefined) {
  const failures = [...findViolations(from, seeds)];
  for (const { run, kind, message } of failures) console.log(`${run}: ${kind}, ${message}`);
  console.log(`${seeds} seeds, ${failures.length} failures, ${formatCpuTime()}`);
  if (failures.length > 0) process.exitCode = 1;
} else {
  const result = runChurn(starts, (progress) => {
    if (progress.starts % STARTS_PER_LINE === 0) console.log(formatChurn(progress));
  });
  console.log(`passed: ${formatChurn(result)}`);
}
