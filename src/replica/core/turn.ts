import {
  type BucketName,
  isSystemBucket,
  type LinkId,
  type WriterId,
  type PeerId,
} from '../../model/base/ids.ts';
import { type Cell, hasPermanent, findByDot, LARGE_CELL_ENTRIES, without } from '../../model/cell.ts';
import { compareEntries, type Entry, isSameWrite } from '../../model/entry.ts';
import { isPermanentChecksum } from '../../model/entry-checksum.ts';
import { isInternalRecordKey } from '../../model/idempotency-record-keys.ts';
import type { Intervals } from '../../model/base/intervals.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import { encodeMessage } from '../../protocol/codec.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import { PUSH_WINDOW_BYTES } from '../../protocol/limits.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { MemberRecord } from '../../protocol/member-records.ts';
import type { PeerMessage } from '../../protocol/messages.ts';
import { isPatchable, mapVectors, type VectorMessage } from '../../protocol/vector-patches.ts';
import type { CopyChange } from '../../model/placement/placement-view.ts';
import type { Stamp } from '../../model/timestamp.ts';
import {
  type CopyRow,
  type StoreBatch,
  type StoreView,
  type SyncTarget,
  type VectorMerge,
  wipesBucket,
} from '../state/store-interface.ts';
import type { RemovalHistory } from '../state/removal-history.ts';
import { countEntry, countFrameWrite } from '../state/write-totals.ts';
import type { BucketState } from './bucket-state.ts';
import { compareCells } from './compare-cells.ts';
import { FrameUpdate, isChange, isUpdateOfSameKey } from './frame-update.ts';
import { hasAnyChange, TurnBatch, type UntrackedChanges } from './turn-batch.ts';
import { UncommittedCells } from './uncommitted-cells.ts';
import type { ReplicaCounters } from './replica-core.ts';
import type { ReplicaEvent } from './component-events.ts';
import type {
  CellUpdate,
  Delivery,
  LogEvent,
  Now,
  ReplicaReply,
  ChangeSource,
  Effects,
  WriteOutcome,
} from './inputs-and-effects.ts';
import type { RaftLogChange } from './raft-hard-state.ts';
import {
  buildVectorRows,
  markChanged,
  takeRemovalChange,
  toDroppedRow,
  toSyncTargetRow,
} from './batch-rows.ts';
import { splitVectors } from '../../protocol/vector-parts.ts';

/**
 * The maximum number of messages queued on a link while the two peers agree on the base vectors for patches.
 */
const MAX_QUEUED = 256;

/** Dispatches an event to the components. */
export type Emit = (turn: Turn, event: ReplicaEvent) => void;

/**
 * The context of one `Replica.handle` call. Reads through a `Turn` see the store plus the writes made so far
 * in the call. The `Turn` also collects the `Effects`. Version vectors and hashes are updated in memory
 * immediately, and the store catches up when the caller commits `Effects.persist`.
 */
