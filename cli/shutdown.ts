import { toRumeurError } from '../src/model/base/errors.js';
import { EXIT } from './exit-codes.js';
import { FORCED_EXIT_CODE, handleInterrupts } from './signals.js';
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
