// The packages of the project in the working directory, and what npm says of them.
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { BUNDLED } from './bundled.mjs';

export const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'));

/** All of the lock file. Shipped is what users install with us, and what the build has copied into dist/. */
export function readPackages() {
  if (!existsSync(BUNDLED)) throw new Error('what is bundled is not known: run `npm run build` first');
  const bundled = readJson(BUNDLED);
  const { packages } = readJson('package-lock.json');
  const stray = bundled.find((folder) => !(folder in packages));
  if (stray) throw new Error(`${stray} is bundled, and not in the lock file: run \`npm ci\``);
  return Object.entries(packages)
    .filter(([folder]) => folder !== '')
    .map(([folder, locked]) => {
      const name = locked.name ?? folder.split('node_modules/').at(-1);
      const manifest = `${folder}/package.json`;
      const installed = existsSync(manifest) ? readJson(manifest) : undefined;
      const isBundled = bundled.includes(folder);
      const isShipped = isBundled || !locked.dev;
      const licence = licenceOf(installed ?? locked);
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

/** Old packages have a list. */
const licenceOf = ({ license, licenses }) => license ?? licenses?.map(({ type }) => type).join(' OR ');

/** Whatever npm is set to: offline it asks nobody and reports a clean audit, and in production it skips some that we bundle. */
const ALWAYS = [
  '--json',
  '--no-offline',
  '--include=dev',
  '--include=optional',
  '--include=peer',
  '--fetch-retries=0',
];

/** Its exit code does not tell a finding from a failure. @throws unless the answer has all these fields */
export function askNpm(command, fields) {
  const npm = process.env.npm_execpath;
  if (!npm) throw new Error('start this by `npm run`');
  const options = { encoding: 'utf8', maxBuffer: 2 ** 28 };
  const { stdout, stderr, error } = spawnSync(process.execPath, [npm, ...command, ...ALWAYS], options);
  if (error) throw error;
  const answer = stdout.startsWith('{') ? JSON.parse(stdout) : {};
  if (fields.every((field) => answer[field])) return answer;
  const why = answer.message || answer.error?.summary || stderr.trim() || 'no report';
  throw new Error(`npm ${command.join(' ')}: ${why}`);
}
