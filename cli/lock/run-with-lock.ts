import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { constants } from 'node:os';
import { isatty } from 'node:tty';
import type { Lock } from '../../src/contract/types/locks.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { ProcessTree, sendSignal } from './process-tree.ts';
import { startWatchdog } from './watchdog.ts';
import { printDiagnostic } from '../output.ts';

export const FORWARDED_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR2'] as const;

const SIGNAL_EXIT_CODE_BASE = 128;
/** The watchdog learns the lock's deadline this many times per TTL, and at least twice per second. */
const UPDATES_PER_TTL = 20;
const MAX_UPDATE_INTERVAL_MS = 500;
/** The watchdog acts this long before the deadline, because it must first scan the process table. */
const SCAN_MARGIN = { ttlFraction: 0.1, maxMs: 1_000 };

/** Returns the exit code that a shell reports for a process killed by this signal. */
export const getSignalExitCode = (signal: NodeJS.Signals): number =>
  SIGNAL_EXIT_CODE_BASE + constants.signals[signal];

/** The lease of a held lock. */
export interface LeaseClock {
  readonly ttlMs: number;
  /** Time until the leader may grant the lock to another client, in milliseconds. */
  readonly remainingMs: number;
}

/**
 * Runs a program while a lock is held. Resolves only after the program and its descendants have exited, so
 * the caller can then release the lock.
 * @param interrupted aborted if the command received a signal before the program started
 * @returns the exit code of the program
 * @throws RumeurError `LOCK_LOST`; `ARGUMENT_INVALID` if the program cannot be started
 */
export async function runWithLock(
  lock: Lock,
  lease: LeaseClock,
  [program = '', ...args]: readonly string[],
  interrupted: AbortSignal,
): Promise<number> {
  const marker = randomUUID();
  const watchdog = await startWatchdog(marker);
  const marginMs = Math.min(SCAN_MARGIN.maxMs, SCAN_MARGIN.ttlFraction * lease.ttlMs);
  const extend = (): void => watchdog.extend(lease.remainingMs - marginMs);
  const timer = setInterval(extend, Math.min(MAX_UPDATE_INTERVAL_MS, lease.ttlMs / UPDATES_PER_TTL));
  const tree = new ProcessTree(marker);
  try {
    interrupted.throwIfAborted();
    lock.signal.throwIfAborted();
    extend();
    const { pid, exited } = startProgram(program, args, {
      RUMEUR_FENCING_TOKEN: String(lock.fencingToken),
      // Append to the existing markers, so that an enclosing `lock` command can still find these processes.
      RUMEUR_LOCK_MARKERS: `${process.env['RUMEUR_LOCK_MARKERS'] ?? ''} ${marker}`.trim(),
    });
    if (pid !== undefined) {
      watchdog.track(pid);
      tree.track(pid);
    }
    const lost = once(lock.signal, 'abort').then(() => 'lock-lost' as const);
    const outcome = await Promise.race([exited, lost]);
    if (outcome === 'lock-lost') {
      // This process terminates the program itself, so the watchdog must not shorten the grace period.
      clearInterval(timer);
      watchdog.extend(lease.remainingMs);
    }
    const { found, survivors } = await tree.terminate(() => lease.remainingMs);
    if (survivors.length > 0) {
      printDiagnostic(`rumeur: cannot kill these processes of ${program}: ${survivors.join(', ')}`);
    } else if (outcome !== 'lock-lost' && found > 0) {
      const noun = found === 1 ? 'process' : 'processes';
      printDiagnostic(`rumeur: terminated ${found} ${noun} that ${program} left running`);
    }
    if (outcome === 'lock-lost' || lock.signal.aborted) throw lock.signal.reason;
    return outcome;
  } finally {
    clearInterval(timer);
    watchdog.stop();
  }
}

/** Starts the program and forwards signals to it. `exited` resolves with its exit code. */
function startProgram(
  program: string,
  args: readonly string[],
  variables: Readonly<Record<string, string>>,
): { pid: number | undefined; exited: Promise<number> } {
  // Do not detach an interactive program, because a detached process runs in a new session and loses the
  // terminal.
  const detached = process.platform !== 'win32' && !isatty(0);
  let child: ChildProcess;
  try {
    child = spawn(program, args, { stdio: 'inherit', env: { ...process.env, ...variables }, detached });
  } catch (cause) {
    // Node.js throws some errors, such as that for a batch file, and emits the others.
    throw createSpawnError(program, cause);
  }
  const forward = (signal: NodeJS.Signals): void => {
    // A negative pid signals the whole process group.
    if (detached && child.pid !== undefined) sendSignal(-child.pid, signal);
    else child.kill(signal);
  };
  for (const signal of FORWARDED_SIGNALS) process.on(signal, forward);
  const exited = once(child, 'exit').then(
    ([code, signal]) => (code as number | null) ?? getSignalExitCode(signal as NodeJS.Signals),
    (cause: unknown) => {
      throw createSpawnError(program, cause);
    },
  );
  return { pid: child.pid, exited };
}

function createSpawnError(program: string, cause: unknown): RumeurError {
  const message = `cannot run ${program}: ${(cause as Error).message}`;
  if (process.platform !== 'win32') return new RumeurError('ARGUMENT_INVALID', message, { cause });
  const hint =
    'put cmd /c before a batch file such as npm, or a shell command such as echo. If the lock is lost, the programs that cmd started keep running';
  return new RumeurError('ARGUMENT_INVALID', message, { cause, hint });
}
