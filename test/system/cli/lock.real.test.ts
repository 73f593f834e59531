import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { listFromPs } from '../../../cli/lock/process-table.ts';
import { LockedJob, startLoneLeader } from '../../tools/locked-job.ts';
import { CLI, Cluster, NODE, type TestPeer } from '../../tools/test-peer.ts';
import { requireProgram } from '../../tools/programs.ts';
import { Terminal } from '../../tools/terminal.ts';

const cluster = new Cluster();
const cleanups: (() => unknown)[] = [];
let peer: TestPeer;

beforeAll(async () => {
  peer = await startLoneLeader(cluster);
});
afterAll(async () => {
  for (const cleanup of cleanups) await cleanup();
  await cluster.stop();
});

/**
 * Runs the `lock` command in a pseudo-terminal. The shell stays alive after the command exits, like an
 * interactive shell. Otherwise SIGHUP would end the job.
 */
function lockAtTerminal(words: string): Terminal {
  const line = `"${NODE}" "${CLI}" "${peer.config}" lock ${words}; echo "exit code $?"; read line`;
  const terminal = new Terminal([requireProgram('script'), '-qec', line, '/dev/null'], cluster.folder);
  cleanups.push(() => terminal.kill());
  return terminal;
}

test('a program run by lock in a terminal can prompt on /dev/tty', async () => {
  const terminal = lockAtTerminal(`prompt -- sh -c 'echo name?; read name </dev/tty; echo "hello $name"'`);
  await terminal.waitForOutput('name?');
  terminal.child.stdin.write('Ada\n');
  await terminal.waitForOutput('exit code 0');
  expect(terminal.text).toContain('hello Ada');
});

test('losing the lock terminates all descendants of a program that runs in a terminal', async () => {
  const job = new LockedJob(cluster.folder, 'job');
  cleanups.push(() => job.kill());
  const terminal = lockAtTerminal(`job --ttl 3s -- sh ${job.script}`);
  await job.started();
  await peer.value('forceUnlock', 'job');
  await terminal.waitForOutput('exit code 4');
  expect(job.running()).toEqual([]);
});

test('the fallback for systems without /proc lists processes with ps', () => {
  requireProgram('ps');
  expect(listFromPs()).toContainEqual({
    pid: process.pid,
    parent: process.ppid,
    group: expect.any(Number),
    startedAt: expect.stringMatching(/\d\d:\d\d:\d\d/),
  });
});
