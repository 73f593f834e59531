// Installs and builds if needed, then runs one of the test groups that jest.config.js defines.
// Usage: `node scripts/test.ts <group> [--no-system] [Jest arguments]`
import { spawnSync } from 'node:child_process';
import { installAndBuild, ROOT } from './setup.ts';

const [name = '', ...words] = process.argv.slice(2);
const group = name === 'e2e' && words.includes('--no-system') ? 'e2e-no-system' : name;
const args = group === name ? words : words.filter((word) => word !== '--no-system');
// Simulated clusters allocate much, so a larger young generation saves a tenth of the CPU time.
// The other groups keep the default, because their allocation tests also count garbage.
const hasLargeHeap = ['e2e', 'simulations', 'virtual'].includes(name);
const HEAP_OPTIONS = hasLargeHeap ? ['--min-semi-space-size=64', '--max-semi-space-size=64'] : [];
const JEST = [
  ...HEAP_OPTIONS,
  // The few files that mock a module run in Jest's sandbox.
  '--experimental-vm-modules',
  '--disable-warning=ExperimentalWarning',
  'node_modules/jest/bin/jest.js',
];

const CORE_ANNOUNCEMENT = `npm test takes about 2 minutes on two cores, after the first install.
It runs the unit tests, short simulations, and each system once on real peers (test/integration/mission.test.ts).
\`npm run test:simulations\` simulates every protocol, and \`npm run test:virtual\` runs whole peers in virtual time.
\`npm run test:e2e\` uses real sockets, disks and other programs. See CONTRIBUTING.md.`;

function run(...argv: string[]): void {
  const env = { ...process.env, NODE_ENV: 'test', RUMEUR_TEST: group };
  const { status } = spawnSync(process.execPath, argv, { cwd: ROOT, stdio: 'inherit', env });
  if (status !== 0) process.exit(status ?? 1);
}

if (group === 'core' && args.length === 0) console.error(`${CORE_ANNOUNCEMENT}\n`);
installAndBuild();
// These groups also test the declarations, which only a complete build writes.
if (group === 'real' || group === 'long') run('scripts/build.ts');
run(...JEST, ...args);
// The complete run before a release ends with the torture tests.
if (group === 'long' && args.length === 0) run('scripts/run.ts', 'torture');
