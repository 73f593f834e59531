import type { PeerId } from '../base/ids.ts';
import type { StepResult, TransactionCommand } from '../transactions/transaction-types.ts';
import type { IncrementOp, PatchOp, PutOp, TouchOp } from '../write-op.ts';
import type { OpResultRow } from './op-result-row.ts';
import type { LockInfo, LockMode } from './lock-info.ts';

export type { OpResultRow };

/** Adds members to a set if `areIn` is true, and removes them otherwise. The set is an array of strings. */
export interface SetMembersOp {
  readonly key: string;
  readonly members: readonly string[];
  readonly areIn: boolean;
  /** The expiry time, in milliseconds since 1970. It applies only if this op creates the set. */
  readonly expiresAt?: number;
  /** See `WriteOp`. */
  readonly ttlMs?: number;
  /** See `PutOp.idempotencyKey`. */
  readonly idempotencyKey?: string;
}

export type LeaderOp = Omit<PutOp, 'context'> | PatchOp | IncrementOp | TouchOp | SetMembersOp;

/** The maximum size of a lock name, and of a lock id. */
export const MAX_LOCK_NAME_BYTES = 256;

export interface LockCommand {
  readonly name: string;
  /**
   * The id of the lock request, chosen by the client. A retry with the same id does not acquire the lock
   * twice.
   */
  readonly id: string;
  readonly mode: LockMode;
  /** The lease duration. The lock is released after this time unless it is renewed. */
  readonly ttlMs: number;
  /** How long this request may wait for the lock. */
  readonly waitMs: number;
  /**
   * How long earlier attempts of this request have already waited for the lock. With this value, the leader
   * can grant the lock to the client that has waited longest, even after a leader change.
   */
  readonly waitedMs: number;
  /** The requesting peer, for display. */
  readonly by: string;
  /** Identifies this request for `cancelWait`. A retry has the same `id`, but a new `requestId`. */
  readonly requestId?: string;
  /**
   * The client's `callerId`, in a secure cluster. The total number of locks is limited, and each caller may
   * use only a share of that limit. This lock counts towards the share of this caller.
   */
  readonly caller?: string;
}

/**
 * A request to the leader of a bucket. It is forwarded as JSON, so the field names are part of the protocol.
 */
export type LeaderCommand =
  /**
   * One transaction. With `leaderOnlyAck`, the leader replies as soon as the write is on its own disk. Such a
   * write may still be lost. With `forward`, a follower forwards the write whatever its config says. The
   * leader ignores that field.
   */
  | {
      readonly do: 'write';
      readonly ops: readonly LeaderOp[];
      readonly leaderOnlyAck: boolean;
      readonly forward?: true;
    }
  /**
   * A read barrier. Completes once this peer has all writes that were visible to any client before the
   * request. It also waits for the prepared transactions that may write one of `keys` (default: any key).
   */
  | { readonly do: 'read'; readonly keys?: readonly string[] }
  | TransactionCommand
  | ({ readonly do: 'lock' } & LockCommand)
  | { readonly do: 'renew' | 'unlock'; readonly name: string; readonly id: string }
  | { readonly do: 'cancelWait'; readonly name: string; readonly requestId: string }
  | { readonly do: 'forceUnlock'; readonly name: string }
  | { readonly do: 'locks' }
  | { readonly do: 'voters'; readonly peers: readonly PeerId[] };

/** The result of a `LeaderCommand`. Each kind of command sets its own fields. */
export interface CommandResult extends StepResult {
  /** For `write`: one row per op. */
  readonly rows?: readonly OpResultRow[];
  /**
   * The caller's hold on the lock, returned by `lock`, `renew` and `unlock`. Absent if the caller does not
   * hold the lock. For `unlock`, it is absent if the caller did not hold the lock before the call.
   */
  readonly held?: { readonly fencingToken: number; readonly ttlMs: number };
  /** For `locks`, the holders and waiters. For `forceUnlock`, the former holders. */
  readonly locks?: readonly LockInfo[];
}
