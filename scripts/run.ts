// Runs one of the programs behind `npm run bench`, `simulate`, `torture` and `generate`.
// Usage: `node scripts/run.ts <script> [program] [arguments of the program]`
import { enableCompileCache } from 'node:module';
import { fileURLToPath } from 'node:url';
import { COMPILE_CACHE_ENV } from '../test/tools/compile-cache.ts';
import { installAndBuild } from './setup.ts';

type Program = readonly [file: string, summary: string];

/** A program either runs when it is imported, or exports a `main` that returns its exit code. */
interface ProgramModule {
  readonly main?: (args: string[]) => Promise<number>;
}

/** The programs, by npm script and name. The first program of a script is its default. */
const PROGRAMS: Record<string, Record<string, Program>> = {
  bench: {
    core: ['bench/main.ts', 'writes, latency and catch-up, compared with a plain flooding peer'],
    operations: ['bench/scenarios/operations/main.ts', 'each operation through each interface, beside Redis'],
    app: ['bench/scenarios/app/main.ts', 'a whole Express application, compared with the same on Redis'],
    gossip: [
      'bench/scenarios/gossip/main.ts',
      'broadcast trees among simulated peers, compared with flooding',
    ],
    fleet: ['bench/scenarios/fleet/main.ts', 'the cost of a peer among 4, 40 and 100, compared with Serf'],
    'large-store': [
      'bench/scenarios/large-store.ts',
      'memory, restart, join, backup and compaction of a large store',
    ],
    finding: ['bench/scenarios/finding.ts', 'count, tags and sismember among 10,000 and a million keys'],
    'lone-write': ['bench/scenarios/lone-write.ts', 'the functions that one set runs'],
    visible: ['bench/scenarios/visible.ts', 'visible writes among 3, 10 and 20 peers'],
    'rate-limit': ['bench/scenarios/rate-limit.ts', 'requests that an attacker gets through a rate limit'],
    records: ['bench/scenarios/records.ts', 'records, compared with the same objects in lww'],
    sharding: ['bench/scenarios/sharding.ts', 'a sharded bucket, compared with full replication'],
  },
  simulate: {
    replication: ['test/simulation/long/main.ts', 'gossip buckets under random faults, seed after seed'],
    leader: ['test/simulation/leader/main.ts', 'leader buckets under random faults, and their mutants'],
    placement: ['test/simulation/placement/main.ts', 'bucket placement under random faults, and its mutants'],
    transactions: [
      'test/simulation/transactions/main.ts',
      'transactions across leader buckets under faults, and their mutants',
    ],
    writers: ['test/simulation/writers/main.ts', 'the reuse of writer ids over two years, and its mutants'],
    departed: ['test/simulation/departed/main.ts', '10,000 replacements of permanent peers'],
    buckets: ['test/simulation/buckets/main.ts', 'years of created and deleted buckets, and the mutants'],
    trust: ['test/simulation/trust/main.ts', 'admissions, evictions and ended tokens, and their mutants'],
    fuzz: ['test/simulation/security/main.ts', 'corrupt frames before and after authentication'],
  },
  torture: {
    storage: ['test/torture/main.ts', 'real peers under disk, power and clock faults'],
    leader: ['test/torture/leader/main.ts', 'five real voters under faults, checked for linearizability'],
    transactions: ['test/torture/transactions/main.ts', 'bank transfers across three buckets, under faults'],
    cluster: [
      'test/torture/cluster/main.ts',
      'every feature and operator action, at random and under faults',
    ],
    mutants: ['test/torture/cluster/mutants/main.ts', 'how soon the cluster test finds planted bugs'],
    deploy: ['test/torture/deploy/main.ts', 'what the users of an application see during a deploy'],
    fleet: ['test/torture/fleet/main.ts', '100 real peers that lose a third, and are split in two'],
    soak: ['test/torture/soak/main.ts', '45 minutes of deploys, in which resource usage must level off'],
  },
  generate: {
    'api-docs': ['node_modules/typedoc/bin/typedoc', 'the API reference, in docs/api'],
    reference: ['scripts/reference.ts', 'the generated sections of docs/reference'],
    'config-schema': ['scripts/config-schema.ts', 'docs/config.schema.json and the type ConfigInput'],
    golden: ['test/compatibility/regenerate.ts', 'the golden files of the unreleased formats'],
    pictures: ['scripts/pictures.ts', 'the screenshots in docs/console'],
    sbom: ['scripts/supply-chain/sbom.ts', 'the software bill of materials, in CycloneDX on stdout'],
  },
};

const [script = '', ...args] = process.argv.slice(2);
const programs = new Map(Object.entries(PROGRAMS[script] ?? {}));
const isNamed = args[0] !== undefined && !args[0].startsWith('-');
const [name = ''] = isNamed ? args.splice(0, 1) : programs.keys();
const usage = [
  `npm run ${script} -- [program] [options]; without a name, the first program runs:\n`,
  ...[...programs].map(([listed, [, summary]]) => `  ${listed.padEnd(14)} ${summary}`),
  '',
].join('\n');

const [path] = programs.get(name) ?? [];
if (path === undefined) {
  console.error(`${script}: unknown program "${name}"\n\n${usage}`);
  process.exit(2);
}
if (!isNamed && args.some((word) => word === '--help' || word === '-h')) console.log(usage);

installAndBuild();
enableCompileCache(COMPILE_CACHE_ENV.NODE_COMPILE_CACHE);
// The processes of a benchmark start as those of users do.
if (script !== 'bench') Object.assign(process.env, COMPILE_CACHE_ENV);

const file = new URL(`../${path}`, import.meta.url);
process.argv.splice(1, Infinity, fileURLToPath(file), ...args);
const { main } = (await import(file.href)) as ProgramModule;
if (main) process.exitCode = await main(args);
