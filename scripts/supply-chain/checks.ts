// Each check takes the packages and returns a list of problems. It throws if it cannot run.
import { existsSync } from 'node:fs';
import { type Package, runNpm } from './packages.ts';

type Check = (packages: readonly Package[]) => Iterable<string>;

interface Vulnerability {
  readonly name: string;
  readonly severity: string;
  /** The folders of the affected packages. */
  readonly nodes: readonly string[];
  /** Each cause is an advisory, or the name of a vulnerable dependency. */
  readonly via: readonly (string | { readonly url: string })[];
}

type Unverified = Readonly<Record<'name' | 'version' | 'code', string>>;

/**
 * The licences allowed for shipped packages. They require only a notice. An SPDX expression must match
 * exactly.
 */
const LICENCES = ['0BSD', 'Apache-2.0', 'BlueOak-1.0.0', 'BSD-2-Clause', 'BSD-3-Clause', 'ISC', 'MIT'];
/** Development tools whose install script locates a native binary. No shipped package may run a script. */
const MAY_RUN_SCRIPTS = ['@parcel/watcher', '@swc/core', 'esbuild', 'unrs-resolver'];
const SHA_512 = /^sha512-[A-Za-z\d+/]{86}==$/;

function* lockFile(packages: readonly Package[]): Iterable<string> {
  for (const { id, locked, installed, isShipped } of packages) {
    if (!SHA_512.test(locked.integrity ?? '')) yield `${id} is not pinned by SHA-512`;
    // The message omits the URL, which can contain a password.
    if ('resolved' in locked) {
      yield `${id} has a "resolved" URL; remove it, so that npm uses the configured registry`;
    }
    if (installed ? installed.version !== locked.version : isShipped && !locked.optional) {
      yield `${id} is not the installed version; run \`npm ci\``;
    }
  }
}

const licences: Check = (packages) =>
  packages
    .filter(({ isShipped, licence }) => isShipped && !LICENCES.includes(licence ?? ''))
    .map(({ id, licence }) => `${id} is shipped under ${licence ?? 'no licence'}`);

const runsScript = ({ folder, locked, installed }: Package): boolean =>
  locked.hasInstallScript === true ||
  ['preinstall', 'install', 'postinstall'].some((name) => installed?.scripts?.[name]) ||
  existsSync(`${folder}/binding.gyp`);

const installScripts: Check = (packages) =>
  packages
    .filter(runsScript)
    .filter(({ name, isShipped }) => isShipped || !MAY_RUN_SCRIPTS.includes(name))
    .map(({ id }) => `${id} runs a script when it is installed`);

/** Lists the advisories of any severity that affect shipped packages. */
function advisories(packages: readonly Package[]): string[] {
  const shipped = new Set(packages.filter(({ isShipped }) => isShipped).map(({ folder }) => folder));
  const { vulnerabilities } = runNpm<{ vulnerabilities: Record<string, Vulnerability> }>(
    ['audit'],
    ['vulnerabilities'],
  );
  return Object.values(vulnerabilities)
    .filter(({ nodes }) => nodes.some((folder) => shipped.has(folder)))
    .map(
      ({ name, severity, via }) =>
        `${name} (${severity}): ${via.map((cause) => (typeof cause === 'string' ? `via ${cause}` : cause.url)).join(', ')}`,
    );
}

/**
 * Verifies the registry signature of every package, and its provenance if it has any.
 * This includes development tools, because they build the shipped code.
 */
function signatures(): string[] {
  const { invalid, missing } = runNpm<Record<'invalid' | 'missing', Unverified[]>>(
    ['audit', 'signatures'],
    ['invalid', 'missing'],
  );
  return [
    ...invalid.map(({ name, version, code }) => `${name}@${version} does not verify (${code})`),
    ...missing.map(({ name, version }) => `${name}@${version} is not signed`),
  ];
}

/** These checks read only local files, so their results are reproducible. */
export const LOCAL: Record<string, Check> = {
  'lock file': lockFile,
  licences,
  'install scripts': installScripts,
};
export const REMOTE: Record<string, Check> = { advisories, 'signatures and provenance': signatures };
