import { Command, CommanderError } from 'commander';
import { availableParallelism } from 'node:os';

export interface LongOptions {
  readonly seeds: number;
  readonly from: number;
  readonly log: string;
  readonly workers: number;
  /** Also run the seeds that this code version has already run. */
  readonly again: boolean;
  /** Path of a plan to run instead of seeds. */
  readonly plan: string | undefined;
  readonly reduceMs: number;
}

/**
 * Returns the parsed options. For `--help` or invalid arguments, returns the text to print and the exit code.
 */
export function parseOptions(argv: readonly string[]): LongOptions | { text: string; code: number } {
  let text = '';
  const write = (part: string): void => {
    text += part;
  };
  const command = new Command('npm run simulate --')
    .description(
      'Runs simulated clusters for a range of seeds in several processes, and resumes an interrupted run.',
    )
    .option('--seeds <n>', 'number of seeds', parseWholeNumber, 1000)
    .option('--from <n>', 'first seed', parseWholeNumber, 1)
    .option('--log <file>', 'NDJSON log of completed seeds and failures', '.rumeur/simulate-long.ndjson')
    .option('--workers <n>', 'number of worker processes', parseWholeNumber, availableParallelism())
    .option('--again', 'also run seeds that this build has already run', false)
    .option(
      '--plan <file>',
      'run a saved plan instead of seeds; the file contains a failure row from the log, or just its "plan" field',
    )
    .option('--reduce <ms>', 'time limit for reducing each failing plan', parseWholeNumber, 20_000)
    .exitOverride()
    .configureOutput({ writeOut: write, writeErr: write });
  try {
    command.parse([...argv], { from: 'user' });
  } catch (thrown) {
    if (!(thrown instanceof CommanderError)) throw thrown;
    return { text, code: thrown.exitCode === 0 ? 0 : 2 };
  }
  const { reduce, ...options } = command.opts<LongOptions & { reduce: number }>();
  return { ...options, plan: command.getOptionValue('plan') as string | undefined, reduceMs: reduce };
}

export function parseWholeNumber(text: string): number {
  if (/^\d{1,12}$/.test(text)) return Number(text);
  throw new CommanderError(2, 'rumeur.number', `error: ${JSON.stringify(text)} is not a whole number\n`);
}

/** Applies `--mutants`. Its value is a comma-separated list of name prefixes, or `true` for all mutants. */
export function selectMutants<M extends { readonly name: string }>(
  mutants: readonly M[],
  option: string | true,
): readonly M[] {
  if (option === true) return mutants;
  const prefixes = option.split(',');
  return mutants.filter(({ name }) => prefixes.some((prefix) => name.startsWith(prefix)));
}
