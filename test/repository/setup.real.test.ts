/** Runs cli.js and scripts/setup.ts with the real npm in a small clone, whose dependency is a local folder. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from '../tools/markdown.ts';

/** Copies the command line, which shows the version of the sources that a command runs. */
const BUILD = `import fs from 'node:fs';
console.log('Building');
fs.cpSync('cli/main.ts', 'dist/lib/cli.js');
fs.writeFileSync('dist/.bundled.json', '[]');`;
const HOUR_MS = 3_600_000;
const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('npm_config_'));
const env = { ...Object.fromEntries(inherited), NODE_ENV: 'production' };

let clone: string;

function write(path: string, content: string | object): void {
  mkdirSync(dirname(join(clone, path)), { recursive: true });
  writeFileSync(join(clone, path), typeof content === 'string' ? content : JSON.stringify(content));
}

const writeCommandLine = (output: string): void =>
  write('cli/main.ts', `import 'tool'; export const main = () => console.log('${output}');`);

function lockTool(version: string): void {
  const resolved = `file:${join(clone, 'tool')}`;
  const manifest = { name: 'clone', type: 'module', devDependencies: { tool: resolved } };
  const packages = { '': manifest, 'node_modules/tool': { version, resolved, dev: true } };
  write('tool/package.json', { name: 'tool', version });
  write('tool/index.js', '');
  write('package.json', manifest);
  write('package-lock.json', { lockfileVersion: 3, packages });
}

beforeEach(() => {
  clone = mkdtempSync(join(tmpdir(), 'rumeur-setup-'));
  lockTool('1.0.0');
  writeCommandLine('original');
  write('.npmrc', 'install-links=true\noffline=true\nupdate-notifier=false\n');
  for (const folder of ['src', 'simulator', 'console']) write(`${folder}/deep/module.ts`, '');
  write('scripts/build.ts', BUILD);
  write('install.js', "import { install } from './scripts/setup.ts'; install();");
  for (const file of ['cli.js', 'scripts/setup.ts']) cpSync(join(ROOT, file), join(clone, file));
});
afterEach(() => rmSync(clone, { recursive: true }));

/** Returns the output of the program, and the steps of the setup that ran before it. */
async function run(program = 'cli.js'): Promise<{ stdout: string; steps: string[] }> {
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [program], { cwd: clone, env });
  return { stdout, steps: [...(stderr.match(/^(Installing|Building)/gm) ?? [])] };
}

test('three commands at once in a fresh clone install and build once', async () => {
  const results = await Promise.all([run(), run(), run()]);
  for (const { stdout } of results) expect(stdout).toBe('original\n');
  expect(results.flatMap(({ steps }) => steps)).toEqual(['Installing', 'Building']);
  expect(await run()).toEqual({ stdout: 'original\n', steps: [] });
});

test('a command builds again after an edit of any source, but not of a test', async () => {
  await run();
  writeCommandLine('edited');
  expect(await run()).toEqual({ stdout: 'edited\n', steps: ['Building'] });
  for (const folder of ['src', 'simulator', 'console']) {
    write(`${folder}/deep/module.ts`, '// edited');
    expect(await run()).toMatchObject({ steps: ['Building'] });
  }
  write('test/tools/ports.ts', '// edited');
  expect(await run()).toMatchObject({ steps: [] });
});

test('a source that is dated in the future neither causes builds nor hides an edit', async () => {
  const future = new Date(Date.now() + HOUR_MS);
  utimesSync(join(clone, 'src/deep/module.ts'), future, future);
  await run();
  expect(await run()).toMatchObject({ steps: [] });
  writeCommandLine('edited');
  expect(await run()).toMatchObject({ stdout: 'edited\n' });
});

test('a command fails if the build fails, and does not run the earlier one', async () => {
  await run();
  write('scripts/build.ts', 'process.exit(1);');
  await expect(run()).rejects.toMatchObject({
    stdout: '',
    stderr: expect.stringContaining('The build failed'),
  });
});

test('a command installs again when the lock file names another version', async () => {
  await run();
  lockTool('2.0.0');
  expect(await run()).toMatchObject({ steps: ['Installing', 'Building'] });
});

test('installs again after an interrupted install', async () => {
  // npm was interrupted while it unpacked a package.
  write('node_modules/tool/package.json', { name: 'tool', version: '1.0.0' });
  expect(await run('install.js')).toMatchObject({ steps: ['Installing'] });
  expect(await run('install.js')).toMatchObject({ steps: [] });
  // npm was interrupted while it removed the old packages.
  rmSync(join(clone, 'node_modules/tool'), { recursive: true });
  expect(await run('install.js')).toMatchObject({ steps: ['Installing'] });
});

test('a process that is killed during the setup does not block the next one', async () => {
  write('scripts/build.ts', "process.kill(process.ppid, 'SIGKILL');");
  await expect(run()).rejects.toThrow();
  write('scripts/build.ts', BUILD);
  expect(await run()).toEqual({ stdout: 'original\n', steps: ['Building'] });
});

test('never empties a linked node_modules, which belongs to another checkout', async () => {
  write('shared/tool/index.js', '');
  write('shared/other/index.js', '');
  symlinkSync(join(clone, 'shared'), join(clone, 'node_modules'), 'junction');
  expect(await run()).toEqual({ stdout: 'original\n', steps: ['Building'] });
  expect(existsSync(join(clone, 'shared/other'))).toBe(true);
});
