import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { transformSync } from 'esbuild';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { ROOT } from '../tools/markdown.ts';

const LAUNCHERS = ['cli.js', 'scripts/start.mjs', 'scripts/test.mjs'];
const MODULES = ['scripts/check-node.mjs', 'scripts/build-stamps.mjs', 'scripts/setup.mjs'];

/** A folder with the real launchers, and no dependencies. */
let clone: string;

const readSource = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const runNode = (...args: string[]) => spawnSync(process.execPath, args, { cwd: clone, encoding: 'utf8' });

function write(path: string, text: string): void {
  mkdirSync(dirname(join(clone, path)), { recursive: true });
  writeFileSync(join(clone, path), text);
}

function writeAfterBuild(path: string, text: string): void {
  const later = new Date(Date.now() + 60_000);
  write(path, text);
  utimesSync(join(clone, path), later, later);
}

function fakeBuild(): void {
  write('node_modules/.keep', '');
  write('dist/bin/main.js', "export const main = () => console.log('done');");
  write('stamp.js', "import { BUNDLES, writeStamp } from './scripts/build-stamps.mjs'; writeStamp(BUNDLES);");
  expect(runNode('stamp.js').status).toBe(0);
}

function runAsVersion(version: string, file: string) {
  write('version.cjs', `Object.defineProperty(process.versions, 'node', { value: '${version}' });`);
  return runNode('--require', './version.cjs', file);
}

beforeEach(() => {
  clone = mkdtempSync(join(tmpdir(), 'rumeur-launchers-'));
  for (const path of [...LAUNCHERS, ...MODULES]) write(path, readSource(path));
  write('package.json', '{ "type": "module" }');
  write('src/node/peer.ts', 'original');
  write('cli/commands/get.ts', 'original');
});
afterEach(() => rmSync(clone, { recursive: true }));

describe('the version of Node.js', () => {
  test.each(LAUNCHERS)('%s refuses an old one in one sentence, before the setup starts', (launcher) => {
    for (const version of ['18.20.8', '20.19.0', '24.21.0', '25.9.0']) {
      const { status, stderr } = runAsVersion(version, launcher);
      expect(stderr).toMatch(/^Rumeur needs Node\.js 26 or later, but .*\n$/);
      expect(status).toBe(1);
    }
    expect(existsSync(join(clone, 'dist'))).toBe(false);
  });

  test.each(['cli.js', 'scripts/check-node.mjs'])('%s accepts the range of package.json', (file) => {
    fakeBuild();
    expect(readSource('package.json')).toContain('"node": ">=26"');
    for (const version of ['26.0.0', '27.0.0']) {
      expect(runAsVersion(version, file).status).toBe(0);
    }
  });

  test.each([...LAUNCHERS, 'scripts/check-node.mjs'])('Node.js 12 can load %s', (file) => {
    const source = readSource(file);
    expect(transformSync(source, { target: 'node12.22' }).code).toBe(transformSync(source).code);
    expect(source).not.toMatch(/ from '\./);
  });
});

test('the build avoids cpSync, which some Node.js versions break on Windows in a path with an accent', () => {
  expect(readSource('scripts/build-package.mjs')).not.toContain('cpSync(');
});

describe('cli.js in a built clone', () => {
  beforeEach(fakeBuild);

  test.each([
    ['start', 'src/node/peer.ts'],
    ['get', 'cli/commands/get.ts'],
  ])('runs %s with a warning after an edit of %s', (command, source) => {
    expect(runNode('cli.js', command).stderr).toBe('');
    writeAfterBuild(source, 'edited');
    expect(runNode('cli.js', command)).toMatchObject({
      status: 0,
      stdout: 'done\n',
      stderr: expect.stringMatching(/^The build is stale.*npm run bundle.*\n$/),
    });
  });

  test('does not warn about an edited test, or about a source that only has a later time', () => {
    writeAfterBuild('src/node/peer.ts', 'original');
    writeAfterBuild('test/tools/ports.ts', 'edited');
    expect(runNode('cli.js', 'start').stderr).toBe('');
  });

  test('fails if the command never finishes', () => {
    write('dist/bin/main.js', 'export const main = () => new Promise(() => {});');
    expect(runNode('cli.js', 'get').status).not.toBe(0);
  });
});