export class Turn {
  /** Monotonic time in milliseconds, for deadlines. */
  readonly now: number;
  /** Wall-clock time in milliseconds since 1970, for timestamps. It may jump. */
  readonly wall: number;
  readonly #view: StoreView;
  readonly #counters: ReplicaCounters;
  readonly #emit: Emit;
  // Most turns change little or nothing, so these collections are created on first use.
  /** The keys that the current `Replica.handle` call has changed, each with its entries. */
  #puts: Map<BucketName, UncommittedCells> | undefined;
  #vectors: Map<BucketState, Set<WriterId>> | undefined;
  #gcWatermarks: Map<BucketState, Set<WriterId>> | undefined;
  #merges: VectorMerge[] | undefined;
  /** Buckets whose `droppedUpTo` has changed. */
  #dropped: Set<BucketState> | undefined;
  /** Buckets whose removal history has changed. */
  #removals: Set<BucketState> | undefined;
  /** Buckets whose sync target has changed. */
  #syncTargets: Set<BucketState> | undefined;
  /** The changed member records. `undefined` marks a removal. */
  #members: Map<PeerId, MemberRecord | undefined> | undefined;
  readonly #sends: { link: LinkId; bytes: Uint8Array }[] = [];
  readonly #closes: { link: LinkId; reason: string }[] = [];
  readonly #dials: string[] = [];
  readonly #replies: ReplicaReply[] = [];
  /** The outcome of each write in a `ReplicaInput` of kind `writes`, in order. */
  writeOutcomes: readonly WriteOutcome[] | undefined;
  #raftLogChanges: RaftLogChange[] | undefined;
  #copies: CopyRow[] | undefined;
  #deliveries: Delivery[] | undefined;
  /** The changes to report to watchers. */
  readonly changes: (CellUpdate | FrameUpdate)[] = [];
  /** The changes of this peer's copies, to report to the services. */
  copyChanges: CopyChange[] | undefined;
  #absentDeletes: { bucket: BucketName; key: string }[] | undefined;
  readonly #logEvents: LogEvent[] = [];
  /**
   * The frames whose writes were all applied during this `Replica.handle` call. `#framedWrites` counts those
   * writes.
   */
  readonly #frames: Frame[] = [];
  #framedWrites = 0;
  /**
   * `#inserted` counts the writes to keys that had no entries. `#replaced` counts the writes that replaced
   * all entries of a key.
   */
  #inserted = 0;
  #replaced = 0;
  /** The changes that `#inserted` and `#replaced` do not count, including writes that lost to an existing entry. */
  #otherChanges = 0;
  #flushMark: number | undefined;
  /** The source of the writes that are being applied. `undefined` for local writes. */
  source: ChangeSource | undefined;
  /**
   * Set it after a change of shared state that may give work to an idle component, if no event reports that
   * change. Every component then takes part in the rest of the turn.
   */
  concernsAll = false;

  constructor(now: Now, view: StoreView, counters: ReplicaCounters, emit: Emit = () => undefined) {
    this.now = now.mono;
    this.wall = Math.max(0, Math.floor(now.wall));
    this.#view = view;
    this.#counters = counters;
    this.#emit = emit;
  }

  emit(event: ReplicaEvent): void {
    this.#emit(this, event);
  }

  hasWrittenTo(bucket: BucketName): boolean {
    return this.#puts?.has(bucket) ?? false;
  }

  /** Returns the current writes of a key, including those made during the current `Replica.handle` call. */
  get(bucket: BucketState, key: string): Cell {
    const change = this.#puts?.get(bucket.name)?.find(key);
    return change ? change.after : this.#view.get(bucket.name, key);
  }

  /**
   * Stores `entry` under its key, unless the bucket's policy rejects it as superseded. The caller must add
   * the entry's version to the version vector.
   * @param before the current entries of the key, if the caller has just read them
   * @returns whether the entries of the key changed
   */
  apply(bucket: BucketState, entry: Entry, before = this.get(bucket, entry.key)): boolean {
    const after = bucket.policy.admit(before, entry);
    if (!after) {
      this.#otherChanges++;
      return false;
    }
    this.#replace(bucket, entry, before, after);
    return true;
  }

  /** Stores entries of one key that `Policy.findConcurrent` has returned. There must be at least one. */
  applyConcurrent(bucket: BucketState, before: Cell, entries: readonly Entry[]): void {
    const after = before.concat(entries).sort(compareEntries);
    this.#replace(bucket, entries.at(-1) as Entry, before, after);
  }

  /**
   * Applies all writes of a frame, with the same result as `apply` for each write. The caller must add the
   * frame's versions to the version vector.
   *
   * Most writes simply become the only entry of their key. They are applied directly from the frame, and
   * reported together as a `FrameUpdate`. Every other write is passed to `applyEntry`, in order.
   */
  applyFrame(
    bucket: BucketState,
    frame: Frame,
    applyEntry = (entry: Entry): unknown => this.apply(bucket, entry),
  ): void {
    let start = 0;
    while (start < frame.count) {
      const update = this.applyUntilFallback(bucket, frame, start);
      const fallbackIndex = update.end;
      if (fallbackIndex < frame.count) applyEntry(update.entry(fallbackIndex));
      start = fallbackIndex + 1;
    }
  }

