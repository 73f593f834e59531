/** What the peer and the client share about locks: the default TTL, the errors and the retry rule. */
import { type ErrorCode, RumeurError } from '../model/base/errors.js';

export const LOCK_TTL_MS = 10_000;

/** Between two tries, milliseconds. */
const RETRY_DELAY_MS = 50;
const UNANSWERED: readonly ErrorCode[] = ['OUTCOME_UNKNOWN', 'TIMEOUT', 'PEER_UNREACHABLE', 'CLOSED'];

/** Repeats a request across elections and restarts while `isWanted`. A lock id makes that safe. */
export async function retryWhile<T>(ask: () => Promise<T>, isWanted: () => boolean): Promise<T> {
  for (;;)
    try {
      return await ask();
    } catch (error) {
      const mayPass = error instanceof RumeurError && (error.retryable || UNANSWERED.includes(error.code));
      if (mayPass && isWanted()) await new Promise((resolve) => setTimeout(resolve, RETRY_DELAY_MS));
      if (!mayPass || !isWanted()) throw error;
    }
}

export const locked = (name: string): RumeurError =>
  new RumeurError('LOCKED', `somebody else holds the lock ${JSON.stringify(name)}`, {
    hint: 'wait for longer; locks tells who has it',
  });

export const lockLost = (name: string, why: string): RumeurError =>
  new RumeurError('LOCK_LOST', `the lock ${JSON.stringify(name)} may be somebody else's: ${why}`, {
    hint: 'stop what it guards, and ask for it anew',
  });
