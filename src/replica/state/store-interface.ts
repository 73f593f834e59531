import type { BucketName, WriterId, PeerId } from '../../model/base/ids.ts';
import type { Cell } from '../../model/cell.ts';
import type { Entry } from '../../model/entry.ts';
import type { IndexRange } from '../../model/base/key-range.ts';
import type { Intervals } from '../../model/base/intervals.ts';
import type { PolicyName } from '../../model/policies/policy.ts';
import type { ForgottenRemovals, Removal, RemovalList } from '../../model/removal.ts';
import type { Stamp } from '../../model/timestamp.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { AddressRecord } from '../../protocol/address-book.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import type { Generation } from '../../protocol/generation.ts';
import type { MemberRecord } from '../../protocol/member-records.ts';
import type { RangeHashTree } from './range-hash-tree.ts';
import type { RaftLogChange, StoredRaftLog } from '../core/raft-hard-state.ts';

export type DotOrder = 'falling' | 'rising';

/**
 * The replica's synchronous read access to the store.
 *
 * While the replica handles one `ReplicaInput`, all reads see the same state. That state includes every batch
 * passed to `commit` so far. The caller must finish or close its iterators before the replica finishes
 * handling that `ReplicaInput`. A read never returns corrupt data. It returns exactly what was written, or
 * throws.
 */
export interface StoreView {
  /** Returns bounds for the timestamps of a writer's entries without a disk read, or `undefined` if it has none. */
  getStampRange?(bucket: BucketName, writerId: WriterId): StampRange | undefined;
  /** Whether the store has a key that release 0.1.0 cannot handle. A tombstone counts too. */
  readonly hasNewerKeys?: boolean;
  /** Rises whenever the store adds an entry. */
  readonly position?: number;
  /** Returns at least the writers of the current entries that the store has added since it was at `position`. */
  listWritersSince?(bucket: BucketName, position: number): Iterable<WriterId>;
  /** Returns the current writes of a key, including tombstones. The result is empty if there are none. */
  get(bucket: BucketName, key: string): Cell;
  /** Whether a key has a value without a TTL. Unlike `get`, it does not locate the entries. */
  hasPermanent?(bucket: BucketName, key: string): boolean;
  /**
   * Returns the `position` at which the store added the only current write of a key, or `undefined` if the key
   * has none or several. In one view, a position never names another write.
   */
  findPosition?(bucket: BucketName, key: string): number | undefined;
  /**
   * Yields one writer's current entries whose sequence numbers are between `lo` and `hi` inclusive, ordered
   * by sequence number.
   */
  dots(bucket: BucketName, writerId: WriterId, lo: number, hi: number, order: DotOrder): Iterable<Entry>;
  /** Like `dots`, but yields only tombstones and values with a TTL, in ascending order of sequence number. */
  collectable(bucket: BucketName, writerId: WriterId, lo: number, hi: number): Iterable<Entry>;
  /** Returns at least the writers of the current entries that have tags, without a disk read. */
  listTaggingWriters?(bucket: BucketName): readonly WriterId[];
  /** Like `dots`, in ascending order from `lo`. It reads no values, and may skip the entries without tags. */
  withTags?(bucket: BucketName, writerId: WriterId, lo: number): Iterable<Entry>;
  /**
   * Yields the stored versions (the `Cell`) of each key in a range. Keys with no stored versions are skipped.
   * The first call blocks while it sorts the bucket's keys, unless `buildOrder` has already returned true
   * or the range has the prefix of idempotency records or of a leader bucket's system keys.
   */
  cells(bucket: BucketName, range: IndexRange): Iterable<Cell>;
  /**
   * Yields the stored keys in no particular order. Unlike the other iterators, it may outlast a commit. It then
   * yields each key that was neither added nor removed.
   */
  listAllKeys?(bucket: BucketName): Iterable<string>;
  /** Runs one short step of sorting the bucket's keys for `cells`. Returns whether the order is complete. */
  buildOrder?(bucket: BucketName): boolean;
  /** Returns the approximate stored size of the bucket's current writes, in constant time. */
  estimateBytes?(bucket: BucketName): number;
  /** Takes a snapshot of all buckets, for a backup. The caller must close it. */
  openSnapshot?(): StoreSnapshot;
}

