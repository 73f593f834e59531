import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';

/** The Debian package of each program that a system test may run. `.ci/install-packages` has the same list. */
export const PACKAGES = {
  chromium: 'chromium',
  curl: 'curl',
  faketime: 'faketime',
  haproxy: 'haproxy',
  nginx: 'nginx',
  openssl: 'openssl',
  promtool: 'prometheus',
  script: 'bsdutils',
  mount: 'mount',
  prlimit: 'util-linux',
  ps: 'procps',
  unshare: 'util-linux',
} as const;

/** Debian installs servers here, and only root has these directories on the `PATH`. */
const ADMIN_DIRECTORIES = ['/usr/sbin', '/sbin'];

/**
 * Returns the absolute path of a program. Call it only from a `*.system.test.ts` or `*.long.test.ts` file.
 *
 * @throws Error if the program is not installed, with the name of its Debian package; or in `npm test`
 */
export function requireProgram(name: keyof typeof PACKAGES): string {
  if (process.env['RUMEUR_TEST'] === 'core')
    throw new Error(`npm test must need only Node.js: move the test that runs ${name} to *.system.test.ts`);
  const directories = [...(process.env['PATH'] ?? '').split(delimiter), ...ADMIN_DIRECTORIES];
  const path = directories.map((directory) => join(directory, name)).find((file) => existsSync(file));
  if (path !== undefined) return path;
  throw new Error(
    `this test needs the program '${name}', which is not on the PATH. ` +
      `On Debian, run 'apt-get install ${PACKAGES[name]}', or '.ci/install-packages' for all test programs.`,
  );
}
