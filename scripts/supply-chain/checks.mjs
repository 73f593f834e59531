// Each check takes the packages and returns what is wrong with them. One that cannot be made throws.
import { existsSync } from 'node:fs';
import { askNpm } from './packages.mjs';

/** For what is shipped: they ask for no more than a notice. An expression counts only as it stands here. */
const LICENCES = ['0BSD', 'Apache-2.0', 'BlueOak-1.0.0', 'BSD-2-Clause', 'BSD-3-Clause', 'ISC', 'MIT'];
/** Tools that look for their native binary when they are installed. What is shipped may run nothing. */
const MAY_RUN_SCRIPTS = ['@parcel/watcher', '@swc/core', 'esbuild', 'unrs-resolver'];
const SHA_512 = /^sha512-[A-Za-z\d+/]{86}==$/;

function* lockFile(packages) {
  for (const { id, locked, installed, isShipped } of packages) {
    if (!SHA_512.test(locked.integrity)) yield `${id} is not pinned by SHA-512`;
    // Not which: a url may hold a password.
    if ('resolved' in locked)
      yield `${id} names where it comes from: that is for the settings of who installs`;
    if (installed ? installed.version !== locked.version : isShipped && !locked.optional)
      yield `${id} is not what is installed: run \`npm ci\``;
  }
}

const licences = (packages) =>
  packages
    .filter(({ isShipped, licence }) => isShipped && !LICENCES.includes(licence))
    .map(({ id, licence }) => `${id} is shipped under ${licence ?? 'no licence'}`);

const runsScript = ({ folder, locked, installed }) =>
  locked.hasInstallScript ||
  ['preinstall', 'install', 'postinstall'].some((name) => installed?.scripts?.[name]) ||
  existsSync(`${folder}/binding.gyp`);

const installScripts = (packages) =>
  packages
    .filter(runsScript)
    .filter(({ name, isShipped }) => isShipped || !MAY_RUN_SCRIPTS.includes(name))
    .map(({ id }) => `${id} runs a script when it is installed`);

/** Of any severity. */
function advisories(packages) {
  const shipped = new Set(packages.filter(({ isShipped }) => isShipped).map(({ folder }) => folder));
  return Object.values(askNpm(['audit'], ['vulnerabilities']).vulnerabilities)
    .filter(({ nodes }) => nodes.some((folder) => shipped.has(folder)))
    .map(
      ({ name, severity, via }) =>
        `${name} (${severity}): ${via.map((cause) => cause.url ?? `by ${cause}`).join(', ')}`,
    );
}

/** Of the tools too: they make what is shipped. Each needs the registry's signature; provenance must hold where there is one. */
function signatures() {
  const { invalid, missing } = askNpm(['audit', 'signatures'], ['invalid', 'missing']);
  return [
    ...invalid.map(({ name, version, code }) => `${name}@${version} does not verify (${code})`),
    ...missing.map(({ name, version }) => `${name}@${version} is not signed`),
  ];
}

/** The files decide these: the same on every day. */
export const LOCAL = { 'lock file': lockFile, licences, 'install scripts': installScripts };
export const REMOTE = { advisories, 'signatures and provenance': signatures };
