import type { BucketName, WriterId, PeerId } from '../../model/base/ids.ts';
import { equal, type Intervals, subtract, within } from '../../model/base/intervals.ts';
import { RecentWriters, VersionVector } from '../../model/vector/version-vector.ts';
import { type Stamp, STAMP_ZERO, stampToText } from '../../model/timestamp.ts';
import type { AddressRecord } from '../../protocol/address-book.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import type { Generation } from '../../protocol/generation.ts';
import {
  type CompletenessRow,
  type CopyRow,
  type StoreBatch,
  type StoredCopy,
  type StoredWriterHistory,
  type SyncTarget,
  type SyncTargetRow,
  type VectorMerge,
  wipesBucket,
} from '../../replica/state/store-interface.ts';
import type { MemberRecord } from '../../protocol/member-records.ts';
import {
  type BaseVectors,
  type ChangeMetadata,
  type Checkpoint,
  type EncodedBucket,
  type EncodedMember,
  type EncodedSyncTarget,
  countEncodedRows,
  withoutVectors,
  decodeMember,
  encodeMember,
  decodeSyncTarget,
  encodeSyncTarget,
  hasLostBase,
  parseStamp,
  decodeVector,
  encodeVector,
  isEmpty,
} from './metadata-records.ts';
import { StoredRemovals } from './stored-removals.ts';
import { applyRaftLogChange, type StoredRaftLog } from '../../replica/core/raft-hard-state.ts';

/** The maximum number of recently active writer ids that a checkpoint stores for each bucket. */
const MAX_STORED_WRITERS = 128;

/**
 * The maximum number of announced rows in a checkpoint. Only damaged records differ from each other that much.
 * Further records are stored without vectors, and are fetched again after a restart.
 */
const MAX_CHECKPOINT_MEMBER_ROWS = 2 ** 21;

export interface BucketMetadata {
  readonly vector: VersionVector;
  readonly recentWriters: RecentWriters;
  readonly gcWatermark: VersionVector;
  syncTarget?: SyncTarget | undefined;
  droppedUpTo: Stamp;
  /** The policy under which the data was written, or `undefined` if it was never recorded. */
  policy: string | undefined;
  /** Present only for a leader bucket. */
  raftLog?: StoredRaftLog | undefined;
  copy?: StoredCopy | undefined;
}

/**
 * Everything that a store keeps apart from the writes. Each checkpoint contains a full copy, so no metadata
 * is lost when an old segment is deleted.
 */
export class StoreMetadata {
  readonly buckets = new Map<BucketName, BucketMetadata>();
  readonly members = new Map<PeerId, MemberRecord>();
  readonly completeUpTo = new Map<PeerId, number>();
  /** The only metadata that a checkpoint omits. */
  readonly removals = new StoredRemovals();
  clock: Stamp = STAMP_ZERO;
  /** The cluster that the data belongs to, or `undefined` if no cluster name has been recorded yet. */
  cluster: string | undefined;
  generation: Generation | undefined;
  writerId: WriterId | undefined;
  writerHistory: StoredWriterHistory | undefined;
  addresses: readonly AddressRecord[] = [];

  bucket(name: BucketName): BucketMetadata {
    let bucket = this.buckets.get(name);
    if (bucket === undefined) {
      bucket = {
        vector: new VersionVector(),
        recentWriters: new RecentWriters(),
        gcWatermark: new VersionVector(),
        droppedUpTo: STAMP_ZERO,
        policy: undefined,
      };
      this.buckets.set(name, bucket);
    }
    return bucket;
  }

  /** Records the states of copies, and wipes the metadata of dropped buckets. Call it before `cover()`. */
  putCopies(rows: readonly CopyRow[]): void {
    for (const row of rows) {
      if (wipesBucket(row)) {
        this.buckets.delete(row.bucket);
        this.removals.delete(row.bucket);
      }
      if (row.state === 'deleted') continue;
      const { bucket, ...copy } = row;
      const metadata = this.bucket(bucket);
      metadata.copy = copy;
      metadata.policy = copy.policy;
    }
  }

