import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { execFile, spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { eventually } from '../tools/eventually.ts';
import { ROOT } from '../tools/markdown.ts';

// Runs scripts/setup.mjs with the real npm in a small project, whose dependencies are local folders.
let project: string;
const PATIENCE = { withinMs: 25_000 };
const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('npm_config_'));
const env = { ...Object.fromEntries(inherited), NODE_ENV: 'production' };

function write(path: string, content: string | object): void {
  mkdirSync(dirname(join(project, path)), { recursive: true });
  writeFileSync(join(project, path), typeof content === 'string' ? content : JSON.stringify(content));
}

/** Returns its entry for the lock file. The path is absolute, because the setup also installs in dist/. */
function createPackage(name: string) {
  write(`${name}/package.json`, { name, version: '1.0.0' });
  write(`${name}/index.js`, '');
  return { version: '1.0.0', resolved: `file:${join(project, name)}`, dev: true };
}

beforeEach(() => {
  project = mkdtempSync(join(tmpdir(), 'rumeur-setup-'));
  const esbuild = createPackage('esbuild');
  const tool = createPackage('tool');
  const devDependencies = { esbuild: esbuild.resolved, tool: tool.resolved };
  const manifest = { name: 'project', type: 'module', devDependencies };
  const packages = { '': manifest, 'node_modules/esbuild': esbuild, 'node_modules/tool': tool };
  write('package.json', manifest);
  write('package-lock.json', { lockfileVersion: 3, packages });
  write('.npmrc', 'install-links=true\noffline=true\nupdate-notifier=false\n');
  write('src/index.ts', '');
  write('dist/.keep', '');
  write(
    'scripts/build.mjs',
    "import 'tool'; import fs from 'node:fs'; fs.writeFileSync('dist/.built', ''); console.log('Building');",
  );
  write('scripts/main.mjs', "import { installAndBuild } from './setup.mjs'; installAndBuild();");
  for (const file of ['setup.mjs', 'build-stamps.mjs', 'check-node.mjs']) {
    cpSync(join(ROOT, 'scripts', file), join(project, 'scripts', file));
  }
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

/** Kills a setup while it holds the lock. Later builds wait until the file `proceed` exists. */
function abandonLock(): void {
  write('package-lock.json', { packages: {} });
  write('scripts/build.mjs', "process.kill(process.ppid, 'SIGKILL');");
  expect(runSetup).toThrow();
  write(
    'scripts/build.mjs',
    `import fs from 'node:fs';
    import { setTimeout } from 'node:timers/promises';
    console.log('Building');
    while (fs.existsSync('dist') && !fs.existsSync('proceed')) await setTimeout(20);
    fs.writeFileSync('dist/.built', '');`,
  );
}

function startScript(script: string) {
  const options = { cwd: project, env, timeout: PATIENCE.withinMs };
  const done = promisify(execFile)(process.execPath, [script], options);
  let output = '';
  done.child.stderr?.on('data', (text: string) => (output += text));
  const waitFor = (pattern: RegExp) =>
    eventually(`${script} prints ${pattern.source}`, () => pattern.test(output), PATIENCE);
  return { done, waitFor };
}

test('takes over the lock of a process that was killed, even if the file is empty', async () => {
  abandonLock();
  for (const file of readdirSync(join(project, 'dist'))) write(`dist/${file}`, '');
  write('proceed', '');
  const { stderr } = await startScript('scripts/main.mjs').done;
  expect(stderr).toContain('Building');
  expect(readdirSync(join(project, 'dist')).sort()).toEqual(['.built', '.keep']);
}, 60_000);

test('only one of two processes takes over an abandoned lock', async () => {
  abandonLock();
  // This process pauses when it checks the holder of the lock, until its stdin ends.
  write(
    'scripts/paused.mjs',
    `import fs from 'node:fs';
    const { kill } = process;
    process.kill = (...args) => {
      console.error('Paused');
      fs.readFileSync(0);
      return kill(...args);
    };
    await import('./main.mjs');`,
  );
  const first = startScript('scripts/paused.mjs');
  await first.waitFor(/Paused/);
  const second = startScript('scripts/main.mjs');
  await second.waitFor(/Waiting|Building/);
  first.done.child.stdin?.end();
  await first.waitFor(/Waiting|Building/);
  write('proceed', '');
  const results = await Promise.all([first.done, second.done]);
  expect(results.filter(({ stderr }) => stderr.includes('Building'))).toHaveLength(1);
}, 60_000);

test('concurrent commands in a fresh clone install once, and leave the other tools to a full setup', async () => {
  rmSync(join(project, 'dist'), { recursive: true });
  cpSync(join(ROOT, 'cli.js'), join(project, 'cli.js'));
  write('output/bin/main.js', "import 'esbuild'; export const main = (args) => console.log(...args);");
  write('output/console/main.js.br', '');
  write('output/.bundles-built', '');
  write(
    'scripts/build.mjs',
    "import fs from 'node:fs'; fs.cpSync('output', 'dist', { recursive: true }); console.log('Building');",
  );
  const start = (config: string) =>
    promisify(execFile)(process.execPath, ['cli.js', config, 'start'], { cwd: project, env });
  const [first, second] = await Promise.all([start('config1.json'), start('config2.json')]);
  expect(first.stdout).toBe('config1.json start\n');
  expect(second.stdout).toBe('config2.json start\n');
  const steps = (first.stderr + second.stderr).match(/^(Installing|Building)/gm);
  expect(steps).toEqual(['Installing', 'Building']);
  expect(existsSync(join(project, 'node_modules/tool'))).toBe(false);
  expect(runSetup()).toEqual(['Installing', 'Building']);
  expect(existsSync(join(project, 'node_modules/tool'))).toBe(true);
});

test('the first start installs each development dependency that the real bundles contain', () => {
  const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
  const { devDependencies } = JSON.parse(read('package.json')) as { devDependencies: object };
  const bundled = JSON.parse(read('dist/.bundled.json')) as string[];
  const needed = Object.keys(devDependencies).filter((name) => bundled.includes(`node_modules/${name}`));
  const listed = /BUNDLING_PACKAGES = \[.*?\]/s.exec(read('scripts/setup.mjs'))?.[0];
  expect(needed).toContain('preact');
  for (const name of needed) expect(listed).toContain(`'${name}'`);
});
