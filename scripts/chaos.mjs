// npm run torture -- chaos: runs real peers under random faults.
// RUMEUR_CHAOS_SECONDS sets the duration (default 600), and RUMEUR_CHAOS_SEED repeats a fault plan.
// Each peer gets its own network namespace. If the machine does not allow that, or if
// RUMEUR_CHAOS_NET=proxies, the test partitions the peers with proxies instead.
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));

/**
 * Runs a command as root in a new network namespace. The kernel deletes its devices when the command exits.
 */
const UNSHARE = ['unshare', '--net', '--map-root-user', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];

function run([command, ...args], options = {}) {
  return spawnSync(command, args, { cwd: root, stdio: 'inherit', ...options });
}

const requested = process.env.RUMEUR_CHAOS_NET;
const hasNamespaces =
  run([...UNSHARE, 'ip', 'link', 'add', 'trial', 'type', 'veth'], { stdio: 'ignore' }).status === 0;
if (requested === 'namespaces' && !hasNamespaces) {
  console.error('chaos: this machine does not allow network namespaces; unset RUMEUR_CHAOS_NET');
  process.exit(2);
}
const kind = requested ?? (hasNamespaces ? 'namespaces' : 'proxies');
const jest = [
  process.execPath,
  '--experimental-vm-modules',
  '--disable-warning=ExperimentalWarning',
  'node_modules/jest/bin/jest.js',
  'test/torture/chaos/chaos.long.test.ts',
];
const env = { RUMEUR_TEST: 'long', RUMEUR_CHAOS_SECONDS: '600', ...process.env, RUMEUR_CHAOS_NET: kind };
process.exitCode = run(kind === 'namespaces' ? [...UNSHARE, ...jest] : jest, { env }).status ?? 1;
