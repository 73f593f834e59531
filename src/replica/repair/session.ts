import type { VersionVector } from '../../model/vector/version-vector.js';
import type { BucketState } from '../core/bucket-state.js';
import type { ActiveSync } from '../sync/sync-fairness.js';
import type { RepairMode, RepairStats } from '../core/repair-result.js';
import type { RepairQuery, HashTreeWalk } from './hash-tree-walk.js';
import type { RepairStart } from '../../protocol/messages.js';

/** A comparison of one bucket with one peer, from our side: one way through all blocks, and one question. */
export interface RepairSession extends ActiveSync {
  readonly bucket: BucketState;
  readonly mode: RepairMode;
  /** Whether the session ends with a listing of all values with a TTL. */
  readonly listsTtlValues: boolean;
  readonly stats: RepairStats;
  /** Its number on the wire. */
  readonly request: number;
  /** The number of the next question. */
  n: number;
  readonly walk: HashTreeWalk;
  /** What we covered when it began, and what it brought since. */
  readonly known: VersionVector;
  /** What the other side covered, and had dropped tombstones of, when it began; known from the first answer on. */
  start: RepairStart | undefined;
  /** A tombstone within the other side's floor could not be taken. */
  isDeferred: boolean;
  /** A dot was found to be used twice, of which people were told. */
  hasDuplicateDots: boolean;
  /** The question that waits for its answer since then. */
  pending: { readonly query: RepairQuery; readonly at: number } | undefined;
}

/** One that has had its first answer. */
export type StartedSession = RepairSession & { readonly start: NonNullable<RepairSession['start']> };

export const hasStarted = (session: RepairSession): session is StartedSession => session.start !== undefined;
