// Node.js reads these at each start, which takes longer than all the rest of it; and no test of the short run leaves the machine.
if (process.env.RUMEUR_TEST !== 'long') delete process.env.NODE_EXTRA_CA_CERTS;

const ALL = ['**/*.test.ts'];
const LONG = ['**/*.long.test.ts'];
const SYSTEM = ['**/*.system.test.ts', '**/test/browser/**/*.test.ts'];
/** `npm test` must finish within 180 s on two cores. Add a suite here if it takes more than about 5 s alone. */
const SLOW = [
  'compliance/transport',
  'e2e/bad-input.{cluster,load,operations,peers,values}',
  'e2e/cli.{export,lock,policies,start,transfer,watch}',
  'e2e/closed/{attacks.clients,attacks.eviction,attacks.port,callers,grants,members}',
  'e2e/{course,crash,damage,feed.moves,feed.watch,flood,generated-client,guard,hostile-peer}',
  'e2e/{bytes,compact,health,leader-demo,leader.library,leader.story,library.synced}',
  'e2e/{playground,signals,survey,topologies,verify}',
  'house/figures',
  'simulation/{clock-set-right,closed/halves,crowd,eviction,gossip,leader/stories,suspicion,waves}',
  'simulation/{closed/fuzz,damage,machinery,memory}',
  'e2e/{bad-input.config,bulk-delete,entries,leader.amendments,leader.locks,no-op-writes,policies}',
  'unit/net/http-server',
  'unit/replica/{overlay/log-floods,overlay/strangers,origin-room}',
  'suites/abstract-level',
  'unit/{services/watch/feed-many-writers,cli/simulate,runtime/backlog,replica/slow-peer}',
].map((names) => `**/test/${names}.test.ts`);

const exclude = (...patterns) => patterns.flat().map((pattern) => `!${pattern}`);

/** The files of each group of tests. scripts/test.mjs selects a group through `RUMEUR_TEST`. */
const GROUPS = {
  // `npm test`: needs only Node.js.
  core: [...ALL, ...exclude(SLOW, SYSTEM, LONG)],
  // `npm run test:slow`: also needs POSIX utilities, such as cp and mkfifo.
  slow: SLOW,
  // `npm run test:system`: needs other programs, such as a browser or a proxy.
  system: [...SYSTEM, ...exclude(LONG)],
  // `npm run test:long`: every test, in its long form.
  long: ALL,
};

/** @type {import('jest').Config} */
export default {
  testEnvironment: 'node',
  roots: ['<rootDir>/test'],
  // `npm run jest -- <path>` selects no group and runs any file except the long ones.
  testMatch: GROUPS[process.env.RUMEUR_TEST] ?? [...ALL, ...exclude(LONG)],
  extensionsToTreatAsEsm: ['.ts'],
  moduleNameMapper: { '^(\\.{1,2}/.*)\\.js$': '$1' },
  transform: {
    '^.+\\.ts$': [
      '<rootDir>/test/tools/jest-transform.mjs',
      { jsc: { target: 'es2023', parser: { syntax: 'typescript' } }, module: { type: 'es6' } },
    ],
  },
  // For two cores: some tests wait for other processes.
  maxWorkers: 3,
  testTimeout: 30000,
};
