import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { transformSync } from 'esbuild';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { ROOT } from '../tools/markdown.ts';

const LAUNCHERS = ['cli.js', 'scripts/start.mjs'];

/** A package with the real launchers, and a command line that prints where Node.js caches its code. */
let folder: string;

const readSource = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const env = { ...process.env, NODE_COMPILE_CACHE: undefined };
const runNode = (...args: string[]) =>
  spawnSync(process.execPath, args, { cwd: folder, env, encoding: 'utf8' });

function write(path: string, text: string): void {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text);
}

function runAsVersion(version: string, file: string) {
  write('version.cjs', `Object.defineProperty(process.versions, 'node', { value: '${version}' });`);
  return runNode('--require', './version.cjs', file);
}

beforeEach(() => {
  folder = realpathSync(mkdtempSync(join(tmpdir(), 'rumeur-launchers-')));
  for (const path of LAUNCHERS) write(path, readSource(path));
  write('package.json', '{ "type": "module" }');
  write(
    'dist/lib/cli.js',
    `import { getCompileCacheDir } from 'node:module';
    export const main = () => console.log(getCompileCacheDir());`,
  );
});
afterEach(() => rmSync(folder, { recursive: true }));

describe('the version of Node.js', () => {
  test.each(LAUNCHERS)('%s refuses an old one in one sentence, before the setup starts', (launcher) => {
    write('scripts/setup.ts', "console.error('The setup starts');");
    for (const version of ['18.20.8', '25.9.0', '26.6.0']) {
      const { status, stderr } = runAsVersion(version, launcher);
      expect(stderr).toMatch(/^Rumeur needs Node\.js 26\.7 or later, but .*\n$/);
      expect(status).toBe(1);
    }
  });

  test('cli.js accepts the range of package.json', () => {
    expect(readSource('package.json')).toContain('"node": ">=26.7"');
    for (const version of ['26.7.0', '26.10.0', '27.0.0']) {
      expect(runAsVersion(version, 'cli.js').status).toBe(0);
    }
  });

  test.each(LAUNCHERS)('Node.js 12 can load %s', (file) => {
    const source = readSource(file);
    expect(transformSync(source, { target: 'node12.22' }).code).toBe(transformSync(source).code);
    expect(source).not.toMatch(/ from '\./);
  });
});

describe('cli.js', () => {
  test('caches compiled code in the package, where no other user can plant any', () => {
    expect(runNode('cli.js').stdout).toContain(join(folder, 'dist/.compile-cache'));
  });

  test('runs without a cache if it cannot create the folder', () => {
    write('dist/.compile-cache', 'a file');
    expect(runNode('cli.js')).toMatchObject({ status: 0, stdout: 'undefined\n', stderr: '' });
  });

  test('fails if the command never finishes', () => {
    write('dist/lib/cli.js', 'export const main = () => new Promise(() => {});');
    expect(runNode('cli.js', 'get').status).not.toBe(0);
  });
});
