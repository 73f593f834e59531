// Runs one of the programs behind `npm run bench`, `simulate`, `torture` and `generate`.
// Usage: `node scripts/run.mjs <script> [program] [arguments of the program]`
import { fileURLToPath } from 'node:url';
import { installAndBuild } from './setup.mjs';

/**
 * The file and summary of each program, by npm script and name. The first program of a script is its default.
 */
const PROGRAMS = {
  bench: {
    core: ['dist/bench/main.js', 'writes, latency and catch-up, compared with a plain flooding peer'],
    app: ['dist/bench/scenarios/app/main.js', 'a whole Express application, compared with the same on Redis'],
    gossip: [
      'dist/bench/scenarios/gossip/main.js',
      'broadcast trees among simulated peers, compared with flooding',
    ],
    fleet: [
      'dist/bench/scenarios/fleet/main.js',
      'the cost of a peer among 4, 40 and 100, compared with Serf',
    ],
    'large-store': [
      'dist/bench/scenarios/large-store.js',
      'memory, restart, join, backup and compaction of a large store',
    ],
    'lone-write': ['dist/bench/scenarios/lone-write.js', 'the functions that one set runs'],
    visible: ['dist/bench/scenarios/visible.js', 'visible writes among 3, 10 and 20 peers'],
    'rate-limit': [
      'dist/bench/scenarios/rate-limit.js',
      'requests that an attacker gets through a rate limit',
    ],
    sharding: ['dist/bench/scenarios/sharding.js', 'a sharded bucket, compared with full replication'],
  },
  simulate: {
    replication: ['dist/test/simulation/long/main.js', 'gossip buckets under random faults, seed after seed'],
    leader: ['dist/test/simulation/leader/main.js', 'leader buckets under random faults, and their mutants'],
    placement: [
      'dist/test/simulation/placement/main.js',
      'bucket placement under random faults, and its mutants',
    ],
    transactions: [
      'dist/test/simulation/transactions/main.js',
      'transactions across leader buckets under faults, and their mutants',
    ],
    writers: [
      'dist/test/simulation/writers/main.js',
      'the reuse of writer ids over two years, and its mutants',
    ],
    departed: ['dist/test/simulation/departed/main.js', '10,000 replacements of permanent peers'],
    buckets: [
      'dist/test/simulation/buckets/main.js',
      'years of created and deleted buckets, and the mutants',
    ],
    trust: [
      'dist/test/simulation/trust/main.js',
      'admissions, evictions and ended tokens, and their mutants',
    ],
    fuzz: ['dist/test/simulation/security/main.js', 'corrupt frames before and after authentication'],
  },
  torture: {
    storage: ['dist/test/torture/main.js', 'real peers under disk, power and clock faults'],
    leader: [
      'dist/test/torture/leader/main.js',
      'five real voters under faults, checked for linearizability',
    ],
    transactions: [
      'dist/test/torture/transactions/main.js',
      'bank transfers across three buckets, under faults',
    ],
    cluster: [
      'dist/test/torture/cluster/main.js',
      'every feature and operator action, at random and under faults',
    ],
    mutants: ['dist/test/torture/cluster/mutants/main.js', 'how soon the cluster test finds planted bugs'],
    deploy: ['dist/test/torture/deploy/main.js', 'what the users of an application see during a deploy'],
    fleet: ['dist/test/torture/fleet/main.js', '100 real peers that lose a third, and are split in two'],
    soak: ['dist/test/torture/soak/main.js', '45 minutes of deploys, in which resource usage must level off'],
  },
  generate: {
    'api-docs': ['node_modules/typedoc/bin/typedoc', 'the API reference, in docs/api'],
    reference: ['scripts/reference.mjs', 'the generated sections of docs/reference'],
    'config-schema': ['scripts/config-schema.mjs', 'docs/config.schema.json and the type ConfigInput'],
    golden: ['dist/test/compatibility/regenerate.js', 'the golden files of the unreleased formats'],
    pictures: ['scripts/pictures.mjs', 'the screenshots in docs/console'],
    sbom: ['scripts/supply-chain/sbom.mjs', 'the software bill of materials, in CycloneDX on stdout'],
  },
};

const [script, ...args] = process.argv.slice(2);
const programs = new Map(Object.entries(PROGRAMS[script]));
const isNamed = args[0]?.startsWith('-') === false;
const name = isNamed ? args.shift() : [...programs.keys()][0];
const usage = [
  `npm run ${script} -- [program] [options]; without a name, the first program runs:\n`,
  ...[...programs].map(([listed, [, summary]]) => `  ${listed.padEnd(14)} ${summary}`),
  '',
].join('\n');

if (!programs.has(name)) {
  console.error(`${script}: unknown program "${name}"\n\n${usage}`);
  process.exit(2);
}
if (!isNamed && args.some((word) => word === '--help' || word === '-h')) console.log(usage);

installAndBuild();
const file = new URL(`../${programs.get(name)[0]}`, import.meta.url);
process.argv.splice(1, Infinity, fileURLToPath(file), ...args);
// A program either runs when it is imported, or exports a `main` that returns its exit code.
const { main } = await import(file.href);
if (main) process.exitCode = await main(args);
