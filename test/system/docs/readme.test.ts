import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ClusterStatus } from '../../../src/contract/schemas/diagnostics.ts';
import { runHealthChecks } from '../../../src/reporting/health/health-checks.ts';
import { eventually } from '../../tools/eventually.ts';
import { type MarkdownPage, parseCodeBlocks, readPage, readPages } from '../../tools/markdown.ts';
import { Clipboard, matchesDocumentedOutput, type DocStep, parseSteps } from '../../tools/doc-steps.ts';
import { Postgres } from '../../tools/postgres.ts';
import { requireProgram } from '../../tools/programs.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const NODE = process.env['RUMEUR_NODE'] ?? process.execPath;
/** A new user follows these pages in this order, in one clone. */
const JOURNEY = ['README.md', 'docs/getting-started.md', 'docs/tour.md'] as const;
const PAGES = readPages().filter(({ path }) =>
  /^(README|docs\/(getting-started|tour|guides\/.*))\.md$/.test(path),
);

/**
 * Code blocks that need a special setup and are run by other tests. Maps `<page> <language>` to the test
 * file.
 */
const RUN_ELSEWHERE: Readonly<Record<string, string>> = {
  'docs/guides/client.md js': 'test/integration/library/client-bundle.real.test.ts',
  'docs/guides/backup.md bash': 'test/system/backup/s3.real.test.ts',
  'docs/guides/changes.md html': 'test/system/browser/many-tabs.real.test.ts',
  'docs/guides/connectors.md javascript': 'test/system/connectors/nats.real.test.ts',
  'docs/guides/kubernetes.md sh': 'test/system/kubernetes/cluster.long.test.ts',
  'docs/guides/kubernetes.md js': 'test/system/kubernetes/cluster.long.test.ts',
  'docs/guides/embed.md javascript': 'test/system/stacks/pm2.long.test.ts',
  'docs/guides/embed.md bash': 'test/system/stacks/pm2.long.test.ts',
  'docs/guides/without-redis.md cjs': 'test/system/stacks/watchers.long.test.ts',
  'docs/guides/without-redis.md mjs': 'test/system/stacks/next-app.ts',
  'docs/guides/security.md javascript': 'test/system/stacks/react.long.test.ts',
  'docs/guides/security.md jsx': 'test/system/stacks/react.long.test.ts',
  'docs/guides/changes.md jsx': 'test/system/stacks/react.long.test.ts',
  'docs/guides/offline.md javascript': 'test/system/browser/offline-guide.real.test.ts',
  'docs/guides/offline.md jsx': 'test/system/browser/offline-guide.real.test.ts',
  'docs/guides/embed.md mjs': 'test/system/stacks/test-runners.long.test.ts',
  'docs/guides/monitoring.md mjs': 'test/system/stacks/opentelemetry.long.test.ts',
  'docs/guides/monitoring.md yaml': 'test/system/http/proxies.real.test.ts',
  'docs/guides/deploy.md nginx': 'test/system/http/proxies.real.test.ts',
  'docs/guides/deploy.md haproxy': 'test/system/http/proxies.real.test.ts',
};

/**
 * Commands that run until they are interrupted. Each is paired with the output that it prints when it is
 * ready. The test waits for this output if the documentation page shows no output for the command.
 */
const LONG_RUNNING: readonly (readonly [command: RegExp, ready: string])[] = [
  [/^npm start( -- \d+)?$/, '3 peers are running…'],
  [/^npm start -- /, 'all 3 peers are connected…'],
  [/^npm run chat$/, 'The chat is running…'],
  [/node (--env-file \S+ )?cli\.js (\S+ )?start( --[\w-]+ \S+)*$/, 'ready …'],
];

/** A command prints this first if its config leads to the demo. */
const DEMO_NOTE = /^note: peer\d of the demo .*\n/;

const CHAT_PORTS = [3041, 3042, 3043, 3051, 3052, 3053];
/** The ports used by the shipped config files, and by the additional peers that the docs start. */
const PORTS = [3001, 3002, 3003, 3004, 3005, 3006, 3011, 3021, 3022, 3023, 3024, 3031, 3032, ...CHAT_PORTS];