/** The entries of a store at one commit. Later commits and compaction do not change them. */
export interface StoreSnapshot {
  /**
   * Yields the entries of each key, in short steps and in no particular order. A bucket can be read only
   * once, and only while the store is open. @throws RumeurError `LIMIT_REACHED`
   */
  read(bucket: BucketName): Iterable<readonly Cell[]>;
  close(): void;
}

/**
 * All changes that result from handling one `ReplicaInput`. The store applies them in one atomic transaction.
 */
export interface StoreBatch {
  /** The new stored versions of each changed key, with one item per key. */
  readonly puts: readonly CellChange[];
  /**
   * The same changes as `puts`, already encoded as frames. This field is set only if replaying the frames in
   * order gives exactly the same result as `puts`. That requires each write to replace all entries of its
   * key.
   */
  readonly frames?: readonly Frame[] | undefined;
  /**
   * Whether every key in `frames` is new to the store and occurs only once. It is meaningful only if `frames`
   * is set.
   */
  readonly areNew?: boolean;
  /** The additions that are too large to list row by row. They apply before `vectors` and `gcWatermarks`. */
  readonly merges?: readonly VectorMerge[] | undefined;
  /**
   * Other changed version vector rows. Each row holds the new sequence number intervals of one writer. A
   * row with no intervals removes that writer from the vector.
   */
  readonly vectors: readonly VectorRow[];
  /** The changed rows of the GC watermarks, in the same format as `vectors`. */
  readonly gcWatermarks: readonly VectorRow[];
  /**
   * The timestamp of the newest garbage-collected tombstone in each bucket. Only buckets in which that
   * timestamp has changed are listed.
   */
  readonly dropped: readonly DroppedRow[];
  readonly removalChanges?: readonly RemovalChange[] | undefined;
  readonly syncTargets?: readonly SyncTargetRow[] | undefined;
  /** The member records that changed. */
  readonly members: readonly MemberRecord[];
  /**
   * The ids of the cluster members whose records are to be removed. None of these members appears in
   * `members`.
   */
  readonly removedMembers?: readonly PeerId[] | undefined;
  /** The times that have changed, in order. */
  readonly completeUpTo?: readonly CompletenessRow[] | undefined;
  /**
   * The last timestamp of the logical clock, if it changed. The timestamp can decrease only in a batch that
   * also sets a new `writerId`.
   */
  readonly clock?: Stamp | undefined;
  /** The new writer id, if it changed. */
  readonly writerId?: WriterId | undefined;
  /** The new history of the writer id, if it changed. */
  readonly writerHistory?: StoredWriterHistory | undefined;
  /** The generation that the peer has joined, if it changed. */
  readonly generation?: Generation | undefined;
  /** The whole address book, if it changed. It has at most a few hundred rows. */
  readonly addresses?: readonly AddressRecord[] | undefined;
  /**
   * The changes to the Raft state of leader buckets (their hard state and their uncommitted log entries), in
   * order.
   */
  readonly raftLogChanges?: readonly RaftLogChange[] | undefined;
  /**
   * The changes to this peer's copies of buckets, in order. The store applies them before the rest of the
   * batch.
   */
  readonly copies?: readonly CopyRow[] | undefined;
}

/** The time up to which the store has all writes of a member, in milliseconds since 1970. `null` removes it. */
export type CompletenessRow = readonly [member: PeerId, time: number | null];

/** Versions to add to the version vector or the GC watermark of a bucket. */
export interface VectorMerge {
  readonly bucket: BucketName;
  readonly into: 'vector' | 'gcWatermark';
  readonly dots: VersionVector;
}

/** What a peer knows about the source of an unfinished sync (rule "sync target"). It is immutable. */
export interface SyncTarget {
  /** The source's GC watermark. A neighbour that lacks a part of it may have missed a delete. */
  readonly collected: VersionVector;
  /** The source's writes that this peer lacked. A collected tombstone may have deleted any of them. */
  readonly awaited: VersionVector;
}

export interface SyncTargetRow {
  readonly bucket: BucketName;
  /** Replaces the stored target. It is `undefined` once the sync has finished. */
  readonly target: SyncTarget | undefined;
}

