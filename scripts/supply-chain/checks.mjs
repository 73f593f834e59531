// Each check takes the packages and returns a list of problems. It throws if it cannot run.
import { existsSync } from 'node:fs';
import { runNpm } from './packages.mjs';

/**
 * The licences allowed for shipped packages. They require only a notice. An SPDX expression must match
 * exactly.
 */
const LICENCES = ['0BSD', 'Apache-2.0', 'BlueOak-1.0.0', 'BSD-2-Clause', 'BSD-3-Clause', 'ISC', 'MIT'];
/** Development tools whose install script locates a native binary. No shipped package may run a script. */
const MAY_RUN_SCRIPTS = ['@parcel/watcher', '@swc/core', 'esbuild', 'unrs-resolver'];
const SHA_512 = /^sha512-[A-Za-z\d+/]{86}==$/;

function* lockFile(packages) {
  for (const { id, locked, installed, isShipped } of packages) {
    if (!SHA_512.test(locked.integrity)) yield `${id} is not pinned by SHA-512`;
    // The message omits the URL, which can contain a password.
    if ('resolved' in locked) {
      yield `${id} has a "resolved" URL; remove it, so that npm uses the configured registry`;
    }
    if (installed ? installed.version !== locked.version : isShipped && !locked.optional) {
      yield `${id} is not the installed version; run \`npm ci\``;
    }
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

/** Lists the advisories of any severity that affect shipped packages. */
function advisories(packages) {
  const shipped = new Set(packages.filter(({ isShipped }) => isShipped).map(({ folder }) => folder));
  return Object.values(runNpm(['audit'], ['vulnerabilities']).vulnerabilities)
    .filter(({ nodes }) => nodes.some((folder) => shipped.has(folder)))
    .map(
      ({ name, severity, via }) =>
        `${name} (${severity}): ${via.map((cause) => cause.url ?? `via ${cause}`).join(', ')}`,
    );
}

/**
 * Verifies the registry signature of every package, and its provenance if it has any.
 * This includes development tools, because they build the shipped code.
 */
function signatures() {
  const { invalid, missing } = runNpm(['audit', 'signatures'], ['invalid', 'missing']);
  return [
    ...invalid.map(({ name, version, code }) => `${name}@${version} does not verify (${code})`),
    ...missing.map(({ name, version }) => `${name}@${version} is not signed`),
  ];
}

/** These checks read only local files, so their results are reproducible. */
export const LOCAL = { 'lock file': lockFile, licences, 'install scripts': installScripts };
export const REMOTE = { advisories, 'signatures and provenance': signatures };