/** A copy of the checkout. The commands run here so that they do not modify the developer's data. */
const clone = mkdtempSync(join(tmpdir(), 'rumeur-readme-'));
const clipboard = new Clipboard();
const postgres = new Postgres();
const running: ChildProcess[] = [];
/** The running commands that wait for Ctrl-C. */
const terminals = new Map<string, ChildProcess>();
/** The files in the clone before any command from the documentation has run. */
let pristine: string[] = [];

/**
 * The environment for the commands. It omits the `npm_*` variables, because they point at the original
 * checkout.
 */
const env: NodeJS.ProcessEnv = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !name.startsWith('npm_') && name !== 'RUMEUR_URL'),
);
env['PATH'] = `${dirname(NODE)}${delimiter}${process.env['PATH'] ?? ''}`;

beforeAll(async () => {
  requireProgram('curl');
  requireProgram('psql');
  await postgres.start();
  for (const port of PORTS) await assertFree(port);
  const localName = /(^|[/\\])(\.git|\.rumeur|rumeur\.json|web\.token|node_modules|coverage|api)$/;
  const isLeftOut = (path: string): boolean => {
    if (path.endsWith(join('src', 'api'))) return false;
    return localName.test(relative(ROOT, path));
  };
  cpSync(ROOT, clone, { recursive: true, preserveTimestamps: true, filter: (path) => !isLeftOut(path) });
  symlinkSync(join(ROOT, 'node_modules'), join(clone, 'node_modules'), 'junction');
  pristine = readdirSync(clone);
}, 60_000);

afterAll(async () => {
  for (const child of running) signal(child, 'SIGKILL');
  await postgres.stop();
  rmSync(clone, { recursive: true, force: true, maxRetries: 3 });
});

async function assertFree(port: number): Promise<void> {
  const server = createServer();
  const event = await Promise.race([
    once(server.listen(port, '127.0.0.1'), 'listening').then(() => 'listening'),
    once(server, 'error').then(() => 'error'),
  ]);
  if (event === 'error') {
    throw new Error(
      `the README uses port ${port}, which is already in use: stop the process that listens on it and run the test again`,
    );
  }
  server.close();
  await once(server, 'close');
}

interface Run {
  readonly child: ChildProcess;
  readonly output: { stdout: string; stderr: string };
}