  /**
   * Applies the writes of a frame from index `start` on, up to the first write that needs `apply`.
   * @param stored for each write, the entries of its key before the frame, if the caller has just read them
   */
  applyUntilFallback(
    bucket: BucketState,
    frame: Frame,
    start: number,
    stored?: readonly Cell[],
  ): FrameUpdate {
    const update = new FrameUpdate(frame, start, this.source, bucket.policy);
    const { name, policy } = bucket;
    const puts = this.#getPuts(bucket);
    const oldCollectable = bucket.collectable;
    for (let i = start; i < frame.count; i++) {
      const key = update.keys[i] as string;
      if (isInternalRecordKey(key) || policy.isReserved?.(key)) break;
      if (frame.meta(i)?.amends) break;
      const earlier = puts.find(key);
      // An earlier write of this turn takes precedence over the store.
      const before = earlier?.after ?? stored?.[i] ?? this.#view.get(name, key);
      const check = frame.check(i);
      // Every policy admits the first write of a key.
      if (before.length === 0) {
        this.#inserted++;
      } else {
        if (before.length > 1) break;
        const after = policy.admit(before, update.entry(i));
        const isOnlyEntry = after?.length === 1 && after[0] === update.entry(i);
        if (!isOnlyEntry) break;
        this.#replaced++;
        countEntry(bucket, -1, before[0] as Entry);
        if (hasPermanent(before)) bucket.permanentKeys--;
      }
      countFrameWrite(bucket, 1, frame, i, key, check);
      if (isPermanentChecksum(check)) bucket.permanentKeys++;
      update.add(check, before);
      if (!isChange(check, before)) this.#recordAbsentDelete(name, key);
      if (earlier) earlier.after = [update.entry(i)];
      else puts.putFrameWrite(update, i);
    }
    if (update.changeCount > 0) this.changes.push(update);
    if (oldCollectable === 0 && bucket.collectable > 0) this.concernsAll = true;
    return update;
  }

  /**
   * Removes exactly this entry, and returns whether the entry existed. Its version stays in the version
   * vector.
   * @param before the current entries of the key, if the caller has just read them
   */
  remove(bucket: BucketState, entry: Entry, before = this.get(bucket, entry.key)): boolean {
    const stored = findByDot(before, entry);
    if (!stored || !isSameWrite(stored, entry)) return false;
    const after = before.filter((sibling) => sibling !== stored);
    this.#replace(bucket, entry, before, after);
    return true;
  }

