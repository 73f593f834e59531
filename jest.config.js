// Loading extra CA certificates more than doubles the start-up time of Node.js. Only these groups use the network.
if (!['long', 'release'].includes(process.env.RUMEUR_TEST)) delete process.env.NODE_EXTRA_CA_CERTS;
// Without credentials or a region, the AWS SDK would query the metadata address of a cloud machine.
process.env.AWS_EC2_METADATA_DISABLED = 'true';

const ALL = ['**/*.test.ts'];
const LONG = ['**/*.long.test.ts'];
const SIMULATIONS = ['**/test/simulation/**/*.test.ts'];
const VIRTUAL = ['**/*.virtual.test.ts'];
const REAL = ['**/*.real.test.ts'];
const SYSTEM = ['**/test/system/**/*.test.ts'];
const RELEASE = ['**/test/compatibility/release/*.test.ts'];
/** Outside test/simulation, this suffix marks a real-time test that the gate leaves out. */
const SLOW = ['**/*.slow.test.ts'];

const exclude = (...patterns) => patterns.flat().map((pattern) => `!${pattern}`);

/** The files of each group of tests. scripts/test.ts selects a group through `RUMEUR_TEST`. */
const GROUPS = {
  // `npm test`: needs only Node.js.
  core: [...ALL, ...exclude(SLOW, VIRTUAL, REAL, SYSTEM, LONG, RELEASE)],
  // `npm run test:simulations`: needs only Node.js.
  simulations: [...SIMULATIONS, ...exclude(LONG)],
  // `npm run test:virtual`: needs only Node.js.
  virtual: VIRTUAL,
  // `npm run test:real`: needs other programs, such as a browser or a proxy.
  real: REAL,
  // `npm run test:e2e`: the real-time tests that the gate leaves out. They need those programs too.
  e2e: [...SLOW, ...SYSTEM, ...exclude(SIMULATIONS, VIRTUAL, REAL, LONG)],
  // `npm run test:e2e -- --no-system`: needs only Node.js and POSIX utilities, such as cp and mkfifo.
  'e2e-no-system': [...SLOW, ...exclude(SIMULATIONS, SYSTEM, LONG)],
  // `npm run test:release`: needs the Git history, and the registry if the dependencies have changed.
  release: RELEASE,
  // `npm run test:long`: every other test, in its long form.
  long: [...ALL, ...exclude(RELEASE)],
};

/**
 * These numbers keep two cores busy. A simulation never waits, and an end-to-end test spends about half of its time
 * waiting for timers and other processes. More workers would only take CPU from calls that have a deadline.
 */
const WORKERS = { simulations: 2, virtual: 2, real: 3, e2e: 4, release: 1 };
const DEFAULT_WORKERS = 3;
/**
 * A worker retains the modules of each test file, so Jest replaces it above this heap size. A garbage collection
 * pauses all peers in the worker, and its duration grows with the heap.
 */
const WORKER_HEAP_LIMITS = { e2e: '600MB', real: '600MB', virtual: '1GB' };

/** @type {import('jest').Config} */
export default {
  testRunner: '<rootDir>/test/tools/jest/run-file.mjs',
  roots: ['<rootDir>/test'],
  // `npm run jest -- <path>` selects no group and runs any file except the long ones.
  testMatch: GROUPS[process.env.RUMEUR_TEST] ?? [...ALL, ...exclude(LONG)],
  extensionsToTreatAsEsm: ['.ts'],
  transform: { '\\.ts$': '<rootDir>/test/tools/jest/strip-types.mjs' },
  maxWorkers: WORKERS[process.env.RUMEUR_TEST] ?? DEFAULT_WORKERS,
  workerIdleMemoryLimit: WORKER_HEAP_LIMITS[process.env.RUMEUR_TEST],
  testSequencer: '<rootDir>/test/tools/jest/sequencer.mjs',
  // This only ends a test that hangs, so it leaves room for a busy machine.
  testTimeout: 120_000,
  // A worker with a large heap needs more than the default 500 ms to exit. A leaked handle still causes a warning.
  workerGracefulExitTimeout: 5000,
};
