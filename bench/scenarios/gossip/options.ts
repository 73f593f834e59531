import { parseArgs } from 'node:util';

export interface GossipBenchOptions {
  readonly help: boolean;
  readonly json: boolean;
  readonly report: boolean;
  readonly quick: boolean;
  readonly seeds: number;
  /** The names of the tables to run. An empty list runs all tables. */
  readonly only: readonly string[];
}

export const HELP = `npm run bench -- gossip [options]

Compares broadcast trees with flooding in simulated clusters, and prints Markdown tables.
The same seeds give the same results on any machine.

  --quick         use smaller clusters, which is much faster
  --seeds <n>     run seeds 1 to n for each row (default 1)
  --only <names>  comma-separated tables: redundancy, background, loss
  --report        write the tables of docs/internals/benchmarks.md
  --json          print the results of every run as JSON
`;

/** @throws Error if an argument is invalid */
export function parseGossipOptions(argv: readonly string[], tables: readonly string[]): GossipBenchOptions {
  const { values } = parseArgs({
    args: [...argv],
    options: {
      quick: { type: 'boolean', default: false },
      json: { type: 'boolean', default: false },
      report: { type: 'boolean', default: false },
      help: { type: 'boolean', short: 'h', default: false },
      seeds: { type: 'string' },
      only: { type: 'string' },
    },
  });
  const { quick, json, report, help } = values;
  const only = values.only?.split(',') ?? [];
  const unknown = only.find((name) => !tables.includes(name));
  if (unknown !== undefined) throw new Error(`unknown table '${unknown}'; expected ${tables.join(', ')}`);
  return { help, json, report, quick, seeds: parseSeeds(values.seeds ?? '1'), only };
}

function parseSeeds(text: string): number {
  const seeds = Number(text);
  if (Number.isSafeInteger(seeds) && seeds > 0 && seeds <= 100) return seeds;
  throw new Error(`--seeds must be an integer from 1 to 100, got '${text}'`);
}
