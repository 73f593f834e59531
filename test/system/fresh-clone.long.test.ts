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
import { pathToFileURL } from 'node:url';
import { readPage, ROOT } from '../tools/markdown.ts';

// Runs the real install and build, so it needs the npm registry. Each test continues the one before.
const UNCOPIED = /(^|\/)(node_modules|dist|\.git|\.rumeur)$/;
const IMPORT_RUMEUR = `node --input-type=module -e "console.log(typeof (await import('rumeur')).Peer.open)"`;

const folder = mkdtempSync(join(tmpdir(), 'rumeur-fresh-'));
const clone = join(folder, 'rumeur');
const project = join(folder, 'project');
const gitProject = join(folder, 'git-project');

const run = (cwd: string, command: string): string =>
  execSync(command, { cwd, encoding: 'utf8', stdio: 'pipe' });
const readLockFile = (root: string): string => readFileSync(join(root, 'package-lock.json'), 'utf8');
const listBundle = (): string[] => readdirSync(join(clone, 'dist/lib'));

jest.setTimeout(600_000);
beforeAll(() =>
  cpSync(ROOT, clone, { recursive: true, filter: (path) => !UNCOPIED.test(relative(ROOT, path)) }),
);
afterAll(() => rmSync(folder, { recursive: true }));

test('npm start installs and builds', () => {
  expect(run(clone, 'npm start -- --help')).toContain('--scenario');
  expect(run(clone, IMPORT_RUMEUR)).toBe('function\n');
  expect(readLockFile(clone)).toBe(readLockFile(ROOT));
});

test('a command runs an edited source, and keeps the chunks that running peers may load', () => {
  const earlierFiles = listBundle();
  const source = join(clone, 'src/model/base/package-version.ts');
  writeFileSync(source, readFileSync(source, 'utf8').replace(/VERSION = '.*'/, "VERSION = '9.9.9'"));
  expect(run(clone, 'node cli.js --version')).toBe('9.9.9\n');
  expect(listBundle()).toEqual(expect.arrayContaining(earlierFiles));
});

test('the install command of the guide packs one build with its types, and keeps the packages that running peers use', () => {
  const [command = 'false'] = /(?<=`)npm pack .*?(?=`)/.exec(readPage('docs/guides/embed.md').text) ?? [];
  const usedFile = join(clone, 'node_modules/fastify/package.json');
  const { ctimeMs } = statSync(usedFile);
  const filesOfTwoBuilds = listBundle();
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), '{}');
  run(project, command);
  expect(run(project, IMPORT_RUMEUR)).toBe('function\n');
  expect(existsSync(join(project, 'node_modules/rumeur/dist/types/index.d.ts'))).toBe(true);
  expect(listBundle().length).toBeLessThan(filesOfTwoBuilds.length);
  expect(statSync(usedFile).ctimeMs).toBe(ctimeMs);
  expect(readLockFile(clone)).toBe(readLockFile(ROOT));
});

test('a project installs the package from a Git URL', () => {
  const identity = '-c user.name=Test -c user.email=test@example.com';
  run(clone, `git init --quiet && git add . && git ${identity} commit --quiet --message=Test`);
  mkdirSync(gitProject);
  writeFileSync(join(gitProject, 'package.json'), '{}');
  run(gitProject, `npm install --no-audit "git+${pathToFileURL(clone).href}"`);
  expect(run(gitProject, IMPORT_RUMEUR)).toBe('function\n');
  expect(run(gitProject, 'npx rumeur --version')).toBe('9.9.9\n');
});
