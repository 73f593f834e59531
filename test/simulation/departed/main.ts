import { AssertionError } from 'node:assert';
import { Command } from 'commander';
import { parsePositive } from '../../tools/parse-positive.ts';
import { importPatched } from '../source-patches.ts';
import { MUTANTS } from './mutants.ts';
import { runReplacements } from './replacements.ts';
import type { SCENARIOS } from './scenarios.ts';

const { replacements, seed, mutants } = new Command('npm run simulate -- departed')
  .description('Replaces permanent peers, and checks that the cost of a replacement does not grow.')
  .option('--replacements <n>', 'number of replacements', parsePositive, 10_000)
  .option('--seed <n>', 'random seed', parsePositive, 1)
  .option('--mutants', 'checks instead that the scenarios find each mutant')
  .parse()
  .opts<{ replacements: number; seed: number; mutants?: true }>();

async function findMutants(): Promise<void> {
  for (const { name, foundBy, patch } of MUTANTS) {
    const entry = 'test/simulation/departed/scenarios.ts';
    const bundle = await importPatched<{ SCENARIOS: typeof SCENARIOS }>(entry, [patch]);
    try {
      bundle.SCENARIOS[foundBy](seed);
      console.log(`NOT FOUND: ${name}`);
      process.exitCode = 1;
    } catch (error) {
      if (!(error instanceof AssertionError)) throw error;
      const [summary] = error.message.split('\n');
      console.log(`found: ${name} (${summary})`);
    }
  }
}

if (mutants) await findMutants();
else runReplacements(seed, replacements, console.log);
