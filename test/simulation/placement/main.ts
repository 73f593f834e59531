/* `npm run simulate -- placement`: runs the placement simulation for a range of seeds. */
import { Command } from 'commander';
import { parseWholeNumber, selectMutants } from '../long/options.ts';
import { SeedProgress } from '../long/progress.ts';
import { importPatched } from '../source-patches.ts';
import { MUTANTS, type PlacementMutant } from './mutants.ts';
import { runPlacementSeed } from './run-seed.ts';
import { SeedSummary } from './summary.ts';

/** The run stops at this many failures, which usually have one cause. */
const MAX_FAILURES = 12;

const { seeds, from, mutants, json, trace } = new Command('npm run simulate -- placement')
  .description(
    'Changes buckets, labels and members of simulated clusters under faults, on one core. Exits with 1 if a seed fails.',
  )
  .option('--seeds <n>', 'number of seeds', parseWholeNumber, 1000)
  .option('--from <n>', 'first seed', parseWholeNumber, 1)
  .option('--json', 'print the summary as one line of JSON', false)
  .option('--trace', 'print each action, fault, change of a copy and log event', false)
  .option(
    '--mutants [rule]',
    'run every mutant, or those whose names start with one of these comma-separated prefixes; each must make a seed fail',
  )
  .parse()
  .opts<{ seeds: number; from: number; mutants?: string | true; json: boolean; trace: boolean }>();

const print = (line: string): void => void process.stdout.write(`${line}\n`);

function runSeeds(): void {
  const progress = new SeedProgress(seeds);
  const summary = new SeedSummary();
  for (let seed = from; seed < from + seeds && summary.failures.length < MAX_FAILURES; seed++) {
    const begin = performance.now();
    const result = runPlacementSeed(seed, trace ? print : undefined);
    summary.add(result);
    if ('tally' in result) {
      const seconds = (performance.now() - begin) / 1000;
      const virtualMs = result.tally.get('virtual ms') ?? 0;
      progress.add({ seconds, virtualSeconds: virtualMs / 1000 });
    } else {
      if (!json) print(`seed ${seed}: ${result.kind}, ${result.message}`);
      progress.add({ failures: 1 });
    }
  }
  progress.end();
  const { failures, counts } = summary;
  const idle = summary.listIdle();
  const { user, system } = process.cpuUsage();
  const cpuMicroseconds = user + system;
  const cpuSeconds = Number((cpuMicroseconds / 1e6).toFixed(1));
  if (json) {
    print(JSON.stringify({ from, seeds: summary.seeds, cpuSeconds, failures, idle, counts }));
  } else {
    const totals = Object.entries(counts).map(([name, sum]) => `${name} ${sum.toLocaleString('en-US')}`);
    print(`${summary.seeds} seeds, ${failures.length} failed, ${cpuSeconds} s of CPU: ${totals.join(', ')}`);
    if (idle.length > 0) print(`too little activity: ${idle.join(', ')}`);
  }
  if (failures.length + idle.length > 0) process.exitCode = 1;
}

/** Tries the mutant's recorded seed first. A change to the protocol can make it obsolete. */
async function runMutant({ name, patches, expected, seed: recorded }: PlacementMutant): Promise<void> {
  const patched = await importPatched<{ runPlacementSeed: typeof runPlacementSeed }>(
    'test/simulation/placement/run-seed.ts',
    patches,
  );
  const range = Array.from({ length: seeds }, (_, i) => from + i);
  for (const seed of [recorded, ...range]) {
    const result = patched.runPlacementSeed(seed);
    const isDetected = 'kind' in result && expected.test(result.kind);
    if (!isDetected) continue;
    const passesUnpatched = 'tally' in runPlacementSeed(seed);
    if (passesUnpatched) {
      print(`| ${name} | ${result.kind} | ${seed} |`);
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
