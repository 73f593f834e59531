/** Measures what the cluster test can find. The mutants are built in a copy of the checkout. */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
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

const options = new Command('npm run torture -- mutants')
  .description('Plants one bug at a time, and runs the cluster test until it finds that bug.')
  .option('--only <prefixes>', 'the mutants whose names have these comma-separated prefixes')
  .option('--minutes <n>', 'begin no further seed for a mutant after this time', parsePositive, 10)
  .option('--seed <n>', 'the first seed (default: one that suits the mutant)', parsePositive)
  .option('--cover', 'run the themes once for each mutant, as .ci/run does, instead of seeds')
  .parse()
  .opts<{ only?: string; minutes: number; seed?: number; cover?: true }>();

function build(copy: string, { patch }: ClusterMutant): void {
  // Copying removes the previous patch.
  cpSync(ROOT, copy, { recursive: true, filter: (path) => !UNCOPIED.test(path) });
  for (const [path, source] of patchSources([patch])) {
    writeFileSync(join(copy, relative(ROOT, path)), source);
  }
  execFileSync(process.execPath, ['--run', 'bundle'], { cwd: copy, stdio: 'inherit' });
}

function findViolations(copy: string, selection: readonly string[]): string[] {
  const args = ['test/torture/cluster/main.ts', ...selection, '--no-shorten', '--json'];
  const { stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: copy,
    encoding: 'utf8',
    maxBuffer: Infinity,
  });
  if (stdout === '') throw new Error(`${selection.join(' ')} crashed: ${stderr}`);
  const { failures } = JSON.parse(stdout) as RunSummary;
  for (const { folder } of failures) rmSync(folder, { recursive: true, force: true });
  return failures.flatMap(({ violations }) => violations);
}

/** Returns when the mutant was found, or `undefined` if it has survived. */
function searchSeeds(copy: string, { expected, firstSeed }: ClusterMutant): string | undefined {
  const startedAt = Date.now();
  for (let seed = options.seed ?? firstSeed; Date.now() - startedAt < options.minutes * 60_000; seed++) {
    const violations = findViolations(copy, [`--seed=${seed}`, '--seeds=1']);
    const found = violations.find((violation) => expected.test(violation));
    console.error(`  seed ${seed}: ${found ?? violations[0] ?? 'passed'}`);
    if (found) return `seed ${seed}, after ${Math.round((Date.now() - startedAt) / 1000)} s`;
  }
  return undefined;
}

function searchThemes(copy: string, { expected }: ClusterMutant): string | undefined {
  const violations = findViolations(copy, ['--cover']);
  return violations.some((violation) => expected.test(violation)) ? 'the themes' : undefined;
}

const copy = mkdtempSync(join(tmpdir(), 'rumeur-mutant-'));
try {
  symlinkSync(join(ROOT, 'node_modules'), join(copy, 'node_modules'));
  for (const mutant of selectMutants(MUTANTS, options.only ?? true)) {
    console.error(`Planting "${mutant.name}"`);
    build(copy, mutant);
    const found = options.cover ? searchThemes(copy, mutant) : searchSeeds(copy, mutant);
    console.log(`| ${mutant.name} | ${found ?? 'NOT FOUND'} |`);
    if (!found) process.exitCode = 1;
  }
} finally {
  rmSync(copy, { recursive: true, force: true });
}
