import { Command, CommanderError } from 'commander';
import type { Suite } from './run/suite.ts';

export interface TortureOptions {
  /** The suites to run, in order, each with its number of cases. */
  readonly suites: readonly { readonly suite: Suite; readonly count: number }[];
  readonly seed: number;
  /** The time limit in minutes, after which no new case starts. */
  readonly minutes: number;
  readonly workers: number | undefined;
  /** Print the results as JSON, one line per suite. */
  readonly json: boolean;
  /** Run only the cases with these ids. */
  readonly cases: readonly string[] | undefined;
  /** Also run the cases that this code version has already run. */
  readonly again: boolean;
  /** If true, the run does not fail when a suite is skipped because of a missing tool. */
  readonly allowSkips: boolean;
  /**
   * The Markdown file to which the results are written. The results replace the tables between the markers in
   * that file.
   */
  readonly report: string | undefined;
  readonly journal: string;
}

interface Raw extends Omit<TortureOptions, 'suites' | 'workers' | 'report' | 'cases'> {
  readonly case?: string;
  readonly only?: string;
  readonly workers?: number;
  readonly report?: string | true;
}

/**
 * Returns the parsed options. For `--help` or invalid arguments, returns the text to print and the exit code.
 */
export function parseOptions(
  argv: readonly string[],
  suites: readonly Suite[],
): TortureOptions | { text: string; code: number } {
  let text = '';
  const command = buildCommand(suites, (chunk) => void (text += chunk));
  try {
    command.parse([...argv], { from: 'user' });
    const { only, report, workers, case: cases, ...raw } = command.opts<Raw>();
    return {
      ...raw,
      workers,
      cases: cases?.split(','),
      report: report === true ? 'docs/internals/simulator.md' : report,
      suites: selectSuites(suites, command, only),
    };
  } catch (thrown) {
    if (!(thrown instanceof CommanderError)) throw thrown;
    return { text: text || thrown.message, code: thrown.exitCode === 0 ? 0 : 2 };
  }
}

function buildCommand(suites: readonly Suite[], write: (text: string) => void): Command {
  const command = new Command('torture')
    .description('Injects disk, process and clock faults into real peers, and resumes an interrupted run.')
    .option(
      '--only <suites>',
      `run only these comma-separated suites: ${suites.map(({ name }) => name).join(', ')}`,
    )
    .option('--seed <n>', 'seed for the cases', parseWholeNumber, 1)
    .option('--minutes <n>', 'start no new case after this time', parseWholeNumber, 60)
    .option('--workers <n>', 'number of parallel workers; the default depends on the suite', parseWholeNumber)
    .option('--case <ids>', 'run only these comma-separated case ids, as shown in the report')
    .option('--again', 'also run cases that this build has already run', false)
    .option('--allow-skips', 'do not fail when a suite lacks a required tool', false)
    .option('--report [file]', 'write the tables into this file; default docs/internals/simulator.md')
    .option('--json', 'print the results as JSON, one line per suite', false)
    .option('--journal <folder>', 'folder for the NDJSON journals of completed cases', '.rumeur/torture')
    .exitOverride()
    .configureOutput({ writeOut: write, writeErr: write });
  for (const { name, about, count } of suites) {
    command.option(`--${name} <n>`, `number of cases (default ${count}). ${about}`, parseWholeNumber);
  }
  return command;
}

/**
 * Selects the suites listed in `--only`. Without that option, selects the suites for which the command line
 * gives a number of cases. If it gives none, selects all suites.
 */
function selectSuites(
  suites: readonly Suite[],
  command: Command,
  only: string | undefined,
): TortureOptions['suites'] {
  const counts = command.opts<Record<string, number | undefined>>();
  const names = only?.split(',') ?? [];
  const unknown = names.find((name) => !suites.some((suite) => suite.name === name));
  if (unknown !== undefined) {
    const known = suites.map(({ name }) => name).join(', ');
    throw new CommanderError(
      2,
      'torture.suite',
      `error: unknown suite '${unknown}'; expected one of ${known}\n`,
    );
  }
  const counted = suites.filter(({ name }) => counts[name] !== undefined);
  let wanted = suites;
  if (only !== undefined) wanted = suites.filter(({ name }) => names.includes(name));
  else if (counted.length > 0) wanted = counted;
  return wanted.map((suite) => ({ suite, count: counts[suite.name] ?? suite.count }));
}

function parseWholeNumber(text: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  throw new CommanderError(2, 'torture.number', `error: ${JSON.stringify(text)} is not a whole number\n`);
}
