import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { LockedJob, startLoneLeader } from '../../tools/locked-job.js';
import { CLI, Cluster, NODE, type TestPeer } from '../../tools/test-peer.js';
import { Terminal } from '../../tools/terminal.js';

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

  async function startJob(name: string, ttl: string, ending?: string): Promise<number> {
    job = new LockedJob(cluster.folder, name, ending);
    const words = ['lock', name, '--ttl', ttl, '--', 'sh', job.script];
    command = new Terminal([NODE, CLI, peer.config, ...words], cluster.folder);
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

  test('after the program exits', async () => {
    await startJob('exit', '10s', 'read line; exit 9');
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
