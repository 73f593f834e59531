/** A reload of an application mixes processes of the last release and of the current build on one shared peer. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { type Build, CURRENT_BUILD } from '../build.ts';
import { buildLastRelease } from '../build-release.ts';
import { PATIENT, SampleCluster } from '../sample/sample-cluster.ts';

type Call = (name: string, ...args: unknown[]) => Promise<unknown>;

const RELEASE = buildLastRelease();
const children: ChildProcess[] = [];
let cluster: SampleCluster;

beforeEach(() => {
  cluster = new SampleCluster();
});
afterEach(async () => {
  const running = children.splice(0).filter((child) => child.kill('SIGKILL'));
  await Promise.all(running.map((child) => once(child, 'exit')));
  await cluster.stop();
});

async function readOutcome(child: ChildProcess): Promise<unknown> {
  const signal = AbortSignal.timeout(PATIENT.withinMs);
  const [outcome] = (await once(child, 'message', { signal })) as [{ result?: unknown; error?: string }];
  if (outcome.error !== undefined) throw new Error(outcome.error);
  return outcome.result;
}

async function startWorker(build: Build, config: object): Promise<Call> {
  const args = [build.locate('index'), JSON.stringify(config)];
  const child = fork(join(import.meta.dirname, 'shared-worker.mjs'), args, {
    cwd: cluster.folder,
    execArgv: [],
  });
  children.push(child);
  await readOutcome(child);
  return (...call) => {
    child.send(call);
    return readOutcome(child);
  };
}

async function buildConfig(setup: string): Promise<object> {
  const buckets = { locks: { policy: 'leader', voters: 1 } };
  const common = { dataDir: './data', buckets, log: { level: 'silent' } };
  if (setup === 'no port') return common;
  const [port] = await findFreePorts(1);
  return setup === 'a port' ? { ...common, port } : { ...common, port, cluster: { secretFile: 'secret' } };
}

async function expectSameData(writer: Call, reader: Call, key: string): Promise<void> {
  await writer('set', `viewed:${key}`, key);
  expect(await reader('get', `viewed:${key}`)).toBe(key);
  await eventually('the view has the key', async () => (await reader('readView', `viewed:${key}`)) === key);
}

test.each(['no port', 'a port', 'a secret'])(
  'old and new workers take over from each other, with %s',
  async (setup) => {
    const config = await buildConfig(setup);
    const oldOwner = await startWorker(RELEASE, config);
    const newWorker = await startWorker(CURRENT_BUILD, config);
    await expectSameData(oldOwner, newWorker, 'from the old owner');
    expect(await newWorker('incr', 'count')).toBe(1);
    const bound = { bucket: 'locks', min: 0 };
    expect(await newWorker('decrement', bound)).toBe('INVALID_STATE');
    expect(await newWorker('decrement', { ...bound, clamp: true })).toBe(0);
    expect(await newWorker('saveAndRenew', 'session')).toBe(true);

    await oldOwner('close');
    expect(await newWorker('incr', 'count')).toBe(2);
    const oldWorker = await startWorker(RELEASE, config);
    await expectSameData(newWorker, oldWorker, 'from the new owner');
    await expectSameData(oldWorker, newWorker, 'from the old worker');
    expect(await oldWorker('incr', 'count')).toBe(3);
    expect(await oldWorker('decrement', bound)).toBe(0);
    expect(await newWorker('decrement', bound)).toBe('OUT_OF_BOUNDS');

    await newWorker('close');
    expect(await oldWorker('incr', 'count')).toBe(4);
    expect(await oldWorker('get', 'viewed:from the new owner')).toBe('from the new owner');
  },
  180_000,
);
