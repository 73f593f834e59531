import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { execFile, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from '../tools/markdown.js';

// Runs scripts/setup.mjs with the real npm in a small project, whose only dependency is a local folder.
let project: string;
const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('npm_config_'));
const env = { ...Object.fromEntries(inherited), NODE_ENV: 'production' };

function write(path: string, content: string | object): void {
  mkdirSync(dirname(join(project, path)), { recursive: true });
  writeFileSync(join(project, path), typeof content === 'string' ? content : JSON.stringify(content));
}

beforeEach(() => {
  project = mkdtempSync(join(tmpdir(), 'rumeur-setup-'));
  const manifest = { name: 'project', type: 'module', devDependencies: { tool: 'file:tool' } };
  const tool = { version: '1.0.0', resolved: 'file:tool', dev: true };
  write('package.json', manifest);
  write('package-lock.json', { lockfileVersion: 3, packages: { '': manifest, 'node_modules/tool': tool } });
  write('.npmrc', 'install-links=true\noffline=true\nupdate-notifier=false\n');
  write('tool/package.json', { name: 'tool', version: '1.0.0' });
  write('tool/index.js', '');
  write('src/index.ts', '');
  write('dist/.keep', '');
  write(
    'scripts/build.mjs',
    "import 'tool'; import fs from 'node:fs'; fs.writeFileSync('dist/.built', ''); console.log('Building');",
  );
  write('scripts/main.mjs', "import { installAndBuild } from './setup.mjs'; installAndBuild();");
  cpSync(join(ROOT, 'scripts/setup.mjs'), join(project, 'scripts/setup.mjs'));
});
afterEach(() => rmSync(project, { recursive: true }));

/** Returns the steps that the script ran. */
function runSetup(): string[] {
  const { status, stdout, stderr } = spawnSync(process.execPath, ['scripts/main.mjs'], {
    cwd: project,
    env,
    encoding: 'utf8',
  });
  if (status !== 0) throw new Error(stderr);
  expect(stdout).toBe('');
  return [...(stderr.match(/^(Installing|Building)/gm) ?? [])];
}

test('installs development dependencies once, and builds again only after a source has changed', () => {
  expect(runSetup()).toEqual(['Installing', 'Building']);
  expect(runSetup()).toEqual([]);
  const later = new Date(Date.now() + 60_000);
  utimesSync(join(project, 'src/index.ts'), later, later);
  expect(runSetup()).toEqual(['Building']);
});

test('installs again after an interrupted install', () => {
  // Simulate an npm install that was interrupted while unpacking a package.
  write('node_modules/tool/package.json', { name: 'tool', version: '1.0.0' });
  expect(runSetup()).toEqual(['Installing', 'Building']);
  // Simulate an npm install that was interrupted while removing the old packages.
  rmSync(join(project, 'node_modules/tool'), { recursive: true });
  expect(runSetup()).toEqual(['Installing', 'Building']);
});

test('takes over the lock of a process that was killed', () => {
  const { pid } = spawnSync(process.execPath, ['--version']);
  write('dist/.setup-lock', String(pid));
  expect(runSetup()).toEqual(['Installing', 'Building']);
});

test('cli.js installs and builds once when several commands start in a fresh clone', async () => {
  rmSync(join(project, 'dist'), { recursive: true });
  cpSync(join(ROOT, 'cli.js'), join(project, 'cli.js'));
  write('output/bin/main.js', "import 'tool'; export const main = (args) => console.log(...args);");
  write('output/console/main.js.gz', '');
  write('output/.built', '');
  write(
    'scripts/build.mjs',
    "import fs from 'node:fs'; fs.cpSync('output', 'dist', { recursive: true }); console.log('Building');",
  );
  const start = (config: string) =>
    promisify(execFile)(process.execPath, ['cli.js', config, 'start'], { cwd: project, env });
  const [first, second] = await Promise.all([start('config1.json'), start('config2.json')]);
  expect(first.stdout).toBe('config1.json start\n');
  expect(second.stdout).toBe('config2.json start\n');
  expect((first.stderr + second.stderr).match(/^(Installing|Building)/gm)).toEqual([
    'Installing',
    'Building',
  ]);
});
