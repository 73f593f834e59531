// Reads the packages of the project in the working directory, and queries npm about them.
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { BUNDLED_LIST } from '../setup.ts';

/** The fields that a package.json and an entry of the lock file share. */
interface Manifest {
  readonly name?: string;
  readonly version: string;
  readonly license?: string;
  readonly licenses?: readonly { readonly type: string }[];
}

interface LockEntry extends Manifest {
  readonly integrity?: string;
  readonly dev?: boolean;
  readonly optional?: boolean;
  readonly hasInstallScript?: boolean;
}

export interface Package {
  /** `name@version` */
  readonly id: string;
  readonly name: string;
  readonly folder: string;
  readonly licence: string | undefined;
  readonly locked: LockEntry;
  readonly installed: (Manifest & { readonly scripts?: Record<string, string> }) | undefined;
  readonly isBundled: boolean;
  readonly isShipped: boolean;
}

interface NpmFailure {
  readonly message?: string;
  readonly error?: { readonly summary?: string };
}

export const readJson = (path: string): unknown => JSON.parse(readFileSync(path, 'utf8'));

/** Lists every package in the lock file. A package is shipped if users install it or the build bundles it. */
export function readPackages(): Package[] {
  if (!existsSync(BUNDLED_LIST)) {
    throw new Error('the list of bundled packages is missing; run `npm run build` first');
  }
  const bundled = readJson(BUNDLED_LIST) as string[];
  const { packages } = readJson('package-lock.json') as { packages: Record<string, LockEntry> };
  const stray = bundled.find((folder) => !(folder in packages));
  if (stray) throw new Error(`${stray} is bundled but is not in the lock file; run \`npm ci\``);
  return Object.entries(packages)
    .filter(([folder]) => folder !== '')
    .map(([folder, locked]) => {
      const name = locked.name ?? folder.replace(/.*node_modules\//, '');
      const manifest = `${folder}/package.json`;
      const installed = existsSync(manifest) ? (readJson(manifest) as Package['installed']) : undefined;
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
const getLicence = ({ license, licenses }: Manifest): string | undefined =>
  license ?? licenses?.map(({ type }) => type).join(' OR ');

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
export function runNpm<Report>(command: readonly string[], fields: readonly (keyof Report)[]): Report {
  const npm = process.env['npm_execpath'];
  if (!npm) throw new Error('npm_execpath is not set; start this script with `npm run`');
  const options = { encoding: 'utf8', maxBuffer: 2 ** 28 } as const;
  const { stdout, stderr, error } = spawnSync(process.execPath, [npm, ...command, ...NPM_FLAGS], options);
  if (error) throw error;
  const report = (stdout.startsWith('{') ? JSON.parse(stdout) : {}) as Report & NpmFailure;
  if (fields.every((field) => report[field])) return report;
  const reason = [report.message, report.error?.summary, stderr.trim()].find(Boolean) ?? 'no report';
  throw new Error(`npm ${command.join(' ')}: ${reason}`);
}
