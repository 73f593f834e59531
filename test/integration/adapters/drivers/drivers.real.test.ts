/** The drivers in examples/drivers, which import the built package. */
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { type ChildProcess, execFile, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { withTestCluster } from '../../../tools/cluster-name.ts';
import { eventually, eventuallyPasses } from '../../../tools/eventually.ts';
import { findFreePorts } from '../../../tools/ports.ts';

jest.setTimeout(120_000);

const resolveFile = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

test('the emitter passes the test suite of mqemitter', async () => {
  const args = ['--test-reporter=tap', resolveFile('mqemitter-suite.mjs')];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  expect(stdout).toMatch(/^# pass [1-9]\d+\n# fail 0\n# cancelled 0$/m);
});

describe('on three processes', () => {
  const folder = mkdtempSync(join(tmpdir(), 'rumeur-drivers-'));
  let workers: [ChildProcess, ChildProcess, ChildProcess];

  async function ask(worker: ChildProcess, ...command: unknown[]): Promise<unknown> {
    worker.send(command);
    const [{ reply }] = (await once(worker, 'message')) as [{ reply: unknown }];
    return reply;
  }

  beforeAll(async () => {
    const ports = await findFreePorts(3);
    const buckets = { exact: { policy: 'leader' }, approximate: { policy: 'counter' } } as const;
    workers = ports.map((port) => {
      const dataDir = join(folder, String(port));
      const config = withTestCluster({ port, peers: ports, buckets, dataDir, log: { level: 'silent' } });
      return fork(resolveFile('worker.mjs'), [JSON.stringify(config)], {
        execArgv: [],
        serialization: 'advanced',
      });
    }) as typeof workers;
    await Promise.all(workers.map((worker) => once(worker, 'message')));
    for (const worker of workers) {
      await eventually('the peer has both links', async () => (await ask(worker, 'countLinks')) === 2);
    }
  });
  afterAll(async () => {
    const exits = workers.map((worker) => once(worker, 'exit'));
    for (const worker of workers) worker.kill('SIGKILL');
    await Promise.all(exits);
    rmSync(folder, { recursive: true, force: true });
  });

  test('a matching message reaches each process once, with its binary payload', async () => {
    await ask(workers[0], 'emit', { topic: 'sensors/1/humidity', payload: 'unwanted' });
    await ask(workers[0], 'emit', { topic: 'sensors/1/temperature', payload: Buffer.from('21') });
    for (const worker of workers) {
      await eventuallyPasses('the message has arrived', async () => {
        const received = (await ask(worker, 'received')) as { topic: string; payload: Buffer }[];
        const texts = received.map(({ topic, payload }) => `${topic} ${payload.toString()}`);
        expect(texts).toEqual(['sensors/1/temperature 21']);
      });
    }
  });

  test('a leader bucket admits exactly the limit', async () => {
    let admitted = 0;
    const consumeAll = async (worker: ChildProcess): Promise<void> => {
      for (let i = 0; i < 10; i++) {
        const { allowed } = (await ask(worker, 'limit', 'exact', 'consume', 'ada')) as { allowed: boolean };
        if (allowed) admitted++;
      }
    };
    await Promise.all(workers.map(consumeAll));
    expect(admitted).toBe(10);
  });

  test.each(['exact', 'approximate'])(
    'the processes share points and blocks in the bucket %s',
    async (bucket) => {
      const [first, second, third] = workers;
      const waitFor = (worker: ChildProcess, result: object | null): Promise<unknown> =>
        eventuallyPasses('the counter has replicated', async () => {
          expect(await ask(worker, 'limit', bucket, 'get', 'bob')).toMatchObject({ result });
        });
      expect(await ask(first, 'limit', bucket, 'consume', 'bob', 4)).toMatchObject({
        result: { remainingPoints: 6, isFirstInDuration: true, msBeforeNext: expect.closeTo(600_000, -5) },
      });
      await waitFor(second, { consumedPoints: 4 });
      await ask(second, 'limit', bucket, 'block', 'bob', 3000);
      await waitFor(third, { consumedPoints: 11, msBeforeNext: expect.closeTo(3_000_000, -5) });
      expect(await ask(third, 'limit', bucket, 'consume', 'bob')).toMatchObject({ allowed: false });
      expect(await ask(third, 'limit', bucket, 'delete', 'bob')).toMatchObject({ result: true });
      await waitFor(first, null);
    },
  );
});
