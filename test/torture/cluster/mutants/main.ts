/** Measures what the cluster test and the gate can find. The mutants are built in a copy of the checkout. */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { Command } from 'commander';
import { selectMutants } from '../../../simulation/long/options.ts';
import { patchSources } from '../../../simulation/source-patches.ts';
import { parsePositive } from '../../../tools/parse-positive.ts';
import type { RunSummary } from '../report.ts';
import { type ClusterMutant, MUTANTS } from './mutants.ts';

const ROOT = join(import.meta.dirname, '../../../..');
const UNCOPIED = /\/(node_modules|dist|\.git|\.rumeur)$/;

interface JestResults {
  readonly testResults: {
    readonly assertionResults: { readonly title: string; readonly status: string }[];
  }[];
}

const options = new Command('npm run torture -- mutants')
  .description('Plants one bug at a time, and runs the cluster test until it finds that bug.')
  .option('--only <prefixes>', 'the mutants whose names have these comma-separated prefixes')
  .option('--minutes <n>', 'begin no further seed for a mutant after this time', parsePositive, 10)
  .option('--seed <n>', 'the first seed (default: one that suits the mutant)', parsePositive)
  .option('--gate', 'instead of the cluster test, run the test of .ci/run that each mutant names')
  .parse()
  .opts<{ only?: string; minutes: number; seed?: number; gate?: true }>();

function build(copy: string, { patch }: ClusterMutant): void {
  // Copying removes the previous patch.
  cpSync(ROOT, copy, { recursive: true, filter: (path) => !UNCOPIED.test(path) });
  for (const [path, source] of patchSources([patch])) {
    writeFileSync(join(copy, relative(ROOT, path)), source);
  }
  execFileSync(process.execPath, ['--run', 'bundle'], { cwd: copy, stdio: 'inherit' });
}

function findViolations(copy: string, seed: number): string[] {
  const args = ['test/torture/cluster/main.ts', `--seed=${seed}`, '--seeds=1', '--no-shorten', '--json'];
  const { stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: copy,
    encoding: 'utf8',
    maxBuffer: Infinity,
  });
  if (stdout === '') throw new Error(`seed ${seed} crashed: ${stderr}`);
  const { failures } = JSON.parse(stdout) as RunSummary;
  for (const { folder } of failures) rmSync(folder, { recursive: true, force: true });
  return failures.flatMap(({ violations }) => violations);
}

/** Returns when the mutant was found, or `undefined` if it has survived. */
function searchSeeds(copy: string, { expected, firstSeed }: ClusterMutant): string | undefined {
  const startedAt = Date.now();
  for (let seed = options.seed ?? firstSeed; Date.now() - startedAt < options.minutes * 60_000; seed++) {
    const violations = findViolations(copy, seed);
    const found = violations.find((violation) => expected.test(violation));
    console.error(`  seed ${seed}: ${found ?? violations[0] ?? 'passed'}`);
    if (found) return `seed ${seed}, after ${Math.round((Date.now() - startedAt) / 1000)} s`;
  }
  return undefined;
}

/** Returns the title of the first test that the mutant fails. A file that cannot load finds nothing. */
function runGateTest(copy: string, { gateTest }: ClusterMutant): string | undefined {
  const outputFile = join(copy, 'results.json');
  const args = ['--run', 'jest', '--', gateTest, '--forceExit', '--json', `--outputFile=${outputFile}`];
  spawnSync(process.execPath, args, { cwd: copy, stdio: 'ignore' });
  const { testResults } = JSON.parse(readFileSync(outputFile, 'utf8')) as JestResults;
  rmSync(outputFile);
  const tests = testResults.flatMap(({ assertionResults }) => assertionResults);
  return tests.find(({ status }) => status === 'failed')?.title;
}

const copy = mkdtempSync(join(tmpdir(), 'rumeur-mutant-'));
try {
  symlinkSync(join(ROOT, 'node_modules'), join(copy, 'node_modules'));
  for (const mutant of selectMutants(MUTANTS, options.only ?? true)) {
    console.error(`Planting "${mutant.name}"`);
    build(copy, mutant);
    const found = options.gate ? runGateTest(copy, mutant) : searchSeeds(copy, mutant);
    console.log(`| ${mutant.name} | ${found ?? 'NOT FOUND'} |`);
    if (!found) process.exitCode = 1;
  }
} finally {
  rmSync(copy, { recursive: true, force: true });
}