  #replace(bucket: BucketState, entry: Entry, before: Cell, after: Cell): void {
    const removed = without(before, after);
    const added = without(after, before);
    const oldCollectable = bucket.collectable;
    for (const old of removed) countEntry(bucket, -1, old);
    for (const fresh of added) countEntry(bucket, 1, fresh);
    // The tombstone collector is idle while there is nothing to collect.
    if (oldCollectable === 0 && bucket.collectable > 0) this.concernsAll = true;
    const becameOnlyEntry = added.length === 1 && after.length === 1;
    if (!becameOnlyEntry) this.#otherChanges++;
    else if (before.length === 0) this.#inserted++;
    else this.#replaced++;
    this.#getPuts(bucket).put(entry.key, before, after);
    if (isInternalRecordKey(entry.key)) {
      this.emit({ kind: 'recorded', bucket, key: entry.key, cell: after });
      return;
    }
    const { name, policy } = bucket;
    if (policy.isReserved?.(entry.key)) return;
    bucket.conflicts?.update(before, after);
    const isRecordConflict = policy.mergesFields && (before.length > 1 || after.length > 1);
    if (isRecordConflict) this.emit({ kind: 'recordConflict', bucket, key: entry.key, cell: after });
    const { oldView, cell, isVisible, isAbsentDelete } = compareCells(policy, before, after, removed, added);
    if (hasPermanent(oldView)) bucket.permanentKeys--;
    if (hasPermanent(cell)) bucket.permanentKeys++;
    if (isVisible) {
      const change: CellUpdate = { bucket: name, entry, before: oldView, cell, from: this.source };
      this.#recordChange(added.length === 0 ? { ...change, isRemoval: true } : change);
    }
    if (isAbsentDelete) this.#recordAbsentDelete(name, entry.key);
  }

  #recordAbsentDelete(bucket: BucketName, key: string): void {
    this.#absentDeletes ??= [];
    this.#absentDeletes.push({ bucket, key });
  }

  #getPuts({ name }: BucketState): UncommittedCells {
    const existing = this.#puts?.get(name);
    if (existing) return existing;
    // These buckets hold the bucket definitions and the trust records.
    if (isSystemBucket(name)) this.concernsAll = true;
    const puts = new UncommittedCells(name);
    this.#puts ??= new Map();
    this.#puts.set(name, puts);
    return puts;
  }

  /**
   * Records a change for watchers. Consecutive changes to a key with many entries are merged, because each
   * update would otherwise keep its own copy of those entries in memory.
   */
  #recordChange(change: CellUpdate): void {
    const last = this.changes.at(-1);
    const isMerged = change.cell.length > LARGE_CELL_ENTRIES && isUpdateOfSameKey(last, change);
    if (isMerged) this.changes[this.changes.length - 1] = { ...change, before: last.before };
    else this.changes.push(change);
  }

  /**
   * Declares that every write in the frame was applied during the current `Replica.handle` call. The store
   * can then persist the frame's bytes without re-encoding them.
   */
  keepFrame(frame: Frame): void {
    this.#frames.push(frame);
    this.#framedWrites += frame.count;
  }

  cover(bucket: BucketState, writerId: WriterId, set: Intervals): void {
    bucket.vector.addAll(writerId, set);
    this.#vectorChanged(bucket, writerId);
  }

  coverAll(bucket: BucketState, dots: VersionVector): void {
    bucket.vector.merge(dots);
    if (dots.isShort) return dots.forEach((_, writerId) => this.#vectorChanged(bucket, writerId));
    bucket.recentWriters.addAll(dots);
    this.#recordMerge(bucket, 'vector', dots);
  }

  #recordMerge({ name }: BucketState, into: VectorMerge['into'], dots: VersionVector): void {
    this.#merges ??= [];
    this.#merges.push({ bucket: name, into, dots: dots.clone() });
  }

  /**
   * Removes versions from the version vector. This is needed when a writer id was reused, because other peers
   * have different writes with the same versions.
   */
  uncover(bucket: BucketState, writerId: WriterId, set: Intervals): void {
    bucket.vector.removeAll(writerId, set);
    this.#counters.vectorRollbacks++;
    this.#vectorChanged(bucket, writerId);
  }

  #vectorChanged(bucket: BucketState, writerId: WriterId): void {
    bucket.recentWriters.add(writerId);
    this.#vectors ??= new Map();
    markChanged(this.#vectors, bucket, writerId);
  }

  /**
   * Adds versions to the GC watermark, which records that their tombstones may have been garbage-collected
   * (rule "watermark update" in docs/internals/replication.md).
   */
  raiseGcWatermark(bucket: BucketState, dots: VersionVector): void {
    const added = dots.minus(bucket.gcWatermark);
    bucket.gcWatermark.merge(added);
    if (added.isLarge) return this.#recordMerge(bucket, 'gcWatermark', added);
    added.forEach((_, writerId) => {
      this.#gcWatermarks ??= new Map();
      markChanged(this.#gcWatermarks, bucket, writerId);
    });
  }

  setSyncTarget(bucket: BucketState, target: SyncTarget | undefined): void {
    bucket.syncTarget = target;
    this.#syncTargets ??= new Set();
    this.#syncTargets.add(bucket);
  }

  /** Records the greatest timestamp of any garbage-collected tombstone. */
  setDropped(bucket: BucketState, upTo: Stamp): void {
    bucket.droppedUpTo = upTo;
    this.#dropped ??= new Set();
    this.#dropped.add(bucket);
  }

  /** Returns the bucket's removal history, and stores the changes that the caller makes to it. */
  editRemovals(bucket: BucketState): RemovalHistory {
    this.#removals ??= new Set();
    this.#removals.add(bucket);
    return bucket.removals;
  }

  putMember(record: MemberRecord): void {
    this.#members ??= new Map();
    this.#members.set(record.peer, record);
  }

  putRaftLogChange(row: RaftLogChange): void {
    this.#raftLogChanges ??= [];
    this.#raftLogChanges.push(row);
  }

  /**
   * Records the state of this peer's copy of a bucket.
   *
   * The states `dropped` and `deleted` wipe the bucket, including the changes to it that the current
   * `Replica.handle` call has made so far. The caller must discard the `BucketState`. It must not open the
   * bucket again during the same call, because `StoreView` still shows the wiped entries.
   */
  putCopy(row: CopyRow): void {
    this.#copies ??= [];
    this.#copies.push(row);
    if (!wipesBucket(row)) return;
    const hadPuts = this.#puts?.delete(row.bucket);
    if (hadPuts) this.#otherChanges++;
    const byBucket = [this.#vectors, this.#gcWatermarks, this.#dropped, this.#removals, this.#syncTargets];
    for (const changed of byBucket) {
      if (!changed) continue;
      for (const bucket of changed.keys()) {
        if (bucket.name === row.bucket) changed.delete(bucket);
      }
    }
    this.#merges = this.#merges?.filter(({ bucket }) => bucket !== row.bucket);
    this.#raftLogChanges = this.#raftLogChanges?.filter(({ bucket }) => bucket !== row.bucket);
  }

  removeMember(peer: PeerId): void {
    this.#members ??= new Map();
    this.#members.set(peer, undefined);
  }

  /**
   * Requests a flush and returns its number. The replica receives `flushed` with that number once all changes
   * so far are on disk.
   */
  requestFlush(core: { flushes: number }): number {
    if (this.#flushMark === undefined) {
      core.flushes++;
      this.#flushMark = core.flushes;
    }
    return this.#flushMark;
  }

  /** Passes a payload to the local listeners. */
  deliver(delivery: Delivery): void {
    this.#deliveries ??= [];
    this.#deliveries.push(delivery);
  }

  /**
   * Whether the current `Replica.handle` call has changed any key. If so, `StoreView` is stale until the next
   * call.
   */
  get hasWritten(): boolean {
    return this.#puts !== undefined;
  }

  send(link: Link, message: PeerMessage): void {
    if (message.type === 'pastWriters' || message.type === 'goodbye') {
      this.#transmit(link, encodeMessage(message));
    } else if (!isPatchable(message)) {
      for (const part of splitVectors(message)) this.sendBytes(link, encodeMessage(part));
    } else {
      // A queued message must not see later changes to the vectors.
      link.patches.queue ??= [];
      link.patches.queue.push(mapVectors(message, (_, vector) => vector.clone()));
      this.releaseQueue(link);
    }
  }

  sendBytes(link: Link, bytes: Uint8Array): void {
    if (!link.patches.queue) {
      this.#transmit(link, bytes);
      return;
    }
    link.patches.queue.push(bytes);
    link.patches.queuedBytes += bytes.length;
    this.releaseQueue(link);
  }

  /**
   * Sends the link's queued messages once the two peers have agreed on the base vectors against which version
   * vector patches are computed. A full queue is sent without waiting for that agreement.
   */
  releaseQueue(link: Link): void {
    const { patches, remoteBuckets } = link;
    if (!patches.queue) return;
    const { queue, pending, queuedBytes } = patches;
    const isFull = queue.length >= MAX_QUEUED || queuedBytes >= PUSH_WINDOW_BYTES;
    if (pending.size > 0 && !isFull) return;
    patches.queue = undefined;
    patches.queuedBytes = 0;
    const receiverHas = (name: BucketName): boolean => remoteBuckets.has(name);
    const encode = (message: VectorMessage): Uint8Array[] =>
      splitVectors(patches.compress(message, receiverHas)).map(encodeMessage);
    for (const item of queue) {
      const parts = item instanceof Uint8Array ? [item] : encode(item);
      for (const bytes of parts) this.#transmit(link, bytes);
    }
  }

  #transmit(link: Link, bytes: Uint8Array): void {
    if (link.closing) return;
    link.flow.sent += bytes.length;
    this.#counters.bytesSent += bytes.length;
    this.#sends.push({ link: link.id, bytes });
  }

  close(link: Link, reason: string): void {
    if (link.closing) return;
    link.closing = true;
    this.concernsAll = true;
    this.#closes.push({ link: link.id, reason });
  }

  dial(url: string): void {
    this.#dials.push(url);
  }

  reply(request: number, outcome: ReplicaReply['outcome']): void {
    this.#replies.push({ request, outcome });
  }

  log(level: LogEvent['level'], event: string, message: string, fields?: LogEvent['fields']): void {
    this.#logEvents.push({ level, event, message, ...(fields && { fields }) });
  }

  /**
   * Ends the `Replica.handle` call and returns its effects.
   * @param more additional changes to persist, which the `Turn` does not track itself
   */
  finish(wakeAt: number, more: UntrackedChanges = {}): Effects {
    return {
      persist: this.#buildBatch(more),
      sends: this.#sends,
      closes: this.#closes,
      dials: this.#dials,
      replies: this.#replies,
      writeOutcomes: this.writeOutcomes,
      changes: this.changes,
      absentDeletes: this.#absentDeletes,
      copyChanges: this.copyChanges,
      deliveries: this.#deliveries,
      logEvents: this.#logEvents,
      flushMark: this.#flushMark,
      wakeAt,
    };
  }

  #buildBatch(more: UntrackedChanges): StoreBatch | undefined {
    const trackedChange =
      this.#puts ??
      this.#vectors ??
      this.#gcWatermarks ??
      this.#merges ??
      this.#dropped ??
      this.#removals ??
      this.#syncTargets ??
      this.#members ??
      this.#raftLogChanges ??
      this.#copies;
    if (trackedChange === undefined && !hasAnyChange(more)) return undefined;
    const batch = new TurnBatch(this.#puts, more);
    // True if the frames passed to `keepFrame` contain exactly the changes in `puts`.
    const framesMatchPuts =
      this.#otherChanges === 0 && this.#inserted + this.#replaced === this.#framedWrites;
    if (framesMatchPuts) {
      batch.frames = this.#frames;
      batch.areNew = this.#replaced === 0;
    }
    if (this.#vectors) batch.vectors = buildVectorRows(this.#vectors, 'vector');
    if (this.#gcWatermarks) batch.gcWatermarks = buildVectorRows(this.#gcWatermarks, 'gcWatermark');
    if (this.#dropped) batch.dropped = Array.from(this.#dropped, toDroppedRow);
    if (this.#removals) batch.removalChanges = Array.from(this.#removals, takeRemovalChange);
    if (this.#syncTargets) batch.syncTargets = Array.from(this.#syncTargets, toSyncTargetRow);
    if (this.#members) {
      const changes = [...this.#members];
      batch.members = changes.flatMap(([, record]) => record ?? []);
      batch.removedMembers = changes.filter(([, record]) => !record).map(([peer]) => peer);
    }
    batch.merges = this.#merges;
    batch.raftLogChanges = this.#raftLogChanges;
    batch.copies = this.#copies;
    return batch;
  }
}
