import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { LockedJob, startLoneLeader } from '../../tools/locked-job.js';
import { CLI, Cluster, NODE, type TestPeer } from '../../tools/peer-process.js';
import { Terminal } from '../../tools/terminal.js';

const cluster = new Cluster();
let peer: TestPeer;

beforeAll(async () => {
  peer = await startLoneLeader(cluster);
});
afterAll(() => cluster.stop());

// The `lock` command finds daemons by reading their environment variables, which is only possible on Linux.
(process.platform === 'linux' ? describe : describe.skip)(
  'no process of the locked job is still running when the lock is granted again',
  () => {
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
      process.kill(-(await startJob(signal, '3s')), signal);
      expect(await listRunningAtNextGrant(signal)).toEqual([]);
    });

    test('after the program exits', async () => {
      await startJob('exit', '10s', 'read line; exit 9');
      command.child.stdin.end('\n');
      expect(await listRunningAtNextGrant('exit')).toEqual([]);
      expect(await command.ended).toMatchObject({ code: 9, stderr: expect.stringContaining('3 processes') });
    });
  },
);

test('--wait limits the wait, and forceUnlock frees the lock', async () => {
  const run = [NODE, '-p', 'process.env.RUMEUR_FENCING_TOKEN'];
  const lock = (): Terminal['ended'] =>
    new Terminal([NODE, CLI, peer.config, 'lock', 'stuck', '--wait', '200ms', '--', ...run], cluster.folder)
      .ended;
  const { fencingToken } = (await peer.value('lock', 'stuck', { ttlMs: 3_600_000 })) as {
    fencingToken: number;
  };
  expect(await lock()).toMatchObject({ code: 4, stdout: '', stderr: expect.stringContaining('LOCKED') });
  expect(await peer.cli('forceUnlock', 'stuck')).toMatchObject({
    code: 0,
    stdout: `released: token ${fencingToken}, held through leader\n`,
  });
  expect(await peer.cli('forceUnlock', 'stuck')).toMatchObject({ code: 1 });
  expect(Number((await lock()).stdout)).toBeGreaterThan(fencingToken);
});
