import { toRumeurError } from '../src/model/base/errors.js';
import { EXIT } from './exit-codes.js';
import { formatError, printDiagnostic } from './output.js';

/** The contract is two seconds; whoever stops us may kill soon after. */
const CLOSE_TIMEOUT_MS = 2000;

/** For a process that is a peer: resolves when it is to close, by a signal or for one of the other reasons. */
export async function waitForShutdown(...reasons: readonly Promise<unknown>[]): Promise<void> {
  exitOnUncaughtErrors();
  const interrupted = new Promise<void>((resolve) => {
    handleInterrupts({ onStop: resolve, onForce: () => process.exit(FORCED_EXIT_CODE) });
  });
  await Promise.race([interrupted, ...reasons]);
  exitWhenOverdue();
}

/** Whatever hangs, a file system at the opening or a peer at the goodbye, does not hold the process. */
function exitWhenOverdue(): void {
  setTimeout(() => {
    printDiagnostic(`rumeur: closing took longer than ${CLOSE_TIMEOUT_MS} ms; what was acknowledged is safe`);
    process.exit(EXIT.refused);
  }, CLOSE_TIMEOUT_MS);
}

/** A peer in an unknown state must not go on; the store takes it for a crash. */
function exitOnUncaughtErrors(): void {
  const end = (thrown: unknown): void => {
    printDiagnostic(formatError(toRumeurError(thrown)));
    if (thrown instanceof Error && thrown.stack !== undefined) printDiagnostic(thrown.stack);
    process.exit(1);
  };
  process.on('uncaughtException', end);
  process.on('unhandledRejection', end);
}

/** npm passes a Ctrl-C on to what the terminal has signalled already: two signals, one Ctrl-C. */
const SAME_INTERRUPT_MS = 300;

/**
 * What else ends a process that does not care: `kill`, the terminal that is closed, Ctrl-\\, a supervisor that restarts
 * (nodemon), and on Windows Ctrl-Break.
 */
const TERMINATION_SIGNALS = ['SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR2', 'SIGBREAK'] as const;

export interface InterruptHandlers {
  /** The first Ctrl-C, or another signal that ends processes. */
  readonly onStop: () => void;
  /** A second Ctrl-C from someone who does not want to wait. */
  readonly onForce: () => void;
}

/** Calls `onStop` once, whatever else arrives. */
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

/** The exit code of a forced end, as a shell reports a death by SIGINT. */
export const FORCED_EXIT_CODE = 130;
