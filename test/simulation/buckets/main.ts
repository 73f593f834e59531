/* `npm run simulate -- buckets`: creates and deletes buckets for years. */
import { Command } from 'commander';
import { parseWholeNumber, selectMutants } from '../long/options.ts';
import { importPatched } from '../source-patches.ts';
import { BucketChurn } from './bucket-churn.ts';
import { BucketCluster } from './bucket-cluster.ts';
import { type BucketMutant, MUTANTS } from './mutants.ts';
import { runScenario } from './scenarios.ts';

const REPORTS = 20;

const { buckets, days, seed, mutants } = new Command('npm run simulate -- buckets')
  .description(
    'Creates and deletes buckets while peers restart, are replaced and return. Exits with 1 on a failure.',
  )
  .option('--buckets <n>', 'number of buckets', parseWholeNumber, 30_000)
  .option('--days <n>', 'number of simulated days', parseWholeNumber, 730)
  .option('--seed <n>', 'random seed', parseWholeNumber, 1)
  .option('--mutants [rule]', 'run every mutant, or those of one rule; each must make its scenario fail')
  .parse()
  .opts<{ buckets: number; days: number; seed: number; mutants?: string | true }>();

const print = (line: string): void => void process.stdout.write(`${line}\n`);

function runChurn(): void {
  const churn = new BucketChurn(new BucketCluster(seed));
  for (let day = 1; day <= days; day++) {
    churn.runDay(day, (buckets * day) / days);
    if (day % Math.ceil(days / REPORTS) !== 0) continue;
    const sizes = Object.entries(churn.measure()).map(([name, size]) => `${size} ${name}`);
    print(`day ${day}: ${sizes.join(', ')}`);
  }
  churn.verify();
  print(`passed, ${Math.round(process.cpuUsage().user / 1e6)} s of CPU`);
}

async function runMutant({ name, scenario, patches }: BucketMutant): Promise<void> {
  const entry = 'test/simulation/buckets/scenarios.ts';
  const patched = await importPatched<{ runScenario: typeof runScenario }>(entry, patches);
  const failure = patched.runScenario(scenario, seed);
  const isFound = failure !== undefined && runScenario(scenario, seed) === undefined;
  print(`| ${name} | ${scenario} | ${isFound ? failure : 'NOT FOUND'} |`);
  if (!isFound) process.exitCode = 1;
}

if (mutants === undefined) {
  runChurn();
} else {
  for (const mutant of selectMutants(MUTANTS, mutants)) await runMutant(mutant);
}
