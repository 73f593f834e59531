import { existsSync, readdirSync } from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';

/**
 * Maps each external program that a system test may run to its Debian package. `.ci/install-packages`
 * installs the same packages.
 */
export const PACKAGES = {
  chromium: 'chromium',
  curl: 'curl',
  faketime: 'faketime',
  haproxy: 'haproxy',
  nginx: 'nginx',
  openssl: 'openssl',
  promtool: 'prometheus',
  'redis-server': 'redis-server',
  script: 'bsdutils',
  mount: 'mount',
  prlimit: 'util-linux',
  ps: 'procps',
  strace: 'strace',
  unshare: 'util-linux',
  dnsmasq: 'dnsmasq-base',
  etcd: 'etcd-server',
  ip: 'iproute2',
  buildah: 'buildah',
  'nats-server': 'nats-server',
  initdb: 'postgresql',
  postgres: 'postgresql',
  psql: 'postgresql',
  pgbouncer: 'pgbouncer',
  bash: 'bash',
  zsh: 'zsh',
  fish: 'fish',
} as const;

/** The same for programs that come from conda-forge, because Debian has no recent package of them. */
export const CONDA_PACKAGES = {
  weed: 'seaweedfs',
  helm: 'kubernetes-helm',
  kubectl: 'kubernetes-client',
  'kube-apiserver': 'kubernetes-server',
  'kube-controller-manager': 'kubernetes-server',
  'kube-scheduler': 'kubernetes-server',
} as const;

/** Where `.ci/install-packages` puts the programs from conda-forge. */
const CONDA_DIRECTORY = join(
  process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'),
  'rumeur-test-programs/bin',
);

/** Debian installs server programs in these directories, which are only on the `PATH` of root. */
const ADMIN_DIRECTORIES = ['/usr/sbin', '/sbin'];

/** Debian installs each version of the PostgreSQL server in its own directory, outside the `PATH`. */
const listPostgresDirectories = (root = '/usr/lib/postgresql'): string[] =>
  existsSync(root) ? readdirSync(root).map((version) => join(root, version, 'bin')) : [];

/** Returns the absolute path of a program, or `undefined` if the program is not installed. */
export function findProgram(name: string): string | undefined {
  const directories = [
    ...(process.env['PATH'] ?? '').split(delimiter),
    ...ADMIN_DIRECTORIES,
    ...listPostgresDirectories(),
    CONDA_DIRECTORY,
  ];
  return directories.map((directory) => join(directory, name)).find((file) => existsSync(file));
}

/**
 * Returns the absolute path of a program. Call it only from test/system or from a long test.
 *
 * @throws Error if the program is not installed. The message names the package to install.
 * @throws Error if called during `npm test`, which must not depend on external programs.
 */
export function requireProgram(name: keyof typeof PACKAGES | keyof typeof CONDA_PACKAGES): string {
  if (process.env['RUMEUR_TEST'] === 'core') {
    throw new Error(
      `npm test must not depend on external programs: move the test that runs ${name} to test/system`,
    );
  }
  const path = findProgram(name);
  if (path !== undefined) return path;
  const source = name in PACKAGES ? 'Debian' : 'conda-forge';
  const packages = { ...PACKAGES, ...CONDA_PACKAGES };
  throw new Error(
    `this test needs the program '${name}', which is not on the PATH. ` +
      `Install the ${source} package ${packages[name]}, or run '.ci/install-packages' for all test programs.`,
  );
}
