// Reads the packages of the project in the working directory, and queries npm about them.
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { BUNDLED_LIST } from './bundled.mjs';

export const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'));

/** Lists every package in the lock file. A package is shipped if users install it or the build bundles it. */
export function readPackages() {
  if (!existsSync(BUNDLED_LIST)) {
    throw new Error('the list of bundled packages is missing; run `npm run build` first');
  }
  const bundled = readJson(BUNDLED_LIST);
  const { packages } = readJson('package-lock.json');
  const stray = bundled.find((folder) => !(folder in packages));
  if (stray) throw new Error(`${stray} is bundled but is not in the lock file; run \`npm ci\``);
  return Object.entries(packages)
    .filter(([folder]) => folder !== '')
    .map(([folder, locked]) => {
      const name = locked.name ?? folder.split('node_modules/').at(-1);
      const manifest = `${folder}/package.json`;
      const installed = existsSync(manifest) ? readJson(manifest) : undefined;
      const isBundled = bundled.includes(folder);
      const isShipped = isBundled || !locked.dev;
      const licence = getLicence(installed ?? locked);
      return {
        id: `${name}@${locked.version}`,
        name,
        folder,
        licence,
        locked,
        installed,
        isBundled,
        isShipped,
      };
    });
}

/** Old packages have a `licenses` array instead of `license`. */
const getLicence = ({ license, licenses }) => license ?? licenses?.map(({ type }) => type).join(' OR ');

/**
 * These flags override the user's npm config. Offline, npm reports a clean audit without querying the
 * registry.
 * In production mode, it skips development dependencies that the build bundles.
 */
const NPM_FLAGS = [
  '--json',
  '--no-offline',
  '--include=dev',
  '--include=optional',
  '--include=peer',
  '--fetch-retries=0',
];

/**
 * Runs npm and returns its JSON report. The exit code is ignored, because findings and failures share it.
 * @throws if the report lacks one of `fields`
 */
export function runNpm(command, fields) {
  const npm = process.env.npm_execpath;
  if (!npm) throw new Error('npm_execpath is not set; start this script with `npm run`');
  const options = { encoding: 'utf8', maxBuffer: 2 ** 28 };
  const { stdout, stderr, error } = spawnSync(process.execPath, [npm, ...command, ...NPM_FLAGS], options);
  if (error) throw error;
  const report = stdout.startsWith('{') ? JSON.parse(stdout) : {};
  if (fields.every((field) => report[field])) return report;
  const reason = report.message || report.error?.summary || stderr.trim() || 'no report';
  throw new Error(`npm ${command.join(' ')}: ${reason}`);
}
