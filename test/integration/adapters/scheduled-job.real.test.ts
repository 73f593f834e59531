/** Runs the scheduled job recipe of docs/guides/transactions.md in real processes. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { readPage, ROOT } from '../../tools/markdown.ts';
import { openVoters } from '../../tools/voters.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const GUIDE = readPage('docs/guides/transactions.md').text;
/** The source of `runIfDue`, up to the first closing brace that is not indented. */
const RECIPE = /^async function runIfDue.*?^}$/ms.exec(GUIDE)?.[0] ?? '';

/**
 * Runs one tick for each message. The message sets the clock of the recipe, and selects how the job ends. The
 * worker reports the periods that it starts, and the end of each tick.
 */
const WORKER = `
  import { connect } from 'rumeur/client';
  const Date = {};
  ${RECIPE}
  const db = await connect(process.argv[1]);
  process.on('message', async ({ name, now, ending }) => {
    Date.now = () => now;
    await runIfDue(db, name, 1000, async ({ period }) => {
      process.send({ period });
      if (ending === 'hang') await new Promise(() => {});
      if (ending === 'throw') throw new Error('the job failed');
    }).catch(() => {});
    process.send({});
  });
  process.send({});`;

const fixture = new PeerFixture();
let peers: Peer[] = [];
const workers: ChildProcess[] = [];
let started: number[] = [];

beforeAll(async () => {
  peers = await openVoters(fixture);
  for (const { url } of peers) {
    const args = ['--input-type=module', '--eval', WORKER, url];
    workers.push(
      spawn(process.execPath, args, { cwd: ROOT, stdio: ['ignore', 'inherit', 'inherit', 'ipc'] }),
    );
  }
  await Promise.all(workers.map((worker) => once(worker, 'message')));
});
afterAll(async () => {
  for (const worker of workers) worker.kill('SIGKILL');
  await fixture.close();
});

function tick(index: number, name: string, now: number, ending = 'return'): Promise<void> {
  const worker = workers[index] as ChildProcess;
  return new Promise((resolve) => {
    const onMessage = ({ period }: { period?: number }): void => {
      if (period !== undefined) {
        started.push(period);
        return;
      }
      worker.off('message', onMessage);
      resolve();
    };
    worker.on('message', onMessage);
    worker.send({ name, now, ending });
  });
}

test('each period runs once, although the processes tick together, late, or with skewed clocks', async () => {
  await Promise.all([0, 1, 2].map((index) => tick(index, 'report', 1000)));
  await tick(1, 'report', 1500);
  await tick(2, 'report', 2001);
  await tick(0, 'report', 1999);
  await tick(1, 'report', 2002);
  expect(started).toEqual([1, 2]);
});

test('another process repeats a job that has failed, or whose process was killed', async () => {
  started = [];
  await tick(0, 'backup', 1000, 'throw');
  void tick(0, 'backup', 1000, 'hang');
  await eventually('the job has started again', () => started.length === 2);
  await tick(1, 'backup', 1000);
  expect(started).toEqual([1, 1]);
  workers[0]?.kill('SIGKILL');
  const tickOthers = () => Promise.all([tick(1, 'backup', 1000), tick(2, 'backup', 1000)]);
  const options = { withinMs: 40_000, everyMs: 200 };
  await eventually('the lock has expired', () => tickOthers().then(() => started.length > 2), options);
  await tickOthers();
  expect(started).toEqual([1, 1, 1]);
});
