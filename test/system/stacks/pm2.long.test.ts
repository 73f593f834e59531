/** Runs the PM2 recipe of docs/guides/embed.md under load. The tests build on each other. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { exec } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { get, type IncomingMessage } from 'node:http';
import { delimiter, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { connect } from '../../../src/client/connect.ts';
import type { Database } from '../../../src/index.ts';
import { readOwner } from '../../integration/shared/shared-host.ts';
import { eventually } from '../../tools/eventually.ts';
import { parseCodeBlocks, readPage } from '../../tools/markdown.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { createUserProject, INSTALL_TIMEOUT_MS, type UserProject } from '../../tools/user-project.ts';

const WORKERS = 4;
const STORED_KEYS = 100_000;
const KEYS_PER_BATCH = 1_000;
const CONCURRENT_REQUESTS = 8;
const MAX_TAKEOVER_MS = 3_000;
const REQUEST_TIMEOUT_MS = 15_000;
const TEST_TIMEOUT_MS = 120_000;

const BLOCKS = parseCodeBlocks(readPage('docs/guides/embed.md'));
const readCode = (language: string): string =>
  BLOCKS.filter((block) => block.language === language)
    .map((block) => block.text)
    .join('\n');
const [START = '', RELOAD = '', STOP_AND_START = ''] = readCode('bash').split('\n');

let project: UserProject;
let db: Database;
let appPort = 0;
let peerPort = 0;
let lastRequestId = 0;
const acknowledged: string[] = [];

async function run(command: string): Promise<void> {
  const { directory } = project;
  const env = {
    ...process.env,
    PATH: [join(directory, 'node_modules/.bin'), process.env['PATH']].join(delimiter),
    PORT: String(appPort),
    PM2_HOME: join(directory, '.pm2'),
    // PM2 checks for updates on its first run unless it is discrete, and in its daemon unless that is disabled.
    PM2_DISCRETE_MODE: 'true',
    PM2_DISABLE_VERSION_CHECK: 'true',
  };
  await promisify(exec)(command, { cwd: directory, env });
}

function writeConfig(name: string): Promise<void> {
  const config = { name, port: peerPort, dataDir: 'data' };
  return writeFile(join(project.directory, 'rumeur.json'), JSON.stringify(config));
}

/** Writes a new key through the application, and returns a text that identifies the worker. */
async function write(): Promise<string> {
  const path = `/${++lastRequestId}`;
  const request = get({
    host: '127.0.0.1',
    port: appPort,
    path,
    agent: false,
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  });
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  const body = await text(response);
  if (response.statusCode !== 200) throw new Error(body);
  acknowledged.push(path);
  return body;
}

async function waitForWorkers(): Promise<string[]> {
  const workers = new Set<string>();
  await eventually('all workers respond', async () => {
    workers.add(await write());
    return workers.size >= WORKERS;
  });
  return [...workers];
}

/** Returns the errors of the requests that failed during `action`. */
async function underLoad(action: () => Promise<void>): Promise<string[]> {
  const failures: string[] = [];
  const done = new AbortController();
  const loops = Array.from({ length: CONCURRENT_REQUESTS }, async () => {
    while (!done.signal.aborted) await write().catch((error: unknown) => failures.push(String(error)));
  });
  await waitForWorkers()
    .then(action)
    .finally(() => done.abort());
  await Promise.all(loops);
  return failures;
}

async function expectNoLoss(): Promise<void> {
  const stored = new Set(await db.keys().toArray());
  expect(acknowledged.filter((key) => !stored.has(key))).toEqual([]);
  expect(stored.size).toBeGreaterThanOrEqual(STORED_KEYS + acknowledged.length);
}

beforeAll(async () => {
  project = await createUserProject(['pm2@7.1.5']);
  [appPort = 0, peerPort = 0] = await findFreePorts(2);
  await writeFile(join(project.directory, 'app.mjs'), readCode('javascript'));
  await writeConfig('before');
  await run(START);
  await waitForWorkers();
  db = await connect({ endpoints: [`127.0.0.1:${peerPort}`] });
  for (let first = 0; first < STORED_KEYS; first += KEYS_PER_BATCH) {
    await db.setMany(
      Array.from({ length: KEYS_PER_BATCH }, (_, i) => [`key:${first + i}`, 'x'.repeat(100)] as const),
    );
  }
}, INSTALL_TIMEOUT_MS);

afterAll(async () => {
  await run('pm2 kill');
  await project.remove();
  await db.close();
}, TEST_TIMEOUT_MS);

test(
  'pm2 reload replaces all workers without a crash or a failed request',
  async () => {
    const before = await waitForWorkers();
    expect(await underLoad(() => run(RELOAD))).toEqual([]);
    const after = await waitForWorkers();
    expect(after.filter((worker) => before.includes(worker))).toEqual([]);
    const log = await readFile(join(project.directory, '.pm2/pm2.log'), 'utf8');
    expect(log.match(/exited with code .*/g)).toEqual(
      Array(WORKERS).fill('exited with code [0] via signal [SIGINT]'),
    );
    await expectNoLoss();
    console.log(`pm2 reload: ${acknowledged.length} requests, none failed`);
  },
  TEST_TIMEOUT_MS,
);

test(
  'calls succeed within 3 s of a kill -9 of the owner, and no acknowledged write is lost',
  async () => {
    let takeoverMs = Infinity;
    const failures = await underLoad(async () => {
      const dataDir = join(project.directory, 'data');
      const { pid } = readOwner(dataDir);
      const killedAt = performance.now();
      process.kill(pid, 'SIGKILL');
      await eventually('another worker has the lock', () => readOwner(dataDir).pid !== pid);
      // node:cluster never serves a connection that it has passed to a dead worker, so try every worker.
      await Promise.any(Array.from({ length: WORKERS }, () => write()));
      takeoverMs = Math.round(performance.now() - killedAt);
      await waitForWorkers();
    });
    console.log(
      `kill -9 with ${STORED_KEYS} keys: calls succeed after ${takeoverMs} ms; ${failures.length} failed`,
    );
    await expectNoLoss();
    expect(takeoverMs).toBeLessThan(MAX_TAKEOVER_MS);
  },
  TEST_TIMEOUT_MS,
);

test(
  'a stop and a start deploy a changed config',
  async () => {
    await writeConfig('after');
    await run(STOP_AND_START);
    await waitForWorkers();
    expect(await db.status()).toMatchObject({ name: 'after' });
    await expectNoLoss();
  },
  TEST_TIMEOUT_MS,
);
