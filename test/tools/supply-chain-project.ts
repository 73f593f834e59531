import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const MAIN = fileURLToPath(new URL('../../scripts/supply-chain/main.ts', import.meta.url));
const VALID_ENTRY = { version: '1.0.0', license: 'MIT', integrity: `sha512-${'A'.repeat(86)}==` };

export interface Project {
  /** The lock file entry of each package. The given fields override those of a valid default entry. */
  readonly packages: Readonly<Record<string, object>>;
  readonly bundled?: readonly string[];
  readonly files?: Readonly<Record<string, object | string>>;
  readonly env?: NodeJS.ProcessEnv;
}

/** Runs the supply chain checks on a temporary project. */
export function checkSupplyChain(
  { packages, bundled = [], files, env }: Project,
  ...argv: string[]
): Promise<{ code: unknown; lines: string[] }> {
  const cwd = mkdtempSync(join(tmpdir(), 'rumeur-supply-'));
  const locked = Object.entries(packages).map(
    ([name, own]) => [`node_modules/${name}`, { ...VALID_ENTRY, ...own }] as const,
  );
  const root = { devDependencies: Object.fromEntries(Object.keys(packages).map((name) => [name, '*'])) };
  const all: Project['files'] = {
    'package.json': root,
    'package-lock.json': { lockfileVersion: 3, packages: { '': root, ...Object.fromEntries(locked) } },
    'dist/.bundled.json': bundled.map((name) => `node_modules/${name}`),
    ...Object.fromEntries(locked.map(([folder, manifest]) => [`${folder}/package.json`, manifest])),
    ...files,
  };
  for (const [path, content] of Object.entries(all)) {
    mkdirSync(dirname(join(cwd, path)), { recursive: true });
    writeFileSync(join(cwd, path), typeof content === 'string' ? content : JSON.stringify(content));
  }
  return new Promise((resolve) => {
    execFile(process.execPath, [MAIN, ...argv], { cwd, env: { HOME: cwd, ...env } }, (error, stdout) => {
      rmSync(cwd, { recursive: true });
      resolve({ code: error ? error.code : 0, lines: stdout.trimEnd().split('\n') });
    });
  });
}
