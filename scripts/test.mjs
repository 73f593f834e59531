// Installs and builds if needed, then runs one of the test groups that jest.config.js defines.
// Usage: `node scripts/test.mjs <group> [--no-system] [Jest arguments]`
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { installAndBuild } from './setup.ts';

const root = fileURLToPath(new URL('..', import.meta.url));
const [name, ...words] = process.argv.slice(2);
const group = name === 'e2e' && words.includes('--no-system') ? 'e2e-no-system' : name;
const args = group === name ? words : words.filter((word) => word !== '--no-system');
// Each test file loads all modules again, so a larger young generation saves a tenth of the CPU time.
// The other groups keep the default, because their allocation tests also count garbage.
const hasLargeHeap = name === 'e2e' || name === 'simulations';
const HEAP_OPTIONS = hasLargeHeap ? ['--min-semi-space-size=64', '--max-semi-space-size=64'] : [];
const JEST = [
  ...HEAP_OPTIONS,
  // Each test file compiles the modules again. V8 cannot reuse the cached ones, and each one slows its lookups.
  '--no-compilation-cache',
  '--experimental-vm-modules',
  '--disable-warning=ExperimentalWarning',
  'node_modules/jest/bin/jest.js',
];

const CORE_ANNOUNCEMENT = `npm test takes 2 to 4 minutes on two cores, after the first install and build.
It runs the unit tests, short simulations, and each system once on real peers (test/integration/mission.test.ts).
It leaves out most integration tests, the long simulations, and every test that needs another program.
\`npm run test:simulations\` simulates every protocol in a few minutes. \`npm run test:e2e\` runs all that npm test leaves out
in about half an hour, and \`npm run torture -- cluster\` combines features with faults.`;

function run(...argv) {
  const env = { ...process.env, NODE_ENV: 'test', RUMEUR_TEST: group };
  const { status } = spawnSync(process.execPath, argv, { cwd: root, stdio: 'inherit', env });
  if (status !== 0) process.exit(status || 1);
}

function runTests() {
  if (group === 'core' && args.length === 0) console.error(`${CORE_ANNOUNCEMENT}\n`);
  installAndBuild();
  run(...JEST, ...args);
  // The complete run before a release ends with the torture tests.
  if (group === 'long' && args.length === 0) run('scripts/run.ts', 'torture');
}

runTests();
