/** Runs a suite as a command: parses the options, measures or reads the results, and reports them. */
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rm, statfs } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { checkRows, formatCheckTable, judgeRounds, toExitCode } from '../report/regression-check.ts';
import { buildBase, describeCommit, resolveBase } from './base-commit.ts';
import { describeMachine, BackgroundLoad, getInstalledVersion } from './machine-info.ts';
import { parseOptions, type BenchOptions } from './options.ts';
import type { Variant } from '../systems/bench-peer.ts';
import { findLibraryEntry, THIS_CHECKOUT } from '../systems/rumeur-peer.ts';
import { ALL_ROWS, planRun, selectRows } from './plan.ts';
import type { RowSpec } from '../report/result-table.ts';
import {
  evaluateAll,
  readResultFile,
  saveResultFile,
  type BenchResults,
  type ScenarioResult,
} from '../report/results.ts';
import type { BenchScenario } from '../scenarios/core/scenario.ts';
import { getServerVersion, isRival, RIVALS } from '../systems/servers/rivals.ts';
import { SYSTEM_NAMES } from '../systems/system-names.ts';

/** Scenarios that share a command, a result file and a report. */
interface BenchSuite {
  readonly scenarios: readonly BenchScenario[];
  readonly help: string;
  /** The default of `--rounds`, without `--quick` and `--check`. */
  readonly rounds?: number;
  /** The client package of each server program, whose version the results record. */
  readonly clients: Readonly<Record<string, string>>;
  formatConditions(results: BenchResults): string;
  formatReport(results: BenchResults, notes: readonly string[]): string;
  writeDocs(results: BenchResults, notes: readonly string[]): void;
}

/** The `statfs` type of Linux's tmpfs. */
const TMPFS = 0x01021994;
/** By shell convention, 128 plus the signal number. */
const SIGTERM_EXIT_CODE = 143;

const printNote = (text: string): void => void process.stderr.write(`bench: ${text}\n`);

/** @returns the exit code */
export async function runSuite(suite: BenchSuite, argv: readonly string[]): Promise<number> {
  let options: BenchOptions;
  try {
    options = parseOptions(argv, suite.rounds);
    validate(suite, options);
    if (needsBuild(options)) options = { ...options, base: resolveBase(THIS_CHECKOUT, options.base) };
  } catch (error) {
    printNote(`${(error as Error).message}\n\n${suite.help}`);
    return 2;
  }
  if (options.help) {
    process.stdout.write(suite.help);
    return 0;
  }
  const failures: string[] = [];
  const results =
    options.from === undefined ? await measure(suite, options, failures) : readResultFile(options.from);
  let exitCode = 0;
  if (options.check) exitCode = printCheck(suite, options, results);
  else printReport(suite, options, results);
  failures.forEach(printNote);
  return failures.length > 0 ? 1 : exitCode;
}

const keepOwnRows = ({ scenarios }: BenchSuite, rows: readonly RowSpec[]): RowSpec[] =>
  rows.filter((row) => scenarios.some(({ name }) => name === row.scenario));

const needsBuild = ({ systems, before, from }: BenchOptions): boolean =>
  systems.includes('before') && before === undefined && from === undefined;

/** @returns the exit code */
function printCheck(suite: BenchSuite, options: BenchOptions, results: BenchResults): number {
  const wanted = planRun(suite.scenarios, options).flatMap(({ rows }) => rows);
  const check = checkRows(wanted, results);
  const rows = evaluateAll(wanted, results);
  if (options.json) process.stdout.write(`${JSON.stringify({ ...results, rows, check })}\n`);
  else process.stdout.write(`\n${formatCheckTable(check, results)}\n${suite.formatConditions(results)}`);
  if (check.some(({ verdict }) => verdict === 'undecided')) {
    printNote('repeat the undecided rows with --rows, on a quieter machine or with more --rounds');
  }
  return toExitCode(check);
}

function printReport(suite: BenchSuite, options: BenchOptions, results: BenchResults): void {
  const wanted = keepOwnRows(suite, selectRows(options));
  const rows = evaluateAll(wanted, results);
  const notes = listNotes(suite, results);
  if (options.json) process.stdout.write(`${JSON.stringify({ ...results, rows })}\n`);
  else process.stdout.write(suite.formatReport(results, notes));
  if (options.report) suite.writeDocs(results, notes);
}

