import { toRumeurError } from '../src/model/base/errors.ts';
import { forceExit } from './exit.ts';
import { EXIT } from './exit-codes.ts';
import { formatError, printDiagnostic } from './output.ts';

/**
 * How long a peer may take to close. It allows for slow clients and slow links, and ends before
 * Docker kills the process after 10 seconds.
 */
const CLOSE_TIMEOUT_MS = 9_000;

/** The additional time that a temporary peer may spend on handing over its writes. */
let handoverMs = 0;

/** Extends the time limit for closing. Call it before the peer opens. */
export function allowHandover(ms: number): void {
  handoverMs = ms;
}

/** Resolves when a peer process should shut down: on a signal, or when one of `reasons` resolves. */
export async function waitForShutdown(...reasons: readonly Promise<unknown>[]): Promise<void> {
  exitOnUncaughtErrors();
  const interrupted = new Promise<void>((resolve) => {
    handleInterrupts({ onStop: resolve, onForce: () => forceExit(FORCED_EXIT_CODE) });
  });
  await Promise.race([interrupted, ...reasons]);
  exitWhenOverdue(handoverMs > 0 ? 'the handover may be incomplete' : 'acknowledged writes are safe');
}

/**
 * Starts a timer that forces the process to exit, because a disk or a link can hang.
 * @param outcome what that exit means for the user's data
 */
export function exitWhenOverdue(outcome: string): void {
  const ms = CLOSE_TIMEOUT_MS + handoverMs;
  setTimeout(() => {
    printDiagnostic(`rumeur: closing took longer than ${ms} ms; ${outcome}`);
    forceExit(EXIT.refused);
  }, ms);
}

/**
 * Exits on an uncaught error, because the peer's state is then unknown. On restart, the store runs its normal
 * crash recovery.
 */
function exitOnUncaughtErrors(): void {
  const end = (thrown: unknown): void => {
    printDiagnostic(formatError(toRumeurError(thrown)));
    if (thrown instanceof Error && thrown.stack !== undefined) printDiagnostic(thrown.stack);
    process.exit(1);
  };
  process.on('uncaughtException', end);
  process.on('unhandledRejection', end);
}

/** Two SIGINTs within this time count as one Ctrl-C, because both the terminal and npm send the signal. */
const SAME_INTERRUPT_MS = 300;

/**
 * The signals other than SIGINT that terminate a process by default. In order, they come from `kill`, a
 * closed terminal, Ctrl-Backslash, a nodemon restart, and Ctrl-Break on Windows.
 */
const TERMINATION_SIGNALS = ['SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR2', 'SIGBREAK'] as const;

export interface InterruptHandlers {
  /** Called on the first Ctrl-C or termination signal. */
  readonly onStop: () => void;
  /** Called on a second Ctrl-C. */
  readonly onForce: () => void;
}

/** Installs the signal handlers. `onStop` is called at most once. */
export function handleInterrupts({ onStop, onForce }: InterruptHandlers): void {
  let stoppedAt: number | undefined;
  const stop = (): void => {
    if (stoppedAt !== undefined) return;
    stoppedAt = performance.now();
    onStop();
  };
  for (const signal of TERMINATION_SIGNALS) process.on(signal, stop);
  process.on('SIGINT', () => {
    if (stoppedAt !== undefined && performance.now() - stoppedAt > SAME_INTERRUPT_MS) onForce();
    else stop();
  });
}

/** The exit code of a forced exit. Shells report the same code for a process killed by SIGINT. */
export const FORCED_EXIT_CODE = 130;