/** Starts a command in its own process group, as a terminal does. */
function run(command: string): Run {
  const child = spawn(command, {
    shell: true,
    cwd: clone,
    env,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  running.push(child);
  const output = { stdout: '', stderr: '' };
  child.stdout.setEncoding('utf8').on('data', (text: string) => (output.stdout += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (output.stderr += text));
  return { child, output };
}

function signal({ pid, exitCode, signalCode }: ChildProcess, name: NodeJS.Signals): void {
  if (pid !== undefined && exitCode === null && signalCode === null) process.kill(-pid, name);
}

/** Runs a command to completion. Returns stdout, or stderr if the command is expected to fail. */
async function finish(command: string, shouldFail = false): Promise<string> {
  const { child, output } = run(clipboard.pasteInto(command));
  const [code] = (await once(child, 'close')) as [number | null];
  const hasFailed = code !== 0;
  if (hasFailed !== shouldFail) throw new Error(`exit code ${String(code)}: ${output.stderr}`);
  clipboard.copy(command, output.stdout);
  return shouldFail ? output.stderr.replace(DEMO_NOTE, '') : output.stdout;
}

async function begin(command: string, ready: string): Promise<void> {
  const { child, output } = run(command);
  terminals.set(command, child);
  const isReady = (): boolean => matchesDocumentedOutput(output.stdout, `…${ready}`);
  const isSettled = (): boolean => isReady() || child.exitCode !== null;
  await eventually(`the command prints '${ready}'`, isSettled, { withinMs: 60_000 });
  if (!isReady()) {
    throw new Error(`ended with ${String(child.exitCode)}: ${output.stdout}${output.stderr}`);
  }
}

/**
 * Reruns the command until its output matches, because the output may depend on a write that is still
 * replicating. After a start on a busy machine, `doctor` can also report a slow disk for 15 seconds.
 */
async function expectOutput(command: string, expected: string): Promise<void> {
  await eventually(
    `the command prints '${expected}'`,
    async () => {
      const shouldFail = expected.startsWith('rumeur: ');
      const printed = await finish(command, shouldFail);
      if (!matchesDocumentedOutput(printed, expected)) {
        throw new Error(`the command printed ${JSON.stringify(printed)}`);
      }
      return true;
    },
    { withinMs: 45_000 },
  );
}

async function interruptAll(): Promise<void> {
  const open = [...terminals.values()];
  terminals.clear();
  const alive = open.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null);
  const ends = alive.map((child) => once(child, 'close'));
  for (const child of alive) signal(child, 'SIGINT');
  await Promise.all(ends);
  expect(alive).toHaveLength(open.length);
  for (const port of PORTS) await assertFree(port);
}

async function interruptPeer(name: string): Promise<void> {
  const startsPeer = (text: string): boolean =>
    text.startsWith(`node cli.js ${name} start`) || text.includes(`/${name}.env `);
  const command = [...terminals.keys()].find(startsPeer) ?? '';
  const child = terminals.get(command);
  if (child === undefined) throw new Error(`${name} is not running`);
  terminals.delete(command);
  const closed = once(child, 'close');
  signal(child, 'SIGINT');
  await closed;
}

/**
 * Deletes the files that the commands of a documentation page have created, so that each guide starts from a
 * fresh clone.
 */
function resetClone(): void {
  const created = readdirSync(clone).filter((name) => !pristine.includes(name));
  for (const name of [...created, 'configs/.rumeur']) {
    rmSync(join(clone, name), { recursive: true, force: true });
  }
}

async function perform({ kind, text, line, prints }: DocStep): Promise<void> {
  if (kind === 'interrupt') {
    return text === 'Ctrl-C' ? interruptAll() : interruptPeer(text.slice('Ctrl-C '.length));
  }
  if (kind === 'program') {
    const file = `readme-${line}.mjs`;
    writeFileSync(join(clone, file), text);
    expect((await finish(`node ${file}`)).trimEnd()).toBe(prints);
    return;
  }
  const [, readyOutput] = LONG_RUNNING.find(([pattern]) => pattern.test(text)) ?? [];
  if (readyOutput !== undefined) await begin(text, prints ?? readyOutput);
  else if (prints !== undefined) await expectOutput(text, prints);
  else await finish(text);
}

function listSteps({ path, text }: MarkdownPage): DocStep[] {
  const isRunHere = ({ kind }: DocStep): boolean =>
    !(`${path} ${kind === 'program' ? 'js' : 'sh'}` in RUN_ELSEWHERE);
  return parseSteps(text).filter(isRunHere);
}

/** Declares a test for each step. @param check declares further tests, which follow the step */
function testSteps(steps: readonly DocStep[], check?: (step: DocStep) => void): void {
  // Skip the `npm test` step, which would run the test suite recursively.
  for (const step of steps.filter(({ text }) => text !== 'npm test')) {
    test(
      `line ${step.line}: ${step.kind === 'program' ? 'the program' : step.text}`,
      () => perform(step),
      90_000,
    );
    check?.(step);
  }
  test('Ctrl-C stops every process and frees the ports', interruptAll);
}

async function expectHealthyConsole(): Promise<void> {
  await eventually(
    'the console shows three healthy peers',
    async () => {
      const status = JSON.parse(await finish('node cli.js config1 status --cluster --json')) as ClusterStatus;
      expect(status.peers.map(({ name }) => name).sort()).toEqual(['config1', 'config2', 'config3']);
      expect(runHealthChecks(status)).toMatchObject([{ state: expect.stringMatching(/^(sync|idle)$/) }]);
      return true;
    },
    { withinMs: 45_000 },
  );
}

async function expectDemoToBeNamed(): Promise<void> {
  const hint = 'the demo (`npm start`) is still running';
  expect(await finish('node cli.js config1.json start', true)).toContain(hint);
  const { child, output } = run('node cli.js config1.json set MonChamp 1');
  await once(child, 'close');
  expect(output).toEqual({ stdout: 'OK\n', stderr: expect.stringMatching(DEMO_NOTE) });
  await begin('node cli.js config4 start', 'ready …');
  expect(await finish('node cli.js config4 addPeer localhost:3001', true)).toContain(hint);
  await interruptPeer('config4');
}

/** The pages of `JOURNEY` share one clone. Only their own commands clean it. */
describe('the first hour', () => {
  const [readme = [], gettingStarted = [], tour = []] = JOURNEY.map((path) => listSteps(readPage(path)));
  // The reset is optional, so the pages must work without it.
  const isReset = ({ text }: DocStep): boolean => text.includes(' reset');
  // The demo keeps nothing, so a second start would test nothing new.
  const readmeWithoutDemo = readme.slice(readme.findIndex(({ kind }) => kind === 'interrupt') + 1);

  describe('README.md', () => {
    testSteps(readme, ({ text }) => {
      if (text === 'npm start') test('commands name a forgotten demo', expectDemoToBeNamed, 90_000);
    });
  });
  describe('docs/getting-started.md', () => {
    const steps = gettingStarted.filter((step) => !isReset(step));
    testSteps(steps, ({ text }) => {
      const mayHaveLostPeer = text.startsWith('npm start') || text === 'Ctrl-C shop';
      if (mayHaveLostPeer) test(`the console is healthy after ${text}`, expectHealthyConsole, 90_000);
    });
  });
  describe('docs/tour.md', () => testSteps(tour));
  describe('README.md, a second time', () => testSteps(readmeWithoutDemo));
  describe('starting over', () => {
    testSteps(gettingStarted.filter(isReset));
    test('leaves no data', () => {
      expect(readdirSync(clone)).not.toContain('.rumeur');
      expect(readdirSync(join(clone, 'configs'))).not.toContain('.rumeur');
    });
  });
  describe('README.md, after starting over', () => testSteps(readmeWithoutDemo));
});

describe.each(PAGES)('$path', (page) => {
  const runsPrograms = !(`${page.path} js` in RUN_ELSEWHERE);
  const runsCommands = !(`${page.path} sh` in RUN_ELSEWHERE);
  const steps = listSteps(page);
  beforeAll(resetClone);
  if (page.text.includes('DATABASE_URL')) {
    beforeAll(async () => {
      env['DATABASE_URL'] = await postgres.createDatabase();
    });
  }

  test('has no untested code block', () => {
    const blocks = parseCodeBlocks(page);
    const isTested = (language: string, text: string, index: number): boolean => {
      if (language === 'sh' && runsCommands) return true;
      if (language === 'js' && runsPrograms) return true;
      if (language === 'text') {
        const followsCommands = blocks[index - 1]?.language === 'sh';
        const outputs = steps.map(({ prints }) => prints).join('\n');
        return followsCommands && `\n${outputs}\n`.includes(`\n${text}\n`);
      }
      // Config examples are checked by test/repository/docs.test.ts instead.
      if (language === 'json') return /"port"|"buckets": \{/.test(text);
      const file = RUN_ELSEWHERE[`${page.path} ${language}`];
      return file !== undefined && readFileSync(join(ROOT, file), 'utf8').includes(page.path);
    };
    const untested = blocks.filter(({ language, text }, index) => !isTested(language, text, index));
    expect(untested).toEqual([]);
    expect(page.text).not.toMatch(/^([ >]+```|~~~)/m);
  });

  if (!JOURNEY.some((path) => path === page.path)) testSteps(steps);
});

test('the tour shows the output of each command, and the French tour has the same commands', () => {
  const readSteps = (path: string) =>
    parseSteps(readPage(path).text).map(({ kind, text, prints }) => ({ kind, text, prints }));
  const steps = readSteps('docs/tour.md');
  expect(steps.filter(({ prints }) => prints === undefined)).toMatchObject([{ kind: 'interrupt' }]);
  expect(readSteps('docs/tour.fr.md')).toEqual(steps);
});
