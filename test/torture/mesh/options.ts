import { Command, CommanderError } from 'commander';

const PHASES = ['idle', 'calm', 'stalled', 'slow', 'churn'] as const;
type Phase = (typeof PHASES)[number];

export interface ClusterOptions {
  readonly peers: number;
  readonly storage: 'disk' | 'memory';
  /** The duration in seconds of the churn phase, in which peers are killed and restarted. */
  readonly seconds: number;
  /** The duration in seconds of each phase without faults (`idle` and `calm`). */
  readonly calm: number;
  /** Writes per second. */
  readonly rate: number;
  /** The average time between two kills, in seconds. */
  readonly killEvery: number;
  /** The delay added to each message on the slow link, in milliseconds. */
  readonly slowMs: number;
  readonly phases: readonly Phase[];
  readonly seed: number;
  readonly json: boolean;
}

/** The approximate overheads in seconds: for each phase, for starting one peer, and for the final check. */
const FIXED_SECONDS: Readonly<Record<Phase, number>> = { idle: 15, calm: 0, stalled: 25, slow: 25, churn: 0 };
const START_SECONDS = 0.5;
const CHECK_SECONDS = 30;

/** Estimates the duration of a run on an idle machine. */
export function estimateMinutes({ peers, phases, calm, seconds }: ClusterOptions): number {
  const own = { idle: calm, calm, stalled: 0, slow: 0, churn: seconds };
  const inPhases = phases.reduce((sum, phase) => sum + FIXED_SECONDS[phase] + own[phase], 0);
  return Math.ceil((peers * START_SECONDS + inPhases + CHECK_SECONDS) / 60);
}

/** Parses the command line. For `--help` or invalid options, returns the text to print and an exit code. */
export function parseOptions(argv: readonly string[]): ClusterOptions | { text: string; code: number } {
  let text = '';
  const write = (part: string): void => void (text += part);
  const command = new Command('npm run torture -- mesh')
    .description(
      'Starts peer processes with one seed each, and measures the cost of their mesh: idle, under a light load (compared with the simulator), with a stalled peer, with a slow peer, and while half of the peers are killed and restarted. Takes about 8 minutes with the default options.',
    )
    .option('--peers <n>', 'number of peers, 4 to 50', integerParser('--peers', 4, 50), 20)
    .option('--storage <kind>', 'disk or memory', storage, 'disk')
    .option(
      '--seconds <n>',
      'seconds during which peers are killed and restarted',
      integerParser('--seconds'),
      300,
    )
    .option('--calm <n>', 'seconds that each phase without faults lasts', integerParser('--calm'), 30)
    .option('--rate <n>', 'writes per second', integerParser('--rate'), 20)
    .option('--kill-every <n>', 'average seconds between two kills', integerParser('--kill-every'), 3)
    .option('--slow-ms <n>', 'delay added to the slow link, in milliseconds', integerParser('--slow-ms'), 300)
    .option('--phases <list>', `comma-separated subset of ${PHASES.join(',')}`, phases, [...PHASES])
    .option('--seed <n>', 'random seed for the kills and the writes', integerParser('--seed'), 1)
    .option('--json', 'print the results as one JSON document', false)
    .exitOverride()
    .configureOutput({ writeOut: write, writeErr: write });
  try {
    command.parse([...argv], { from: 'user' });
    return command.opts<ClusterOptions>();
  } catch (thrown) {
    if (!(thrown instanceof CommanderError)) throw thrown;
    const message = text === '' ? `${thrown.message}\n` : text;
    return { text: message, code: thrown.exitCode === 0 ? 0 : 2 };
  }
}

function fail(message: string): never {
  throw new CommanderError(2, 'rumeur.option', `error: ${message}`);
}

const integerParser =
  (name: string, min = 0, max = 999_999_999) =>
  (text: string): number => {
    const isWhole = /^\d{1,9}$/.test(text);
    if (isWhole && Number(text) >= min && Number(text) <= max) return Number(text);
    const range = min === 0 ? '' : ` from ${min} to ${max}`;
    return fail(`${name} takes a whole number${range}, not ${JSON.stringify(text)}`);
  };

const storage = (text: string): 'disk' | 'memory' =>
  text === 'disk' || text === 'memory'
    ? text
    : fail(`--storage takes disk or memory, not ${JSON.stringify(text)}`);

function phases(text: string): Phase[] {
  const wanted = text.split(',');
  for (const word of wanted) {
    if (!(PHASES as readonly string[]).includes(word)) {
      fail(`--phases: no phase is named ${JSON.stringify(word)}`);
    }
  }
  return PHASES.filter((phase) => wanted.includes(phase));
}
