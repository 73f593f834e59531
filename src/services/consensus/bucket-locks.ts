import { Buffer } from 'node:buffer';
import { randomUUID } from 'node:crypto';
import {
  type LeaderCommand,
  MAX_LOCK_NAME_BYTES,
  type LockCommand,
  type CommandResult,
} from '../../model/consensus/leader-command-types.ts';
import type { LockInfo } from '../../model/consensus/lock-info.ts';
import { invalidArgument, type RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { whenAborted } from '../../plumbing/async/abort.ts';
import { checkString } from '../../contract/key-value-validation.ts';
import { lockedError, lockLostError, retryWhile } from '../../contract/lock-retry.ts';
import type { LockState } from '../../contract/types/locks.ts';

type Grant = NonNullable<CommandResult['held']>;
type LockRequest = Omit<LockCommand, 'by'>;

interface Proposer {
  readonly defaultTimeoutMs: number;
  readonly isClosed: boolean;
  readonly isLeaderReady: boolean;
  readonly copyError: RumeurError | undefined;
  waitForLeader(waitMs: number): Promise<void>;
  propose(command: LeaderCommand, withinMs?: number): Promise<CommandResult>;
}

/**
 * The locks of one bucket, usable on any peer. A follower always forwards lock commands to the leader,
 * regardless of the bucket's `forward` setting.
 */
export class BucketLocks {
  readonly #proposer: Proposer;
  readonly #peerName: string;
  /** Has a function for each waiting request, which cancels it. */
  readonly #waits = new Set<() => void>();

  /** @param peerName the name of this peer */
  constructor(proposer: Proposer, peerName: string) {
    this.#proposer = proposer;
    this.#peerName = peerName;
  }

  async lock(request: LockRequest): Promise<Grant> {
    const command = { do: 'lock', ...request, by: this.#peerName } as const;
    const { held } = await this.#proposer.propose(command, request.waitMs + this.#proposer.defaultTimeoutMs);
    if (held) return held;
    throw lockedError(request.name);
  }

  /**
   * Like `lock`, but retries across leader elections on behalf of a remote client. The client keeps its
   * position in the queue.
   * @param disconnected when aborted, removes this request from the queue. It never releases a granted lock,
   *   because the client may have reconnected and may be using the lock under the same id.
   * @param leaderWaitMs if set, the request fails after this time without a leader, and the client repeats it
   */
  async wait(request: LockRequest, disconnected?: AbortSignal, leaderWaitMs?: number): Promise<Grant> {
    const since = performance.now();
    const elapsedMs = (): number => performance.now() - since;
    const requestId = randomUUID();
    // Errors can be ignored. If the leader is unreachable, it has already removed this request from the
    // lock's queue, which it does when the link closes.
    const cancel = (): void => {
      this.#proposer.propose({ do: 'cancelWait', name: request.name, requestId }).catch(() => undefined);
    };
    const removeListener = disconnected && whenAborted(disconnected, cancel);
    // A request that does not wait for the lock still waits for a leader.
    const limitMs = request.waitMs || this.#proposer.defaultTimeoutMs;
    let isLeaderMissing = false;
    const attempt = async (): Promise<Grant> => {
      if (!this.#proposer.isLeaderReady) {
        const remainingMs = Math.max(0, limitMs - elapsedMs());
        isLeaderMissing = true;
        await this.#proposer.waitForLeader(Math.min(remainingMs, leaderWaitMs ?? Infinity));
      }
      isLeaderMissing = false;
      // A `cancelWait` that was sent before this attempt would not remove it from the queue.
      if (disconnected?.aborted || this.#proposer.isClosed) throw lockedError(request.name);
      const waitMs = Math.max(0, request.waitMs - elapsedMs());
      const waitedMs = request.waitedMs + elapsedMs();
      return this.lock({ ...request, requestId, waitMs, waitedMs });
    };
    const mayRetry = (): boolean => {
      if (isLeaderMissing && leaderWaitMs !== undefined) return false;
      return !this.#proposer.isClosed && elapsedMs() < limitMs;
    };
    this.#waits.add(cancel);
    try {
      return await retryWhile(attempt, mayRetry);
    } catch (thrown) {
      const { code } = toRumeurError(thrown);
      if (code !== 'LOCKED' && code !== 'NOT_LEADER') throw thrown;
      // The lock was not granted. If the copy is leaving, its error makes the router ask a new holder.
      throw this.#proposer.copyError ?? thrown;
    } finally {
      this.#waits.delete(cancel);
      removeListener?.();
    }
  }

  /** Call it when the copy starts leaving. The handover and later calls would otherwise wait for the locks. */
  cancelWaits(): void {
    for (const cancel of this.#waits) cancel();
  }

  async renew(name: string, id: string): Promise<Grant> {
    const { held } = await this.#proposer.propose({ do: 'renew', name, id });
    if (held) return held;
    throw lockLostError(name, 'it is not held under this id');
  }

  /** @returns whether the lock was held under this id */
  async unlock(name: string, id: string): Promise<boolean> {
    const { held } = await this.#proposer.propose({ do: 'unlock', name, id });
    return held !== undefined;
  }

  /** Releases the lock for all holders, and returns the former holders. */
  async forceUnlock(name: string): Promise<readonly LockInfo[]> {
    const { locks } = await this.#proposer.propose({ do: 'forceUnlock', name });
    return locks ?? [];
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
export function parseLockIdentifier(text: unknown, field: 'name' | 'id'): string {
  checkString(text, `the ${field} of a lock`);
  const hasValidLength = text !== '' && Buffer.byteLength(text) <= MAX_LOCK_NAME_BYTES;
  if (hasValidLength && text.isWellFormed()) return text;
  throw invalidArgument(`the ${field} of a lock must be valid Unicode of 1 to ${MAX_LOCK_NAME_BYTES} bytes`);
}
