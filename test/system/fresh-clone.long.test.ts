import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { execSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { readPage, ROOT } from '../tools/markdown.ts';

// Runs the real install and build, so it needs the npm registry. Each test continues the one before.
const UNCOPIED = /(^|\/)(node_modules|dist|\.git|\.rumeur)$/;
const IMPORT_RUMEUR = `node --input-type=module -e "console.log(typeof (await import('rumeur')).Peer.open)"`;

const folder = mkdtempSync(join(tmpdir(), 'rumeur-fresh-'));
const clone = join(folder, 'rumeur');
const project = join(folder, 'project');

const run = (cwd: string, command: string): string =>
  execSync(command, { cwd, encoding: 'utf8', stdio: 'pipe' });
const readLockFile = (root: string): string => readFileSync(join(root, 'package-lock.json'), 'utf8');

/** Returns the text of each declaration file of a package, by its path. */
function readTypes(root: string): Record<string, string> {
  const types = join(root, 'dist/types');
  const paths = readdirSync(types, { recursive: true, encoding: 'utf8' });
  const declarations = paths.filter((path) => path.endsWith('.d.ts'));
  return Object.fromEntries(declarations.map((path) => [path, readFileSync(join(types, path), 'utf8')]));
}

jest.setTimeout(600_000);
beforeAll(() =>
  cpSync(ROOT, clone, { recursive: true, filter: (path) => !UNCOPIED.test(relative(ROOT, path)) }),
);
afterAll(() => rmSync(folder, { recursive: true }));

test('npm start installs and builds only what users run', () => {
  expect(run(clone, 'npm start -- --help')).toContain('--scenario');
  expect(run(clone, IMPORT_RUMEUR)).toBe('function\n');
  expect(existsSync(join(clone, 'node_modules/jest'))).toBe(false);
  expect(existsSync(join(clone, 'dist/test'))).toBe(false);
});

test('the install command of the guide builds only what ships, and keeps the packages that running peers use', () => {
  const [command = 'false'] = /(?<=`)npm pack .*?(?=`)/.exec(readPage('docs/guides/embed.md').text) ?? [];
  const usedFile = join(clone, 'node_modules/fastify/package.json');
  const { ctimeMs } = statSync(usedFile);
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), '{}');
  run(project, command);
  expect(run(project, IMPORT_RUMEUR)).toBe('function\n');
  expect(existsSync(join(clone, 'node_modules/jest'))).toBe(false);
  expect(existsSync(join(clone, 'dist/test'))).toBe(false);
  expect(existsSync(join(clone, 'dist/bench'))).toBe(false);
  expect(statSync(usedFile).ctimeMs).toBe(ctimeMs);
  expect(readLockFile(clone)).toBe(readLockFile(ROOT));
});

// The compiler writes `any` for a type that it infers from a package that is not installed.
test('the installed types equal those of a full build', () => {
  const installed = readTypes(join(project, 'node_modules/rumeur'));
  expect(Object.keys(installed)).toContain('index.d.ts');
  expect(installed).toEqual(readTypes(ROOT));
});

test('a full build adds the other tools, and keeps the packages that running peers use', () => {
  const usedFile = join(clone, 'node_modules/fastify/package.json');
  const { ctimeMs } = statSync(usedFile);
  run(clone, 'npm run build');
  expect(existsSync(join(clone, 'dist/test'))).toBe(true);
  expect(statSync(usedFile).ctimeMs).toBe(ctimeMs);
  expect(readLockFile(clone)).toBe(readLockFile(ROOT));
});
