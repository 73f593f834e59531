import { setTimeout as sleep } from 'node:timers/promises';
import { type ErrorCode, RumeurError } from '../../model/base/errors.js';
import type { LockWish, Verdict } from '../../model/consensus/proposal.js';

export const LOCK_TTL_MS = 10_000;

export type Grant = NonNullable<Verdict['held']>;
export type Wish = Omit<LockWish, 'by'>;

/** The way to the locks of a bucket: in this process, or over a connection. Under the same id each may be asked again. */
export interface LockDoor {
  /** How long an answer may take, milliseconds. */
  readonly patienceMs: number;
  /** @throws `LOCKED` when it has waited as long as it would */
  lock(wish: Wish): Promise<Grant>;
  /** @throws `LOCK_LOST` */
  renew(name: string, id: string): Promise<unknown>;
  unlock(name: string, id: string): Promise<unknown>;
}

/** Between two tries, milliseconds. */
const AGAIN_MS = 50;
const UNANSWERED: readonly ErrorCode[] = ['OUTCOME_UNKNOWN', 'TIMEOUT', 'PEER_UNREACHABLE', 'CLOSED'];

/** Asks again, over elections and restarts, while `isWanted`. */
export async function insist<T>(ask: () => Promise<T>, isWanted: () => boolean): Promise<T> {
  for (;;)
    try {
      return await ask();
    } catch (error) {
      const mayPass = error instanceof RumeurError && (error.retryable || UNANSWERED.includes(error.code));
      if (mayPass && isWanted()) await sleep(AGAIN_MS);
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
