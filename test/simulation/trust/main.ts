/* `npm run simulate -- trust`: checks the rules for admissions, evictions and ended tokens. */
import { Command } from 'commander';
import { parseWholeNumber } from '../long/options.ts';
import { importPatched } from '../source-patches.ts';
import { findFailures } from './find-failures.ts';
import { fuzzSeed } from './fuzz-seed.ts';
import { churnPeers, churnTokens } from './lifetime.ts';
import { MUTANTS } from './mutants.ts';
import { churnReplicas } from './replicas.ts';

const { tokens, peers, replicas, seeds, from, mutants } = new Command('npm run simulate -- trust')
  .description('Ages secure clusters. A count of 0 skips that part. Exits with 1 if a check fails.')
  .option('--tokens <n>', 'tokens in two years', parseWholeNumber, 100_000)
  .option('--peers <n>', 'replaced keys, below the limit on permanent peers', parseWholeNumber, 300)
  .option('--replicas <n>', 'replaced peers among real replicas', parseWholeNumber, 100)
  .option('--seeds <n>', 'seeds with partitions and concurrent evictions', parseWholeNumber, 50)
  .option('--from <n>', 'first seed', parseWholeNumber, 1)
  .option('--mutants', 'run the mutants instead; each must make its scenario fail', false)
  .parse()
  .opts<Record<'tokens' | 'peers' | 'replicas' | 'seeds' | 'from', number> & { mutants: boolean }>();

const print = (line: string): void => void process.stdout.write(`${line}\n`);

async function runMutants(): Promise<void> {
  for (const { name, scenario, patch } of MUTANTS) {
    const patched = await importPatched<{ findFailures: typeof findFailures }>(
      'test/simulation/trust/find-failures.ts',
      [patch],
    );
    const isFound = patched.findFailures(scenario).length > 0;
    print(`| ${name} | ${isFound ? 'found' : 'NOT FOUND'} |`);
    if (!isFound) process.exitCode = 1;
  }
}

function runSimulations(): void {
  for (let seed = from; seed < from + seeds; seed++) print(`seed ${seed}: ${fuzzSeed(seed)} evictions`);
  if (tokens > 0) print(`${tokens} tokens: yearly peaks of ${churnTokens(tokens).join(' and ')} records`);
  if (replicas > 0) print(`${replicas} replaced replicas: ${churnReplicas(replicas)} records`);
  if (peers > 0) print(`${peers} replaced keys: ${churnPeers(peers)} records`);
}

const failures = findFailures();
if (failures.length > 0) throw new Error(failures.join('\n'));
if (mutants) await runMutants();
else runSimulations();
