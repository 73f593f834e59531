import { afterEach, expect, jest, test } from '@jest/globals';
import childProcess from 'node:child_process';
import type { Lock } from '../../../src/contract/types/locks.ts';

/** Node.js on Windows throws for a batch file, but emits the error for a missing program. */
function spawn(program: string): childProcess.ChildProcess {
  if (program.endsWith('.cmd')) throw new Error('spawn EINVAL');
  return childProcess.spawn(program);
}

const watchdog = { track: jest.fn(), extend: jest.fn(), stop: jest.fn() };
jest.unstable_mockModule('node:child_process', () => ({ ...childProcess, spawn }));
jest.unstable_mockModule('../../../cli/lock/watchdog.ts', () => ({ startWatchdog: () => watchdog }));
const { runWithLock } = await import('../../../cli/lock/run-with-lock.ts');

const { platform } = process;
afterEach(() => {
  Object.defineProperty(process, 'platform', { value: platform });
});

test.each(['no-such-program', 'npm.cmd'])('on Windows, the error for %s names cmd /c', async (program) => {
  Object.defineProperty(process, 'platform', { value: 'win32' });
  const { signal } = new AbortController();
  const running = runWithLock({ signal } as Lock, { ttlMs: 1000, remainingMs: 1000 }, [program], signal);
  await expect(running).rejects.toMatchObject({
    code: 'ARGUMENT_INVALID',
    hint: expect.stringContaining('cmd /c'),
  });
});
