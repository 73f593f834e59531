import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { ActiveSync } from '../sync/sync-fairness.ts';
import type { RepairMode, RepairStats } from '../core/repair-result.ts';
import type { RepairQuery, HashTreeWalk } from './hash-tree-walk.ts';
import type { RepairStart } from '../../protocol/messages.ts';

/**
 * The initiator's state for one pass, which compares one bucket with one peer. At most one query is pending
 * at a time.
 */
export interface RepairSession extends ActiveSync {
  readonly bucket: BucketState;
  readonly mode: RepairMode;
  /** Whether the session ends by listing all values that have a TTL. */
  readonly listsTtlValues: boolean;
  readonly stats: RepairStats;
  /** The session id on the wire. */
  readonly request: number;
  /** The number of the next query. */
  n: number;
  readonly walk: HashTreeWalk;
  /**
   * The local version vector at the start of the pass, plus the write ids of the entries received during the
   * pass.
   */
  readonly localVector: VersionVector;
  /** The remote vector and GC watermark at the start of the pass. Set by the first response. */
  start: RepairStart | undefined;
  /** A repeated pass keeps the `start` of the first. With a newer one, steady writes would disturb every pass. */
  readonly firstStart: RepairStart | undefined;
  /**
   * Set if the local peer had to postpone applying a tombstone that is included in the remote peer's GC
   * watermark. The session then does not count as a finished purge.
   */
  isDeferred: boolean;
  /** Whether this repair pass has already logged that two different writes have the same dot (write id). */
  hasDuplicateDots: boolean;
  /** The unanswered query, and when it was sent. */
  pending: { readonly query: RepairQuery; readonly at: number } | undefined;
}

/** A session that has received its first response. */
export type StartedRepair = RepairSession & { readonly start: NonNullable<RepairSession['start']> };

export const hasStarted = (repair: RepairSession): repair is StartedRepair => repair.start !== undefined;
