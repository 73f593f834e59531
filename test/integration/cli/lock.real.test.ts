import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { LockedJob, startLoneLeader } from '../../tools/locked-job.ts';
import { CLI, Cluster, NODE, type TestPeer } from '../../tools/test-peer.ts';
import { Terminal } from '../../tools/terminal.ts';

/** Delays each scan of the processes' environments by more than the last 5% of a TTL of 10 s. */
const SLOW_SCAN = `const fs = require('fs');
const { readFileSync } = fs;
fs.readFileSync = (path, options) => {
  if (path === '/proc/1/environ') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 650);
  return readFileSync(path, options);
};
require('module').syncBuiltinESMExports();`;

const cluster = new Cluster();
let peer: TestPeer;

beforeAll(async () => {
  peer = await startLoneLeader(cluster);
});
afterAll(() => cluster.stop());

// The `lock` command finds daemons by reading their environment variables, which is only possible on Linux.
const describeOnLinux = process.platform === 'linux' ? describe : describe.skip;

describeOnLinux('no process of the locked job is still running when the lock is granted again', () => {
  let job: LockedJob;
  let command: Terminal;

  async function startJob(
    name: string,
    ttl: string,
    { ending = 'wait', nodeOptions = '' } = {},
  ): Promise<number> {
    job = new LockedJob(cluster.folder, name, ending);
    const words = ['lock', name, '--ttl', ttl, '--', 'sh', job.script];
    const node = ['env', `NODE_OPTIONS=${nodeOptions}`, NODE];
    command = new Terminal([...node, CLI, peer.config, ...words], cluster.folder);
    await job.started();
    return command.child.pid ?? NaN;
  }

  async function listRunningAtNextGrant(name: string): Promise<number[]> {
    await peer.value('lock', name, { timeoutMs: 15_000 });
    return job.running();
  }

  afterEach(async () => {
    job.kill();
    await command.kill();
  });

  test.each(['SIGKILL', 'SIGSTOP'])("after %s to the command's process group", async (signal) => {
    const processGroup = await startJob(signal, '3s');
    process.kill(-processGroup, signal);
    expect(await listRunningAtNextGrant(signal)).toEqual([]);
  });

  test('after SIGSTOP, on a machine where a scan of the processes is slow', async () => {
    writeFileSync(join(cluster.folder, 'slow-scan.cjs'), SLOW_SCAN);
    const processGroup = await startJob('slow', '10s', { nodeOptions: '--require ./slow-scan.cjs' });
    process.kill(-processGroup, 'SIGSTOP');
    expect(await listRunningAtNextGrant('slow')).toEqual([]);
  });

  test('after the program exits', async () => {
    await startJob('exit', '10s', { ending: 'read line; exit 9' });
    command.child.stdin.end('\n');
    expect(await listRunningAtNextGrant('exit')).toEqual([]);
    expect(await command.ended).toMatchObject({ code: 9, stderr: expect.stringContaining('3 processes') });
  });
});

test('--wait limits the wait, and forceUnlock frees the lock', async () => {
  const printToken = [NODE, '-p', 'process.env.RUMEUR_FENCING_TOKEN'];
  const args = [NODE, CLI, peer.config, 'lock', 'stuck', '--wait', '200ms', '--', ...printToken];
  const lock = (): Terminal['ended'] => new Terminal(args, cluster.folder).ended;
  const { fencingToken } = (await peer.value('lock', 'stuck', { ttlMs: 3_600_000 })) as {
    fencingToken: number;
  };
  expect(await lock()).toMatchObject({ code: 4, stdout: '', stderr: expect.stringContaining('LOCKED') });
  expect(await peer.cli('forceUnlock', 'stuck')).toMatchObject({
    code: 0,
    stdout: `released: token ${fencingToken}, held through leader\n`,
  });
  expect(await peer.cli('forceUnlock', 'stuck')).toMatchObject({ code: 1 });
  const granted = await lock();
  expect(Number(granted.stdout)).toBeGreaterThan(fencingToken);
});
