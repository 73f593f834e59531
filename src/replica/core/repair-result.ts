import type { BucketName, PeerId } from '../../model/base/ids.ts';
import type { Dot } from '../../model/vector/dot.ts';

/**
 * The purpose of a repair session:
 * - `purge`: removes values whose deletes the local peer missed, after the remote peer has garbage-collected
 *   the tombstones. At the end, the local peer adopts the remote GC watermark and can request a delta.
 * - `repair`: fixes a divergence, where both peers have the same version vector but different data.
 * - `verify`: reports differences and changes nothing.
 */
export type RepairMode = 'purge' | 'repair' | 'verify';

/**
 * How a session ended:
 * - `done`: everything was compared.
 * - `deferred`: some remote entries cannot be applied yet, because their timestamps are too far in the future
 *   or they would leave too many gaps in the version vector's sequence numbers. The remote GC watermark was
 *   not adopted.
 * - `concurrentWrites`: other writes kept arriving during the session.
 * - `cancelled`: the remote peer cancelled the session.
 * - `stalled`: the remote peer did not respond.
 * - `linkDown`: the link closed.
 * - `overdue`: a `verify` session timed out, or a slow session had to give way to other neighbours.
 * - `interrupted`: a `verify` session was stopped because the bucket needed a repair.
 */
export type RepairOutcome =
  'done' | 'deferred' | 'concurrentWrites' | 'cancelled' | 'stalled' | 'linkDown' | 'overdue' | 'interrupted';

/**
 * A permanent value that only one of the two peers stores, although both version vectors include the entry's
 * version.
 */
export interface EntryDifference extends Dot {
  readonly key: string;
  /**
   * How the peers differ:
   * - `absent`: only the local peer stores the entry, and the remote peer stores nothing that supersedes it.
   *   Repair purges the entry.
   * - `superseded`: only the local peer stores the entry, and the remote peer stores a write that supersedes
   *   it.
   * - `content`: the peers store different content for this version, which means that the version was
   *   assigned to two writes.
   * - `missing`: only the remote peer stores the entry. Only `verify` looks for such entries.
   */
  readonly kind: 'absent' | 'superseded' | 'content' | 'missing';
}

/** Creates the counters of a repair session. */
export const createRepairStats = () => ({
  /** The number of passes made over the bucket. Concurrent writes cause additional passes. */
  passes: 0,
  /** The number of blocks at the lowest level of the hash tree whose hashes differed. */
  blocks: 0,
  /** Local entries that were listed for the remote peer to check. */
  listed: 0,
  /** Entries that only one peer stores. */
  differences: 0,
  /**
   * The number of differences that may be caused by a write that is still in transit. Only `verify` counts
   * them.
   */
  inconclusive: 0,
  /** The first `MAX_EXAMPLES` differences. */
  examples: new Array<EntryDifference>(),
  /** Local entries that were removed without a replacement. */
  dropped: 0,
  /** The number of remote entries that were applied and became current entries of their keys. */
  repaired: 0,
  /** Remote entries that could not be applied yet. */
  deferred: 0,
  roundTrips: 0,
  /** The total size of all requests and responses. */
  bytes: 0,
});

export type RepairStats = ReturnType<typeof createRepairStats>;

/** The result of a repair session. */
export interface RepairReport extends Readonly<RepairStats> {
  readonly mode: RepairMode;
  readonly outcome: RepairOutcome;
  /** The reason that the remote peer gave for cancelling. */
  readonly reason: string | undefined;
  readonly ms: number;
  /**
   * How many writes the local peer lacked (`behind`), and how many the remote peer lacked (`ahead`).
   * `undefined` if the remote peer has not sent its version vector.
   */
  readonly lag: { readonly behind: number; readonly ahead: number } | undefined;
}

const MAX_EXAMPLES = 100;

export function recordDifference(
  stats: RepairStats,
  { writerId, seq, key }: Dot & { key: string },
  kind: EntryDifference['kind'],
): void {
  stats.differences++;
  if (stats.examples.length < MAX_EXAMPLES) stats.examples.push({ writerId, seq, key, kind });
}

/** The result of verifying one bucket against one neighbour. */
export interface VerifyResult {
  readonly peer: PeerId;
  readonly bucket: BucketName;
  /**
   * How the session ended, or why it never started. `refused` means that the remote peer does not have the
   * bucket or uses another policy for it. `busy` means that the bucket was being repaired the whole time.
   */
  readonly outcome: RepairOutcome | 'refused' | 'busy';
  /** The findings so far. `undefined` if no session started. */
  readonly report: RepairReport | undefined;
}
