import type { BucketName, WriterId, PeerId } from '../../model/base/ids.ts';
import { internId } from '../../model/base/intern-id.ts';
import { highest, type Intervals, isPrefix, upTo } from '../../model/base/intervals.ts';
import { type Stamp, stampFromText, stampToText, STAMP_ZERO } from '../../model/timestamp.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { AddressRecord } from '../../protocol/address-book.ts';
import type { Generation } from '../../protocol/generation.ts';
import { type MemberRecord, STATUS_FIELDS, type StatusStamps } from '../../protocol/member-records.ts';
import type { RaftLogChange, StoredRaftLog } from '../../replica/core/raft-hard-state.ts';
import type {
  CompletenessRow,
  CopyRow,
  StoredCopy,
  StoredWriterHistory,
  SyncTarget,
  VectorMerge,
} from '../../replica/state/store-interface.ts';

/*
 * The metadata of log records. It is JSON so that other tools can read a log. docs/internals/storage.md
 * specifies the records.
 */

export type VectorRows = readonly (readonly [WriterId, Intervals])[];

/**
 * A version vector, encoded as a patch. The base of the patch is the bucket's version vector at this position in
 * the log. If that is empty, the base is an earlier announced vector: see `StoreMetadata`.
 */
interface EncodedVectorPatch {
  /**
   * The number of versions in the base when the patch was made. A different count during replay
   * means that earlier records were corrupt.
   */
  readonly base: number;
  readonly rows: VectorRows;
  readonly removed: readonly WriterId[];
}

/** A large vector. Flat lists are faster to write and to parse than rows. */
interface VectorColumns {
  readonly writerIds: readonly WriterId[];
  /** A number n encodes the set from 1 to n. */
  readonly sets: readonly (number | Intervals)[];
}

export type EncodedVector = VectorRows | VectorColumns | EncodedVectorPatch;
type BucketRow = readonly [bucket: BucketName, writerId: WriterId, seqs: Intervals];

/** The JSON part of a change record. An absent field means no change of that kind. */
export interface ChangeMetadata {
  /** The new states of this peer's copies of buckets. They apply before the rest of the record. */
  copyStates?: readonly CopyRow[];
  /**
   * The number of sibling frames, which come last in the record. Their writes are added next to the existing
   * writes of the same keys. The writes in all other frames replace the existing writes.
   */
  siblingFrames?: number;
  /** Writes that are removed without a replacement. */
  removed?: (readonly [bucket: BucketName, key: string, writerId: WriterId, seq: number])[];
  /** Marks the frames as copies made by compaction. Such frames add nothing to the version vector. */
  copies?: true;
  /** They apply before `covers`, `vectors` and `gcWatermarks`. */
  merges?: EncodedMerge[];
  /** Versions to add to the version vector, in addition to those of the frames. */
  covers?: BucketRow[];
  /**
   * Replacements for stored rows of the version vector. A row is listed here if versions were removed from
   * it.
   */
  vectors?: BucketRow[];
  gcWatermarks?: BucketRow[];
  /** A row without a target removes the stored one. */
  syncTargets?: readonly { readonly bucket: BucketName; readonly target?: EncodedSyncTarget }[];
  droppedUpTo?: (readonly [bucket: BucketName, stamp: string])[];
  removalChanges?: readonly EncodedRemovals[];
  /**
   * The current timestamp of the peer's hybrid logical clock. Omitted if it equals the latest timestamp in
   * the log so far.
   */
  clock?: string;
  writerId?: WriterId;
  writerHistory?: StoredWriterHistory;
  generation?: Generation;
  addresses?: readonly AddressRecord[];
  members?: readonly EncodedMember[];
  removedMembers?: readonly PeerId[];
  completeUpTo?: readonly CompletenessRow[];
  /** Changes to the Raft hard state and to the uncommitted Raft entries of leader buckets. */
  raftLogChanges?: readonly RaftLogChange[];
  /** Marks that all readable writes have been recovered from the quarantined segments. */
  restored?: true;
}

/** If `dots` is a patch, its base is whichever of the vector and the GC watermark `into` does not name. */
interface EncodedMerge {
  readonly bucket: BucketName;
  readonly into: VectorMerge['into'];
  readonly dots: EncodedVector;
}

/** The base of these patches is the bucket's GC watermark, including the changes in the same record. */
export interface EncodedSyncTarget {
  readonly collected: EncodedVector;
  readonly awaited: EncodedVector;
}

