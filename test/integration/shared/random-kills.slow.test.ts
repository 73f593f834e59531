import { afterAll, expect, test } from '@jest/globals';
import type { ChildProcess } from 'node:child_process';
import { Random } from '../../../src/model/base/random.ts';
import { eventually } from '../../tools/eventually.ts';
import { isLong } from '../../tools/long.ts';
import { readOwner, SharedHost, stopWorker } from './shared-host.ts';

const SEED = 42;
const ROUNDS = isLong ? 12 : 8;
const host = new SharedHost();
afterAll(() => host.remove());

/** The last result of each worker. A worker exits with an error if a call fails or a result is wrong. */
const counts = new Map<ChildProcess, number>();
const getCount = (worker: ChildProcess): number => counts.get(worker) ?? 0;
const listRunning = (): ChildProcess[] => [...counts.keys()].filter(({ killed }) => !killed);

async function startCounting(): Promise<void> {
  const worker = await host.startWorker();
  counts.set(worker, 0);
  worker.on('message', (count: number) => counts.set(worker, count));
  worker.send('count');
}

async function waitForIncrements(amount: number): Promise<void> {
  for (const worker of listRunning()) {
    const goal = getCount(worker) + amount;
    await eventually(`process ${worker.pid} counts`, () => getCount(worker) >= goal);
  }
}

test('increments with idempotency keys count exactly once while workers end at random', async () => {
  const random = Random.fromNumber(SEED);
  await Promise.all([startCounting(), startCounting(), startCounting()]);
  for (let round = 0; round < ROUNDS; round++) {
    await waitForIncrements(random.integer(1, 30));
    // A second victim ends in the middle of its takeover.
    const victims = random.integer(1, 2);
    for (let i = 0; i < victims; i++) {
      const findOwner = () => listRunning().find(({ pid }) => pid === readOwner(host.dataDir).pid);
      const owner = (await eventually('a worker has the lock', findOwner)) as ChildProcess;
      const isGraceful = random.integer(1, 3) === 1;
      await stopWorker(owner, isGraceful ? 'SIGINT' : 'SIGKILL');
      expect(owner.exitCode).toBe(isGraceful ? 0 : null);
    }
    await Promise.all(Array.from({ length: victims }, startCounting));
  }
  await waitForIncrements(1);
  await Promise.all(listRunning().map((worker) => stopWorker(worker, 'SIGKILL')));
  const db = await host.open();
  const hits = db.bucket<number>('hits');
  for (const [{ pid }, acknowledged] of counts) {
    expect(await hits.get(String(pid))).toBeGreaterThanOrEqual(acknowledged);
  }
}, 180_000);
