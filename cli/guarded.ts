import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { isatty } from 'node:tty';
import type { Lock } from '../src/api/leader/lock-types.js';
import { RumeurError } from '../src/data/base/errors.js';

export const PASSED_ON = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR2'] as const;
/** So long a program may tidy up after its lock was lost, milliseconds. */
const GRACE_MS = 2_000;

/** As a shell reports it. */
export const exitCodeBy = (signal: NodeJS.Signals): number => 128 + constants.signals[signal];

/** Runs a program for no longer than a lock is held. @returns its exit code. @throws RumeurError `LOCK_LOST`, `ARGUMENT_INVALID` */
export async function runGuarded(lock: Lock, [program = '', ...args]: readonly string[]): Promise<number> {
  // In a group of its own, what a script has started ends with it. At a terminal it could then ask for no password.
  const detached = process.platform !== 'win32' && !isatty(0);
  const env = { ...process.env, RUMEUR_LOCK_TOKEN: String(lock.token) };
  const { signal: lost } = lock;
  lost.throwIfAborted();
  const child = spawn(program, args, { stdio: 'inherit', env, detached });
  const send = (signal: NodeJS.Signals): void => {
    try {
      if (detached && child.pid !== undefined) process.kill(-child.pid, signal);
      else child.kill(signal);
    } catch {
      // It has ended already.
    }
  };
  for (const signal of PASSED_ON) process.on(signal, send);
  lost.addEventListener('abort', () => {
    send('SIGTERM');
    setTimeout(send, GRACE_MS, 'SIGKILL');
  });
  const [code, signal] = (await once(child, 'exit').catch((cause: unknown) => {
    throw new RumeurError('ARGUMENT_INVALID', `cannot run ${program}: ${(cause as Error).message}`, {
      cause,
    });
  })) as [number | null, NodeJS.Signals];
  if (!lock.signal.aborted) return code ?? exitCodeBy(signal);
  send('SIGKILL');
  throw lost.reason;
}
