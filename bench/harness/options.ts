import { parseArgs } from 'node:util';
import type { Variant } from '../systems/bench-peer.ts';
import type { BenchSizes } from '../scenarios/core/scenario.ts';
import { VARIANTS } from '../systems/system-names.ts';

export interface BenchOptions {
  readonly help: boolean;
  readonly json: boolean;
  readonly rounds: number;
  readonly sizes: BenchSizes;
  /** The names of the scenarios to run. An empty list runs the default scenarios. */
  readonly only: readonly string[];
  /** Selects the rows by their labels. */
  readonly rows: RegExp | undefined;
  /** Selects the rows by their interfaces. An empty list selects all. */
  readonly interfaces: readonly string[];
  /** The systems to run, if they are installed. Always includes Rumeur with its defaults. */
  readonly systems: readonly Variant[];
  /** The built checkout that runs as the `before` system. */
  readonly before: string | undefined;
  /** The commit to build as the `before` system. */
  readonly base: string | undefined;
  /** `save` is a result file to write, and `from` is a result file to read instead of measuring. */
  readonly save: string | undefined;
  readonly from: string | undefined;
  /** The peers' data directory. Defaults to the system's temporary directory. */
  readonly data: string | undefined;
  readonly profile: string | undefined;
  /** Compares this build with the `before` system, and with no other. */
  readonly check: boolean;
  /** Writes the results to the benchmarks page and its charts. */
  readonly report: boolean;
}

export const HELP = `npm run bench -- [options]

Compares Rumeur with Redis, NATS JetStream KV and etcd (where installed), and with a plain flooding peer.

What to measure:
  --only <names>      comma-separated scenarios. The default is all of these:
                        write, read, ycsb, latency, catch-up (join, rejoin, memory), leader, limits;
                        with a base also write-ttl, three-writers, overwrite, join-ten-writers,
                        paced (visible writes at 100 a second),
                        guest (event loop delay of a join, feed of a prefix), idle (leader buckets)
  --rows <pattern>    only the rows whose label matches this regular expression, such as 'shards|cold'
  --systems <names>   comma-separated systems to run beside Rumeur (default all):
                        redis, redis-auto, redis-everysec, nats, etcd, plain, buffered, memory;
                        rumeur runs Rumeur alone
  --base <commit>     build this commit, and also run it, as the system "before"
  --before <folder>   the same with a checkout that is already built
  --check             compare only with the base, and repeat each row until its verdict is clear.
                        The default base is the commit at which the branch or the last change began.
                        Exit code 1: a row is worse, or failed. Exit code 3: a row is undecided
  --rounds <n>        rounds per scenario (default 3; 1 with --quick; at most 24 with --check)
  --quick             use smaller sizes and shorter runs
  --keys <n>          the number of sets or keys in every scenario
  --duration <ms>     the length of each timed run in read, ycsb and leader (default 2000);
                        paced and idle scale with it
  --data <folder>     data directory for all systems; use a real disk, not tmpfs
  --profile <folder>  write a CPU profile of each Node.js peer process to this directory

What to do with the results:
  --json              print all measurements as JSON
  --save <file>       write them to a result file. Its other scenarios stay if commit, machine and sizes match
  --from <file>       read them from a result file instead of measuring
  --report            write the tables and charts of docs/internals/benchmarks.md
`;

const DEFAULT_ROUNDS = { full: 3, check: 24, quick: 1 };

const FULL: BenchSizes = {
  writes: 100_000,
  latencies: 1000,
  keys: 100_000,
  missed: 1000,
  readKeys: 1_000_000,
  records: 20_000,
  durationMs: 2000,
  windowMs: 50,
  scale: 1,
};
const QUICK: BenchSizes = {
  writes: 20_000,
  latencies: 200,
  keys: 50_000,
  missed: 500,
  readKeys: 100_000,
  records: 5000,
  durationMs: 500,
  windowMs: 10,
  scale: 0.1,
};