/** See `RemovalChange`. */
export interface EncodedRemovals {
  readonly bucket: BucketName;
  readonly added: readonly (readonly [key: string, id: WriterId, seq: number, stamp: string, at: number])[];
  readonly size: number;
  readonly forgotten?: { readonly dots: VectorRows; readonly expiredUpTo: number };
}

type EncodedStatus = Partial<Record<keyof StatusStamps, string>>;

export interface EncodedMember extends Pick<MemberRecord, 'copies' | 'labels' | 'isVacating'> {
  readonly peer: PeerId;
  readonly name: string;
  readonly url: string | null;
  readonly number: string;
  readonly writerIds: readonly WriterId[];
  readonly borrowedUpTo?: string;
  readonly vectors: readonly (readonly [BucketName, EncodedVector])[];
  /** The timestamps of the cluster member's status changes. An omitted timestamp means 0. */
  readonly status: EncodedStatus;
}

export interface EncodedBucket {
  readonly name: BucketName;
  readonly vector: EncodedVector;
  readonly gcWatermark: EncodedVector;
  readonly syncTarget?: EncodedSyncTarget | undefined;
  /**
   * The ids of the writers that were most recently updated in the version vector, newest first. Stored only
   * if the vector is large.
   */
  readonly recentWriters?: readonly WriterId[] | undefined;
  readonly droppedUpTo: string;
  readonly policy?: string | undefined;
  readonly raftLog?: StoredRaftLog | undefined;
  readonly copy?: StoredCopy | undefined;
}

/**
 * The first record of a segment. It contains a snapshot of all metadata at this point in the log, and the
 * list of live segments.
 */
export interface Checkpoint {
  readonly format: number;
  readonly peer: PeerId;
  readonly writerId: WriterId;
  readonly writerHistory?: StoredWriterHistory | undefined;
  /** The inode of this segment file. Used to detect that the file was copied. */
  readonly inode: string;
  readonly clock: string;
  readonly cluster?: string | undefined;
  readonly generation?: Generation | undefined;
  readonly buckets: readonly EncodedBucket[];
  readonly addresses: readonly AddressRecord[];
  readonly members: readonly EncodedMember[];
  readonly completeUpTo?: readonly CompletenessRow[] | undefined;
  /** The older live segments with their lengths, oldest first. */
  readonly segments: readonly (readonly [segment: number, length: number])[];
  /**
   * The segments that were set aside from an earlier, corrupt log. They are listed until all of their
   * readable writes have been recovered.
   */
  readonly quarantined?: readonly (readonly [segment: number, length: number])[];
}

/** The newest format. It adds the policy `record` and `StoreView.hasNewerKeys` to the oldest one that this version reads. */
export const LOG_FORMAT = 9;
export const OLDEST_LOG_FORMAT = 8;
const OLDEST_POLICIES: ReadonlySet<string> = new Set(['lww', 'fww', 'siblings', 'counter', 'set', 'leader']);

/** Returns the oldest format that can hold these buckets, so that a rollback works until a new feature is in use. */
export const selectLogFormat = (buckets: IteratorObject<Pick<EncodedBucket, 'policy'>>): number =>
  buckets.every(({ policy = 'lww' }) => OLDEST_POLICIES.has(policy)) ? OLDEST_LOG_FORMAT : LOG_FORMAT;

export function toVectorRows(vector: VersionVector): VectorRows {
  const rows: [WriterId, Intervals][] = [];
  vector.forEach((set, writerId) => rows.push([writerId, set]));
  return rows;
}

function fromVectorRows(rows: VectorRows): VersionVector {
  const vector = new VersionVector();
  for (const [writerId, set] of rows) vector.addAll(internId(writerId), set);
  return vector;
}

function toVectorColumns(vector: VersionVector): VectorColumns {
  const writerIds: WriterId[] = [];
  const sets: (number | Intervals)[] = [];
  vector.forEach((set, writerId) => {
    writerIds.push(writerId);
    sets.push(isPrefix(set) ? highest(set) : set);
  });
  return { writerIds, sets };
}

function fromVectorColumns({ writerIds, sets }: VectorColumns): VersionVector {
  const vector = new VersionVector();
  sets.forEach((set, i) => {
    const writerId = internId(writerIds[i] as WriterId);
    vector.addAll(writerId, typeof set === 'number' ? upTo(set) : set);
  });
  return vector;
}

/** Returns the base for the patches of a bucket, if there is one. */
export type BaseVectors = (bucket: BucketName) => VersionVector | undefined;

export function encodeVector(vector: VersionVector, base?: VersionVector): EncodedVector {
  const patch = base && vector.compactDiff(base);
  if (!patch) return vector.isLarge ? toVectorColumns(vector) : toVectorRows(vector);
  return { base: base.count(), rows: toVectorRows(patch.rows), removed: patch.removed };
}

