import { Buffer } from 'node:buffer';
import { randomUUID } from 'node:crypto';
import { RumeurError } from '../../model/base/errors.js';
import {
  type LeaderCommand,
  type LockInfo,
  MAX_LOCK_NAME_BYTES,
  type LockCommand,
  type CommandResult,
} from '../../model/consensus/proposal.js';
import { whenAborted } from '../../contract/abort.js';
import { checkString } from '../../contract/values.js';
import { locked, lockLost, retryWhile } from '../../contract/lock-retry.js';
import type { LockState } from '../../contract/types/locks.js';

type Grant = NonNullable<CommandResult['held']>;
type Wish = Omit<LockCommand, 'by'>;

interface Proposer {
  readonly defaultTimeoutMs: number;
  readonly isClosed: boolean;
  propose(command: LeaderCommand, withinMs?: number): Promise<CommandResult>;
}

/** The locks of one bucket, at any peer: a follower hands these deeds to its leader whatever its config says. */
export class BucketLocks {
  readonly patienceMs: number;
  readonly #proposer: Proposer;
  readonly #peerName: string;

  /** @param peerName what people call this peer */
  constructor(proposer: Proposer, peerName: string) {
    this.patienceMs = proposer.defaultTimeoutMs;
    this.#proposer = proposer;
    this.#peerName = peerName;
  }

  async lock(wish: Wish): Promise<Grant> {
    const command = { do: 'lock', ...wish, by: this.#peerName } as const;
    const { held } = await this.#proposer.propose(command, wish.waitMs + this.patienceMs);
    if (held) return held;
    throw locked(wish.name);
  }

  /**
   * Like `lock`, for a remote client that sends one request: retries across elections and keeps its place.
   * @param disconnected removes this request from the queue when aborted. It never releases a granted lock,
   * because the client may have reconnected and be using the lock under the same id.
   */
  async wait(wish: Wish, disconnected?: AbortSignal): Promise<Grant> {
    const since = performance.now();
    const elapsedMs = (): number => performance.now() - since;
    const requestId = randomUUID();
    // If the leader is unreachable, it has dropped the waiter together with the link.
    const cancel = (): void =>
      void this.#proposer.propose({ do: 'cancelWait', name: wish.name, requestId }).catch(() => undefined);
    const forget = disconnected && whenAborted(disconnected, cancel);
    const ask = (): Promise<Grant> => {
      if (disconnected?.aborted === true) throw locked(wish.name);
      const [waitMs, waitedMs] = [Math.max(0, wish.waitMs - elapsedMs()), wish.waitedMs + elapsedMs()];
      return this.lock({ ...wish, requestId, waitMs, waitedMs });
    };
    return retryWhile(
      ask,
      () => !this.#proposer.isClosed && elapsedMs() < Math.max(wish.waitMs, this.patienceMs),
    ).finally(forget);
  }

  async renew(name: string, id: string): Promise<Grant> {
    const { held } = await this.#proposer.propose({ do: 'renew', name, id });
    if (held) return held;
    throw lockLost(name, 'it is not held under this id');
  }

  /** @returns whether it was held under this id */
  async unlock(name: string, id: string): Promise<boolean> {
    return (await this.#proposer.propose({ do: 'unlock', name, id })).held !== undefined;
  }

  /** Releases the lock for all holders, and returns them. */
  async forceUnlock(name: string): Promise<readonly LockInfo[]> {
    return (await this.#proposer.propose({ do: 'forceUnlock', name })).locks ?? [];
  }

  async query(): Promise<LockState> {
    const { locks = [] } = await this.#proposer.propose({ do: 'locks' });
    return {
      held: locks.filter(({ fencingToken }) => fencingToken !== undefined),
      pending: locks.filter(({ fencingToken }) => fencingToken === undefined),
    };
  }
}

/** @throws `ARGUMENT_INVALID` */
export function parseLockIdentifier(given: unknown, what: 'name' | 'id'): string {
  checkString(given, `the ${what} of a lock`);
  if (given !== '' && given.isWellFormed() && Buffer.byteLength(given) <= MAX_LOCK_NAME_BYTES) return given;
  throw new RumeurError(
    'ARGUMENT_INVALID',
    `the ${what} of a lock is Unicode of 1 to ${MAX_LOCK_NAME_BYTES} bytes`,
  );
}