function validate(suite: BenchSuite, options: BenchOptions): void {
  const { only, before, from } = options;
  const knownNames = suite.scenarios.map(({ name }) => name);
  const unknown = only.find((name) => !knownNames.includes(name));
  if (unknown !== undefined) throw new Error(`unknown scenario '${unknown}'`);
  const unknownInterface = options.interfaces.find((name) => !ALL_ROWS.some((row) => row.interface === name));
  if (unknownInterface !== undefined) throw new Error(`unknown interface '${unknownInterface}'`);
  if (planRun(suite.scenarios, options).length === 0) throw new Error('these options select no row');
  if (options.check && options.report) throw new Error('pass either --check or --report');
  if (from !== undefined && !existsSync(from)) throw new Error(`the result file ${from} does not exist`);
  if (before === undefined) return;
  if (!existsSync(join(before, 'package.json')) || !existsSync(findLibraryEntry(before))) {
    throw new Error(`--before must be a built checkout of Rumeur: run 'npm ci' in ${before}`);
  }
}

/** Returns the wanted systems that are installed, and their versions. */
function findSystems(
  suite: BenchSuite,
  { systems, base, before }: BenchOptions,
): {
  systems: Variant[];
  versions: Record<string, string>;
} {
  const versions: Record<string, string> = {};
  if (before !== undefined) versions['before'] = base ?? describeCommit(before);
  const installed: Variant[] = [];
  const compared = keepOwnRows(suite, ALL_ROWS).flatMap(({ variant, against }) => [variant, against]);
  for (const variant of systems) {
    if (!compared.includes(variant)) continue;
    if (!isRival(variant)) {
      installed.push(variant);
      continue;
    }
    const name = SYSTEM_NAMES[variant];
    const version = getServerVersion(variant);
    const client = suite.clients[RIVALS[variant].program];
    if (version === undefined) {
      printNote(`${name} skipped: install ${RIVALS[variant].debianPackage}`);
      continue;
    }
    versions[RIVALS[variant].program] = version;
    if (client !== undefined) versions[client] = getInstalledVersion(client);
    installed.push(variant);
  }
  return { systems: installed, versions };
}

async function measure(suite: BenchSuite, options: BenchOptions, failures: string[]): Promise<BenchResults> {
  const folder = await mkdtemp(join(resolve(options.data ?? tmpdir()), 'rumeur-bench-'));
  if (options.profile !== undefined) await mkdir(options.profile, { recursive: true });
  // Without a handler, SIGTERM would skip the exit handler that kills the servers.
  process.once('SIGTERM', () => process.exit(SIGTERM_EXIT_CODE));
  try {
    await warnIfTmpfs(folder);
    if (options.base === undefined) return await runAll(suite, options, folder, failures);
    const before = join(folder, 'base');
    printNote(`building the base, commit ${options.base}`);
    buildBase(THIS_CHECKOUT, options.base, before);
    return await runAll(suite, { ...options, before }, folder, failures);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

async function runAll(
  suite: BenchSuite,
  options: BenchOptions,
  folder: string,
  failures: string[],
): Promise<BenchResults> {
  const { systems, versions } = findSystems(suite, options);
  const { sizes, rounds } = options;
  const scenarios: Record<string, ScenarioResult> = {};
  const date = new Date().toISOString().slice(0, 10);
  const results = { date, machine: describeMachine(versions), sizes, scenarios };
  const plan = planRun(suite.scenarios, { ...options, systems });
  const start = performance.now();
  const secondsSince = (time: number): number => Math.round((performance.now() - time) / 1000);
  for (const [i, { scenario, variants, rows }] of plan.entries()) {
    const load = new BackgroundLoad();
    const begin = performance.now();
    const measured = await scenario.run({
      sizes,
      rounds,
      variants,
      figures: rows.map(({ figure }) => figure),
      isDecided(figure, finished) {
        if (!options.check) return false;
        return rows.some((row) => row.figure === figure && judgeRounds(row, finished) !== 'undecided');
      },
      beforeDir: options.before === undefined ? undefined : resolve(options.before),
      profileDir: options.profile,
      freshDir: () => mkdtemp(join(folder, 'round-')),
      progress: (text) => printNote(`[${i + 1}/${plan.length}, ${secondsSince(start)} s] ${text}`),
      reportFailure(text) {
        failures.push(`FAILED: ${text}`);
        printNote(`FAILED: ${text}`);
      },
    });
    const seconds = secondsSince(begin);
    results.scenarios[scenario.name] = { seconds, foreign: load.share(), rounds: measured };
    // Save after each scenario, so that an interrupted run keeps what it has measured.
    if (options.save !== undefined) saveResultFile(options.save, results);
  }
  return results;
}

async function warnIfTmpfs(folder: string): Promise<void> {
  const { type } = await statfs(folder);
  if (process.platform !== 'linux' || type !== TMPFS) return;
  printNote(`${folder} is on tmpfs: pass a directory on a real disk with --data`);
}

/** Returns the notes of the scenarios that were run. */
const listNotes = (suite: BenchSuite, { scenarios }: BenchResults): string[] =>
  suite.scenarios.flatMap(({ name, formatNote }) => {
    const result = scenarios[name];
    if (!result || !formatNote) return [];
    return [formatNote(result.rounds)];
  });