const isPatch = (encoded: EncodedVector): encoded is EncodedVectorPatch => 'base' in encoded;
const isColumns = (encoded: EncodedVector): encoded is VectorColumns => 'sets' in encoded;

/** Whether corruption of earlier records has changed the base of a patch. */
export const hasLostBase = (encoded: EncodedVector, base: VersionVector | undefined): boolean =>
  isPatch(encoded) && encoded.base !== base?.count();

export function decodeVector(encoded: EncodedVector, base = new VersionVector()): VersionVector {
  if (isColumns(encoded)) return fromVectorColumns(encoded);
  if (!isPatch(encoded)) return fromVectorRows(encoded);
  return base.patched({ ...encoded, rows: fromVectorRows(encoded.rows) });
}

export const encodeSyncTarget = (
  { collected, awaited }: SyncTarget,
  gcWatermark: VersionVector,
): EncodedSyncTarget => ({
  collected: encodeVector(collected, gcWatermark),
  awaited: encodeVector(awaited, gcWatermark),
});

export const decodeSyncTarget = (
  { collected, awaited }: EncodedSyncTarget,
  gcWatermark: VersionVector,
): SyncTarget => ({
  collected: decodeVector(collected, gcWatermark),
  awaited: decodeVector(awaited, gcWatermark),
});

export const encodeMember = (record: MemberRecord, getBase: BaseVectors): EncodedMember => ({
  peer: record.peer,
  name: record.name,
  url: record.url,
  number: stampToText(record.number),
  writerIds: record.writerIds,
  ...(record.copies && { copies: record.copies }),
  ...(record.labels && { labels: record.labels }),
  ...(record.isVacating && { isVacating: true }),
  ...(record.borrowedUpTo !== undefined && { borrowedUpTo: stampToText(record.borrowedUpTo) }),
  vectors: record.vectors.map(([bucket, vector]) => [bucket, encodeVector(vector, getBase(bucket))]),
  status: encodeStatus(record),
});

function encodeStatus(stamps: StatusStamps): EncodedStatus {
  const status: EncodedStatus = {};
  for (const field of STATUS_FIELDS) {
    if (stamps[field] !== STAMP_ZERO) status[field] = stampToText(stamps[field]);
  }
  return status;
}

function decodeStatus(status: EncodedStatus): StatusStamps {
  const stamps = {} as Record<keyof StatusStamps, Stamp>;
  for (const field of STATUS_FIELDS) stamps[field] = parseStamp(status[field]);
  return stamps;
}

/**
 * Decodes a member record. The record's version vectors may be stored as patches, and a patch cannot be
 * decoded if corruption has changed its base vector. In that case the decoded record has no vectors, which
 * makes tombstone garbage collection wait for this member. The record's `number` is also lowered by one, so
 * that a neighbour's copy of the record replaces it the next time the peers exchange member lists.
 */
export function decodeMember(
  { vectors, number, status, borrowedUpTo, ...rest }: EncodedMember,
  getBase: BaseVectors,
): MemberRecord {
  const loan = borrowedUpTo === undefined ? {} : { borrowedUpTo: parseStamp(borrowedUpTo) };
  const record = { ...rest, ...loan, vectors: [], number: parseStamp(number), ...decodeStatus(status) };
  const decoded: [BucketName, VersionVector][] = [];
  for (const [bucket, encoded] of vectors) {
    const base = getBase(bucket);
    if (hasLostBase(encoded, base)) return withoutVectors(record);
    decoded.push([bucket, decodeVector(encoded, base)]);
  }
  return { ...record, vectors: decoded };
}

/** The lower `number` lets a neighbour's complete copy replace the result. */
export const withoutVectors = (record: MemberRecord): MemberRecord => ({
  ...record,
  vectors: [],
  number: record.number > STAMP_ZERO ? ((record.number - 1n) as Stamp) : STAMP_ZERO,
});

export function countEncodedRows({ vectors }: EncodedMember): number {
  let total = 0;
  for (const [, vector] of vectors) {
    if (isPatch(vector)) total += vector.rows.length + vector.removed.length;
    else total += isColumns(vector) ? vector.sets.length : vector.length;
  }
  return total;
}

export function parseStamp(text: string | undefined): Stamp {
  if (text === undefined) return STAMP_ZERO;
  return stampFromText(text) ?? STAMP_ZERO;
}

/** Unlike `Object.keys`, this allocates no array. */
export function isEmpty(metadata: ChangeMetadata): boolean {
  for (const _ in metadata) return false;
  return true;
}
