// Installs and builds if needed, then runs one of the test groups that jest.config.js defines.
// Usage: `node scripts/test.mjs <group> [--no-system] [Jest arguments]`
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { installAndBuild } from './setup.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const [name, ...words] = process.argv.slice(2);
const group = name === 'e2e' && words.includes('--no-system') ? 'e2e-no-system' : name;
const args = group === name ? words : words.filter((word) => word !== '--no-system');
// Each test file loads all modules again, so a larger young generation saves a tenth of the CPU time.
// The other groups keep the default, because their allocation tests also count garbage.
const HEAP_OPTIONS = name === 'e2e' ? ['--min-semi-space-size=64', '--max-semi-space-size=64'] : [];
const JEST = [
  ...HEAP_OPTIONS,
  '--experimental-vm-modules',
  '--disable-warning=ExperimentalWarning',
  'node_modules/jest/bin/jest.js',
];

function run(...argv) {
  const env = { ...process.env, NODE_ENV: 'test', RUMEUR_TEST: group };
  const { status } = spawnSync(process.execPath, argv, { cwd: root, stdio: 'inherit', env });
  if (status !== 0) process.exit(status ?? 1);
}

installAndBuild();
run(...JEST, ...args);
// The complete run before a release ends with the torture tests.
if (group === 'long' && args.length === 0) run('scripts/run.mjs', 'torture');