/** @throws Error if an argument is invalid */
export function parseOptions(argv: readonly string[], defaultRounds = DEFAULT_ROUNDS.full): BenchOptions {
  const { values } = parseArgs({
    args: [...argv],
    options: {
      quick: { type: 'boolean', default: false },
      json: { type: 'boolean', default: false },
      help: { type: 'boolean', short: 'h', default: false },
      rounds: { type: 'string' },
      keys: { type: 'string' },
      only: { type: 'string' },
      systems: { type: 'string' },
      before: { type: 'string' },
      base: { type: 'string' },
      rows: { type: 'string' },
      interfaces: { type: 'string' },
      duration: { type: 'string' },
      window: { type: 'string' },
      scale: { type: 'string' },
      save: { type: 'string' },
      from: { type: 'string' },
      data: { type: 'string' },
      profile: { type: 'string' },
      check: { type: 'boolean', default: false },
      report: { type: 'boolean', default: false },
    },
  });
  let sizes = values.quick ? QUICK : FULL;
  if (values.keys !== undefined) sizes = resize(sizes, parsePositive('--keys', values.keys));
  let rounds = defaultRounds;
  if (values.rounds !== undefined) rounds = parsePositive('--rounds', values.rounds);
  else if (values.check) rounds = DEFAULT_ROUNDS.check;
  else if (values.quick) rounds = DEFAULT_ROUNDS.quick;
  if (values.duration !== undefined) {
    sizes = { ...sizes, durationMs: parsePositive('--duration', values.duration) };
  }
  if (values.window !== undefined) sizes = { ...sizes, windowMs: parsePositive('--window', values.window) };
  if (values.scale !== undefined) sizes = { ...sizes, scale: parseScale(values.scale) };
  if (values.base !== undefined && values.before !== undefined) {
    throw new Error('pass either --base or --before');
  }
  const hasBase = values.check || values.base !== undefined || values.before !== undefined;
  return {
    help: values.help,
    json: values.json,
    rounds,
    sizes,
    systems: parseSystems(values.check ? 'before' : values.systems, hasBase),
    rows: values.rows === undefined ? undefined : new RegExp(values.rows, 'i'),
    interfaces: values.interfaces?.split(',') ?? [],
    base: values.base,
    before: values.before,
    save: values.save,
    from: values.from,
    only: values.only?.split(',') ?? [],
    data: values.data,
    profile: values.profile,
    check: values.check,
    report: values.report,
  };
}

const resize = (defaults: BenchSizes, keys: number): BenchSizes => ({
  ...defaults,
  writes: keys,
  keys,
  readKeys: keys,
  records: keys,
  latencies: Math.min(keys, defaults.latencies),
  missed: Math.ceil(keys / 100),
});

function parseSystems(list: string | undefined, hasBefore: boolean): Variant[] {
  const names: readonly string[] = list?.split(',').filter((name) => name !== 'rumeur') ?? VARIANTS;
  const unknown = names.find((name) => !VARIANTS.includes(name as Variant));
  if (unknown !== undefined) throw new Error(`unknown system '${unknown}'`);
  const asksForBefore = list !== undefined && names.includes('before');
  if (asksForBefore && !hasBefore) {
    throw new Error("the system 'before' needs --before <folder> or --base <commit>");
  }
  return VARIANTS.filter((name) => {
    if (name === 'before') return hasBefore;
    // `fsync` is Rumeur with its defaults, which always runs.
    return name === 'fsync' || names.includes(name);
  });
}

function parseScale(text: string): number {
  const scale = Number(text);
  if (Number.isFinite(scale) && scale > 0) return scale;
  throw new Error(`--scale must be a positive number, got '${text}'`);
}

function parsePositive(name: string, text: string): number {
  const value = Number(text);
  if (Number.isSafeInteger(value) && value > 0) return value;
  throw new Error(`${name} must be a positive integer, got '${text}'`);
}