  /**
   * Adds the versions of a frame to the version vector, and advances the stored clock timestamp. Runs both on
   * commit and during replay.
   */
  cover(frame: Frame): void {
    this.#addDots(frame.bucket, frame.writerId, frame.seqs);
    const last = frame.stamp(frame.count - 1);
    if (last > this.clock) this.clock = last;
  }

  #addDots(name: BucketName, writerId: WriterId, seqs: Intervals): void {
    const { vector, recentWriters } = this.bucket(name);
    vector.addAll(writerId, seqs);
    recentWriters.add(writerId);
  }

  /**
   * Applies the metadata of a batch. Call `cover()` with each frame of the batch first.
   * @returns the metadata that must be written to the log, which is every change that cannot be derived from
   *   the frames
   */
  applyBatch(batch: StoreBatch): ChangeMetadata {
    const metadata: ChangeMetadata = {};
    // Member records are patches of the vectors before the merges.
    if (batch.members.length > 0) {
      metadata.members = batch.members.map((record) =>
        encodeMember(record, this.#getChangeBases(record.peer)),
      );
    }
    for (const merge of batch.merges ?? []) this.#commitMerge(merge, metadata);
    this.#diff(batch, metadata);
    // The member records of the batch share their rows with the replica. Decoded copies would not.
    for (const record of batch.members) this.members.set(record.peer, record);
    if (!isEmpty(metadata)) this.#applyRemainingChanges(metadata);
    // A sync target is a patch of the updated GC watermark.
    if (batch.syncTargets) metadata.syncTargets = batch.syncTargets.map((row) => this.#putSyncTarget(row));
    return metadata;
  }

  #commitMerge(merge: VectorMerge, metadata: ChangeMetadata): void {
    const { bucket, into, dots } = merge;
    // The frames of the batch already contain these versions.
    if (dots.within(this.bucket(bucket)[into])) return;
    metadata.merges ??= [];
    metadata.merges.push({ bucket, into, dots: encodeVector(dots, this.#getMergeBase(merge)) });
    this.#applyMerge(merge);
  }

  #getMergeBase({ bucket, into }: Omit<VectorMerge, 'dots'>): VersionVector {
    const { vector, gcWatermark } = this.bucket(bucket);
    return into === 'vector' ? gcWatermark : vector;
  }

  #applyMerge({ bucket, into, dots }: VectorMerge): void {
    const stored = this.bucket(bucket);
    stored[into].merge(dots);
    if (into === 'vector') stored.recentWriters.addAll(dots);
  }

  #putSyncTarget({ bucket, target }: SyncTargetRow): { bucket: BucketName; target?: EncodedSyncTarget } {
    const stored = this.bucket(bucket);
    stored.syncTarget = target;
    return target ? { bucket, target: encodeSyncTarget(target, stored.gcWatermark) } : { bucket };
  }

  /** Adds the remaining changes of a batch to `metadata`. */
  #diff(batch: StoreBatch, metadata: ChangeMetadata): void {
    const { vectors, gcWatermarks, dropped, clock, writerId, addresses, removedMembers } = batch;
    for (const { bucket, writerId: writer, intervals } of vectors) {
      const stored = this.bucket(bucket).vector.get(writer);
      if (equal(stored, intervals)) continue;
      const losesVersions = !within(stored, intervals);
      if (losesVersions) {
        metadata.vectors ??= [];
        metadata.vectors.push([bucket, writer, intervals]);
      } else {
        metadata.covers ??= [];
        metadata.covers.push([bucket, writer, subtract(intervals, stored)]);
      }
    }
    for (const { bucket, writerId: writer, intervals } of gcWatermarks) {
      const added = subtract(intervals, this.bucket(bucket).gcWatermark.get(writer));
      if (added.length === 0) continue;
      metadata.gcWatermarks ??= [];
      metadata.gcWatermarks.push([bucket, writer, added]);
    }
    if (dropped.length > 0) {
      metadata.droppedUpTo = dropped.map(({ bucket, upTo }) => [bucket, stampToText(upTo)]);
    }
    if (clock !== undefined && clock !== this.clock) metadata.clock = stampToText(clock);
    if (writerId !== undefined) metadata.writerId = writerId;
    if (batch.writerHistory) metadata.writerHistory = batch.writerHistory;
    if (batch.generation) metadata.generation = batch.generation;
    if (addresses !== undefined) metadata.addresses = addresses;
    if (removedMembers !== undefined) metadata.removedMembers = removedMembers;
    if (batch.completeUpTo) metadata.completeUpTo = batch.completeUpTo;
    if (batch.raftLogChanges !== undefined) metadata.raftLogChanges = batch.raftLogChanges;
  }

  /** @param announced the bases for the buckets that this store lacks */
  #getBases(announced: ReadonlyMap<BucketName, VersionVector>): BaseVectors {
    return (name) => {
      const own = this.buckets.get(name)?.vector;
      return own && own.size > 0 ? own : announced.get(name);
    };
  }

  /** In a change record, the fallback is the member's previous announcement. */
  #getChangeBases(peer: PeerId): BaseVectors {
    return this.#getBases(new Map(this.members.get(peer)?.vectors));
  }

  /** In a checkpoint, the fallback is the last preceding member that has the bucket. */
  #encodeAllMembers(): EncodedMember[] {
    const announced = new Map<BucketName, VersionVector>();
    let rows = 0;
    return this.memberRecords.map((record) => {
      const fits = rows < MAX_CHECKPOINT_MEMBER_ROWS || record.vectors.length === 0;
      const stored = fits ? record : withoutVectors(record);
      const encoded = encodeMember(stored, this.#getBases(announced));
      rows += countEncodedRows(encoded);
      for (const [name, vector] of stored.vectors) announced.set(name, vector);
      return encoded;
    });
  }

  /** Applies the metadata of a stored change record. */
  replay(metadata: ChangeMetadata): void {
    // Decode the member records before this change record modifies the version vectors of the buckets. Each
    // member's version vectors are stored as patches against the unmodified vectors.
    for (const member of metadata.members ?? []) {
      this.members.set(member.peer, decodeMember(member, this.#getChangeBases(member.peer)));
    }
    for (const merge of metadata.merges ?? []) {
      const base = this.#getMergeBase(merge);
      // With another base, the result could cover a write that this store lacks.
      if (hasLostBase(merge.dots, base)) continue;
      this.#applyMerge({ ...merge, dots: decodeVector(merge.dots, base) });
    }
    this.#applyRemainingChanges(metadata);
  }

  #applyRemainingChanges(metadata: ChangeMetadata): void {
    for (const [bucket, writerId, seqs] of metadata.covers ?? []) this.#addDots(bucket, writerId, seqs);
    for (const [bucket, writerId, seqs] of metadata.vectors ?? []) {
      const { vector } = this.bucket(bucket);
      vector.removeAll(writerId, vector.get(writerId));
      vector.addAll(writerId, seqs);
    }
    for (const [bucket, writerId, seqs] of metadata.gcWatermarks ?? []) {
      this.bucket(bucket).gcWatermark.addAll(writerId, seqs);
    }
    for (const { bucket, target } of metadata.syncTargets ?? []) {
      const stored = this.bucket(bucket);
      stored.syncTarget = target && decodeSyncTarget(target, stored.gcWatermark);
    }
    for (const [bucket, stamp] of metadata.droppedUpTo ?? []) {
      this.bucket(bucket).droppedUpTo = parseStamp(stamp);
    }
    if (metadata.clock !== undefined) this.clock = parseStamp(metadata.clock);
    if (metadata.writerId !== undefined) this.writerId = metadata.writerId;
    if (metadata.writerHistory) this.writerHistory = metadata.writerHistory;
    if (metadata.generation) this.generation = metadata.generation;
    if (metadata.addresses !== undefined) this.addresses = metadata.addresses;
    if (metadata.completeUpTo) this.#putCompleteness(metadata.completeUpTo);
    for (const peer of metadata.removedMembers ?? []) {
      this.members.delete(peer);
      this.completeUpTo.delete(peer);
    }
    for (const row of metadata.raftLogChanges ?? []) {
      const bucket = this.bucket(row.bucket);
      bucket.raftLog = applyRaftLogChange(bucket.raftLog, row);
    }
  }

  #putCompleteness(rows: readonly CompletenessRow[]): void {
    for (const [peer, time] of rows) {
      if (time === null) this.completeUpTo.delete(peer);
      else this.completeUpTo.set(peer, time);
    }
  }

  /** Returns the number of rows in large vectors and GC watermarks, which make up most of a large checkpoint. */
  countLargeVectorRows(): number {
    let rows = 0;
    for (const { vector, gcWatermark } of this.buckets.values()) {
      if (vector.isLarge) rows += vector.size;
      if (gcWatermark.isLarge) rows += gcWatermark.size;
    }
    return rows;
  }

  toCheckpoint(): Pick<
    Checkpoint,
    | 'clock'
    | 'cluster'
    | 'generation'
    | 'writerHistory'
    | 'buckets'
    | 'addresses'
    | 'members'
    | 'completeUpTo'
  > {
    return {
      clock: stampToText(this.clock),
      cluster: this.cluster,
      generation: this.generation,
      writerHistory: this.writerHistory,
      buckets: Array.from(this.buckets, ([name, bucket]) => encodeBucket(name, bucket)),
      addresses: this.addresses,
      members: this.#encodeAllMembers(),
      completeUpTo: this.completeUpTo.size > 0 ? [...this.completeUpTo] : undefined,
    };
  }

  /** Replaces all metadata with that of a checkpoint. */
  reset(checkpoint: Checkpoint): void {
    this.buckets.clear();
    this.members.clear();
    this.completeUpTo.clear();
    this.#putCompleteness(checkpoint.completeUpTo ?? []);
    for (const bucket of checkpoint.buckets) this.buckets.set(bucket.name, decodeBucket(bucket));
    const announced = new Map<BucketName, VersionVector>();
    for (const member of checkpoint.members) {
      const record = decodeMember(member, this.#getBases(announced));
      this.members.set(record.peer, record);
      for (const [name, vector] of record.vectors) announced.set(name, vector);
    }
    this.clock = parseStamp(checkpoint.clock);
    this.cluster = checkpoint.cluster;
    this.generation = checkpoint.generation;
    this.writerId = checkpoint.writerId;
    this.writerHistory = checkpoint.writerHistory;
    this.addresses = checkpoint.addresses;
  }

  get memberRecords(): MemberRecord[] {
    return [...this.members.values()];
  }
}

function encodeBucket(name: BucketName, bucket: BucketMetadata): EncodedBucket {
  const { vector, syncTarget } = bucket;
  return {
    name,
    vector: encodeVector(vector),
    gcWatermark: encodeVector(bucket.gcWatermark, vector),
    syncTarget: syncTarget && encodeSyncTarget(syncTarget, bucket.gcWatermark),
    recentWriters: vector.isLarge ? bucket.recentWriters.newest(MAX_STORED_WRITERS) : undefined,
    droppedUpTo: stampToText(bucket.droppedUpTo),
    policy: bucket.policy,
    raftLog: bucket.raftLog,
    copy: bucket.copy,
  };
}

function decodeBucket(encoded: EncodedBucket): BucketMetadata {
  const vector = decodeVector(encoded.vector);
  const gcWatermark = decodeVector(encoded.gcWatermark, vector);
  return {
    raftLog: encoded.raftLog,
    copy: encoded.copy,
    policy: encoded.policy,
    vector,
    recentWriters: new RecentWriters(encoded.recentWriters),
    gcWatermark,
    syncTarget: encoded.syncTarget && decodeSyncTarget(encoded.syncTarget, gcWatermark),
    droppedUpTo: parseStamp(encoded.droppedUpTo),
  };
}