/** What a store records about its copy of a bucket. See docs/internals/placement.md. */
export interface StoredCopy {
  readonly policy: PolicyName;
  /**
   * - `joining`: the copy has not caught up with a complete copy yet.
   * - `complete`: the copy has caught up, or this peer is its initial holder.
   * - `dropped`: the copy was wiped, and only this marker remains.
   */
  readonly state: 'joining' | 'complete' | 'dropped';
  /** The epoch of the bucket's definition. The store does not interpret it. */
  readonly epoch: number;
}

/**
 * The new state of a copy. `dropped` and `deleted` both wipe the bucket's entries, version vector, GC
 * watermark and Raft state. `deleted` leaves no marker. Do not use `dropped` while a salvage is pending,
 * because the salvage may still restore writes that no other peer has.
 */
export type CopyRow = { readonly bucket: BucketName } & (StoredCopy | { readonly state: 'deleted' });

export const wipesBucket = ({ state }: CopyRow): boolean => state === 'dropped' || state === 'deleted';

/**
 * The stored versions of a key before and after the replica handled a `ReplicaInput`. The store saves
 * `after`, or removes the key if `after` is empty. The store also updates the index that looks up entries by
 * write id.
 */
export interface CellChange {
  readonly bucket: BucketName;
  readonly key: string;
  readonly before: Cell;
  readonly after: Cell;
}

export interface VectorRow {
  readonly bucket: BucketName;
  readonly writerId: WriterId;
  readonly intervals: Intervals;
}

export interface DroppedRow {
  readonly bucket: BucketName;
  readonly upTo: Stamp;
}

/** A change to the removal history of a bucket. */
export interface RemovalChange {
  readonly bucket: BucketName;
  readonly added: readonly Removal[];
  /** The length of the history afterwards. It keeps its newest removals. */
  readonly size: number;
  /** Present in the first change of a history, and whenever it has changed. */
  readonly forgotten: ForgottenRemovals | undefined;
}

/** The last sequence number of a writer id in each bucket to which it has written. */
export type LastSeqs = readonly (readonly [bucket: BucketName, seq: number])[];

/** The stored form of `WriterHistory`. */
export interface StoredWriterHistory {
  /** `lastSeqs` applies only while the store has this writer id. */
  readonly writerId: WriterId;
  readonly lastSeqs: LastSeqs;
  readonly borrowedUpTo?: string;
}

/** The state of a store when it is opened. */
export interface StoredState {
  readonly peerId: PeerId;
  readonly writerId: WriterId;
  readonly writerHistory?: StoredWriterHistory | undefined;
  readonly clock: Stamp;
  readonly generation?: Generation | undefined;
  readonly buckets: ReadonlyMap<BucketName, StoredBucket>;
  readonly addresses: readonly AddressRecord[];
  readonly members: readonly MemberRecord[];
  readonly completeUpTo?: ReadonlyMap<PeerId, number>;
  /** Whether writes recovered from a corrupt store still have to be replayed. */
  readonly isPartial: boolean;
}

export interface StoredBucket {
  /** The policy under which the data was written, if the store has recorded it. */
  readonly policy?: string | undefined;
  /** The number of keys that have a permanent value. */
  readonly permanentKeys: number;
  /**
   * Scans for keys that have several entries. It is a function so that the scan runs only for the policies
   * that need it.
   */
  readonly findSiblingCells?: () => Iterable<Cell>;
  /** The number of stored tombstones and values with a TTL. */
  readonly collectable: number;
  /** The greatest timestamp of any garbage-collected tombstone, or 0 if none has been collected. */
  readonly droppedUpTo: Stamp;
  readonly removals?: RemovalList | undefined;
  /** The hashes of the permanent values. The replica takes ownership of this tree and updates it in place. */
  readonly hashTree: RangeHashTree;
  readonly vector: VersionVector;
  readonly gcWatermark: VersionVector;
  readonly syncTarget?: SyncTarget | undefined;
  /** The writer ids whose rows in `vector` changed most recently, newest first. */
  readonly recentWriters?: readonly WriterId[];
  /** The Raft state. Only leader buckets have it. */
  readonly raftLog?: StoredRaftLog | undefined;
  /** Absent if no batch has named the bucket in `copies`, as for a plain config bucket. */
  readonly copy?: StoredCopy | undefined;
}

/** Inclusive bounds, which need not be tight. */
export interface StampRange {
  readonly oldest: Stamp;
  readonly newest: Stamp;
}
