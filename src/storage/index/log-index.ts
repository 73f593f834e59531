import QuickLRU from 'quick-lru';
import { getOrCreate, lowerBound } from '../../model/base/collections.ts';
import type { BucketName, WriterId } from '../../model/base/ids.ts';
import { type Cell, EMPTY_CELL, LARGE_CELL_ENTRIES } from '../../model/cell.ts';
import { isPermanentChecksum, isTombstoneChecksum } from '../../model/entry-checksum.ts';
import { type Dot, isSameDot } from '../../model/vector/dot.ts';
import { compareEntries, type Entry } from '../../model/entry.ts';
import { type Frame, FrameEntry } from '../../protocol/frame/frame.ts';
import type { IndexRange } from '../../model/base/key-range.ts';
import type { StampRange, StoreSnapshot, StoreView } from '../../replica/state/store-interface.ts';
import { BucketIndex, type Slots } from './bucket-index.ts';
import type { FrameLocation } from './writer-frames.ts';
import { IndexSnapshot } from './index-snapshot.ts';
import { SlotTable } from './slot-table.ts';

/**
 * How the writes of a frame are added to the index:
 * - `replace`: each write replaces all current writes of its key.
 * - `new`: the keys are distinct and are not in the index yet.
 * - `sibling`: each write is added next to the current writes of its key.
 */
export type ApplyMode = 'replace' | 'new' | 'sibling';

/** Selects the entries of a scan by version. Only `all` reads their values ahead. */
type DotFilter = 'all' | 'collectable' | 'withTags';

/** Is notified of each write that becomes current (`by` is 1) or stops being current (`by` is -1). */
export interface IndexObserver {
  onWrite(by: 1 | -1, frame: Frame, i: number, key: string, check: number): void;
  /** The key now has several current writes. */
  onSiblings(bucket: BucketName, key: string): void;
  /** All writes of the bucket have stopped being current. `onWrite` is not called for them. */
  onWipe(bucket: BucketName): void;
}

/** The heap bytes that the index uses per frame. Compaction reduces the total by merging frames. */
export const FRAME_BYTES = 400;
/** The index caches at least this many of the cells with several writes that were read last. */
const MIN_CACHED_CELLS = 32;

/**
 * The in-memory index of the log. It maps each key to the positions of its current writes. Both new commits
 * and replay at startup update the index in log order.
 */
export class LogIndex implements StoreView {
  readonly #buckets = new Map<BucketName, BucketIndex>();
  /** In log order. */
  #frames: FrameLocation[] = [];
  /** The first slot of each frame in `#frames`. A binary search is faster on plain numbers. */
  #bases: number[] = [];
  readonly #slots = new SlotTable();
  readonly #snapshots = new Set<IndexSnapshot>();
  /** Cells with several writes, by their list of slots. Their entries keep their identity across writes. */
  readonly #cachedCells = new QuickLRU<readonly number[], Cell>({ maxSize: MIN_CACHED_CELLS });
  /** Set during replay. */
  observer: IndexObserver | undefined;
  #liveBytes = 0;
  /** The segments before this one are forgotten. */
  #firstSegment = 0;
  /** The size of the frames of wiped buckets, by segment. */
  readonly #wipedBytes = new Map<number, number>();
  /**
   * The frame that was most recently opened to look up writes by version. It is cached because the next
   * versions are usually in the same frame.
   */
  #lastOpened: { readonly frame: Frame; readonly whole: Frame; readonly keys: readonly string[] } | undefined;

  /** The approximate number of bytes that the current writes occupy in the log. */
  get liveBytes(): number {
    return this.#liveBytes;
  }

  get hasNewerKeys(): boolean {
    return this.#buckets.keys().some((name) => this.hasNewerKeysIn(name));
  }

  hasNewerKeysIn(name: BucketName): boolean {
    return (this.#buckets.get(name)?.newerKeyCount ?? 0) > 0;
  }

  estimateBytes(name: BucketName): number {
    const liveBytes = this.#buckets.get(name)?.liveBytes ?? 0;
    return Math.max(0, Math.round(liveBytes));
  }

  /** The number of bytes that the frames of wiped buckets still occupy in the log. */
  get wipedBytes(): number {
    let sum = 0;
    for (const bytes of this.#wipedBytes.values()) sum += bytes;
    return sum;
  }

  get frameCount(): number {
    return this.#frames.length;
  }

  /** Estimated heap bytes of the whole index. */
  get heapBytes(): number {
    let bytes = FRAME_BYTES * this.#frames.length;
    for (const { keyBytes } of this.#buckets.values()) bytes += keyBytes;
    return bytes;
  }

  /** Frees the index of a closed store. Otherwise, reopening the store would need memory for two indexes. */
  clear(): void {
    this.#buckets.clear();
    this.#cachedCells.clear();
    this.#frames = [];
    this.#bases = [];
  }

  get buckets(): Iterable<BucketName> {
    return this.#buckets.keys();
  }

  /** Returns the writer ids that have frames in a bucket. */
  writerIds(name: BucketName): Iterable<WriterId> {
    return this.#buckets.get(name)?.writerIds ?? [];
  }

  /** Indexes a frame that was appended to the log. Its writes become current. */
  addFrame(frame: Frame, segment: number, mode: ApplyMode): FrameLocation {
    const location = {
      frame,
      base: this.#slots.end,
      segment,
      currentCount: frame.count,
      collectable: 0,
      hasSiblings: false,
    };
    const bucket = this.#bucket(frame.bucket);
    this.#frames.push(location);
    this.#bases.push(location.base);
    bucket.add(location);
    this.#liveBytes += frame.length;
    bucket.liveBytes += frame.length;
    const keys = frame.keys();
    for (let i = 0; i < frame.count; i++) {
      const key = keys[i] as string;
      const slot = location.base + i;
      const check = frame.check(i);
      this.#slots.push(check, frame.valueEnd(i));
      if (!isPermanentChecksum(check)) location.collectable++;
      this.observer?.onWrite(1, frame, i, key, check);
      if (mode === 'new') {
        bucket.insert(key, slot);
        continue;
      }
      this.#saveKey(frame.bucket, key);
      if (mode === 'replace') this.#replace(bucket, key, slot);
      else this.#addSibling(bucket, key, slot, location);
      if (frame.hasMeta || isTombstoneChecksum(check)) bucket.markChanged(key);
    }
    return location;
  }

  /** Makes the write in `slot` the only current write of its key. */
  #replace(bucket: BucketIndex, key: string, slot: number): void {
    const former = bucket.slots.get(key);
    if (former === undefined) {
      bucket.insert(key, slot);
      return;
    }
    if (typeof former === 'number') {
      this.#markSuperseded(bucket, key, former);
    } else {
      for (const formerSlot of former) this.#markSuperseded(bucket, key, formerSlot);
      this.#cachedCells.delete(former);
    }
    bucket.slots.set(key, slot);
  }

  /** Adds the write in `slot` to the current writes of its key, replacing any write with the same version. */
  #addSibling(bucket: BucketIndex, key: string, slot: number, location: FrameLocation): void {
    const former = toSlotList(bucket.slots.get(key));
    // Supersede the earlier copy of this write. Only another frame of its writer can hold one.
    const hasOtherFrames = !bucket.getOnlyFrame(location.frame.writerId);
    const others = hasOtherFrames ? this.#supersedeVersion(bucket, key, former, this.#getDot(slot)) : former;
    const [first] = others;
    if (first === undefined) {
      // Compaction copies each write in this way, so the key must not leave the key order meanwhile.
      if (former.length === 0) bucket.insert(key, slot);
      else bucket.slots.set(key, slot);
      return;
    }
    const slots = this.#appendSlot(others, slot);
    bucket.slots.set(key, slots);
    bucket.markChanged(key);
    this.#updateCachedCell(others, slots, (cell) => insertEntry(cell, this.#getEntry(key, slot)));
    location.hasSiblings = true;
    // The other writes were marked when they were added.
    if (slots.length === 2) this.#find(first).hasSiblings = true;
    this.observer?.onSiblings(location.frame.bucket, key);
  }

  /** Copying a long list for each write would take quadratic time. Only a snapshot needs the old list. */
  #appendSlot(slots: readonly number[], slot: number): readonly number[] {
    if (slots.length <= LARGE_CELL_ENTRIES || this.#snapshots.size > 0) return slots.concat(slot);
    (slots as number[]).push(slot);
    return slots;
  }

  /** Removes the write with this version from the current writes of its key. */
  remove(name: BucketName, key: string, dot: Dot): void {
    this.#saveKey(name, key);
    this.#removeVersion(this.#bucket(name), key, dot);
  }

  /** Removes all writes and keys of a bucket. Open snapshots still see them. */
  wipe(name: BucketName): void {
    const bucket = this.#buckets.get(name);
    if (!bucket) return;
    if (this.#snapshots.size > 0) {
      for (const [key] of bucket.slots) this.#saveKey(name, key);
    }
    for (const location of bucket.copyFrames().flat()) {
      const { frame, base, segment } = location;
      for (let i = 0; i < frame.count; i++) this.#slots.markSuperseded(base + i);
      location.currentCount = 0;
      location.collectable = 0;
      this.#wipedBytes.set(segment, (this.#wipedBytes.get(segment) ?? 0) + frame.length);
    }
    this.#liveBytes -= bucket.liveBytes;
    this.#buckets.delete(name);
    this.observer?.onWipe(name);
  }

  /** Removes the key's current write with this version, if there is one. */
  #removeVersion(bucket: BucketIndex, key: string, dot: Dot): void {
    const former = toSlotList(bucket.slots.get(key));
    const rest = this.#supersedeVersion(bucket, key, former, dot);
    if (rest === former) return;
    if (rest.length > 1) bucket.slots.set(key, rest);
    else if (rest.length === 1) bucket.slots.set(key, rest[0] as number);
    else bucket.remove(key);
  }

  /** Returns the slots without that of this version. The caller must store them. */
  #supersedeVersion(bucket: BucketIndex, key: string, slots: readonly number[], dot: Dot): readonly number[] {
    const at = this.#findVersion(bucket, slots, dot);
    if (at < 0) return slots;
    this.#markSuperseded(bucket, key, slots[at] as number);
    const rest = slots.toSpliced(at, 1);
    this.#updateCachedCell(slots, rest, (cell) => cell.filter((entry) => !isSameDot(entry, dot)));
    return rest;
  }

  /** Returns the index in `slots` of the write with this version, or -1. */
  #findVersion(bucket: BucketIndex, slots: readonly number[], dot: Dot): number {
    if (slots.length <= LARGE_CELL_ENTRIES) {
      return slots.findIndex((slot) => isSameDot(this.#getDot(slot), dot));
    }
    for (const slot of bucket.getFrames(dot.writerId)?.findSlots(dot.seq) ?? []) {
      const at = lowerBound(slots.length, (i) => (slots[i] as number) >= slot);
      if (slots[at] === slot) return at;
    }
    return -1;
  }

  #updateCachedCell(former: readonly number[], slots: readonly number[], update: (cell: Cell) => Cell): void {
    const cell = this.#cachedCells.peek(former);
    if (!cell) return;
    this.#cachedCells.delete(former);
    this.#cachedCells.set(slots, update(cell));
  }

  #markSuperseded(bucket: BucketIndex, key: string, slot: number): void {
    const location = this.#find(slot);
    const { frame, base } = location;
    const check = this.#slots.check(slot);
    this.#slots.markSuperseded(slot);
    location.currentCount--;
    const bytes = this.#measureWrite(location, slot);
    this.#liveBytes -= bytes;
    bucket.liveBytes -= bytes;
    if (!isPermanentChecksum(check)) location.collectable--;
    if (isTombstoneChecksum(check)) bucket.markChanged(key);
    this.observer?.onWrite(-1, frame, slot - base, key, check);
  }

  /** Returns the size of a write's value, plus an equal share of the rest of its frame. */
  #measureWrite({ frame, base }: FrameLocation, slot: number): number {
    if (frame.count === 1) return frame.length;
    const slots = this.#slots;
    const lastSlot = base + frame.count - 1;
    // A frame that repeats a key supersedes a write before all of its slots exist.
    const valueBytes = lastSlot < slots.end ? slots.valueEnd(lastSlot) : frame.valueEnd(frame.count - 1);
    const valueStart = slot === base ? 0 : slots.valueEnd(slot - 1);
    return slots.valueEnd(slot) - valueStart + (frame.length - valueBytes) / frame.count;
  }

  /** Whether the write in `slot` is a current write of its key. */
  isCurrent(slot: number): boolean {
    const firstSlot = this.#bases[0] ?? Infinity;
    return slot >= firstSlot && this.#slots.isCurrent(slot);
  }

  /** Returns the slots of the current writes of a key, in ascending order. */
  getSlots(name: BucketName, key: string): readonly number[] {
    return toSlotList(this.#buckets.get(name)?.slots.get(key));
  }

  openSnapshot(): StoreSnapshot {
    const frames = new Map(Array.from(this.#buckets, ([name, bucket]) => [name, bucket.copyFrames()]));
    const endSlot = this.#slots.end;
    const extent = {
      firstSlot: this.#bases[0] ?? endSlot,
      endSlot,
      firstSegment: this.#firstSegment,
      lastSegment: this.#frames.at(-1)?.segment ?? 0,
    };
    const snapshot: IndexSnapshot = new IndexSnapshot(this, frames, extent, () =>
      this.#snapshots.delete(snapshot),
    );
    this.#snapshots.add(snapshot);
    return snapshot;
  }

  /** Whether an open snapshot may still read a segment. The log must not delete its file. */
  isPinned(segment: number): boolean {
    return [...this.#snapshots].some(
      ({ firstSegment, lastSegment }) => firstSegment <= segment && segment <= lastSegment,
    );
  }

  #saveKey(name: BucketName, key: string): void {
    if (this.#snapshots.size > 0) {
      for (const snapshot of this.#snapshots) snapshot.saveKey(name, key);
    }
  }

  /** Yields the frames of a segment, from the one at `fromSlot` on. Works only for the oldest segment. */
  *listFrames(segment: number, fromSlot = 0): Iterable<FrameLocation> {
    const from = lowerBound(this.#bases.length, (i) => (this.#bases[i] as number) >= fromSlot);
    for (let i = from; i < this.#frames.length; i++) {
      const location = this.#frames[i] as FrameLocation;
      if (location.segment !== segment) return;
      yield location;
    }
  }

  /** Drops the frames of the oldest segment, which must have no current writes. */
  forget(segment: number): void {
    const from = lowerBound(
      this.#frames.length,
      (i) => (this.#frames[i] as FrameLocation).segment !== segment,
    );
    this.#firstSegment = segment + 1;
    this.#wipedBytes.delete(segment);
    this.#frames = this.#frames.slice(from);
    this.#bases = this.#bases.slice(from);
    this.#slots.forgetBelow(this.#bases[0] ?? this.#slots.end);
    for (const bucket of this.#buckets.values()) bucket.forget(segment);
  }

  get(name: BucketName, key: string): Cell {
    const slots = this.#buckets.get(name)?.slots.get(key);
    return slots === undefined ? EMPTY_CELL : this.#cell(key, slots);
  }

  hasPermanent(name: BucketName, key: string): boolean {
    return this.getSlots(name, key).some((slot) => isPermanentChecksum(this.#slots.check(slot)));
  }

  findPosition(name: BucketName, key: string): number | undefined {
    const slots = this.#buckets.get(name)?.slots.get(key);
    return typeof slots === 'number' ? slots : undefined;
  }

  /** Yields the entries of each key. The keys are in no particular order. */
  *all(name: BucketName): Iterable<Cell> {
    for (const [key, slots] of this.#buckets.get(name)?.slots ?? []) yield this.#cell(key, slots);
  }

  *listAllKeys(name: BucketName): Iterable<string> {
    for (const [key] of this.#buckets.get(name)?.slots ?? []) yield key;
  }

  /** Yields the entries of each key that has several current writes. The keys are in no particular order. */
  *siblingCells(name: BucketName): Iterable<Cell> {
    for (const [key, slots] of this.#buckets.get(name)?.slots ?? []) {
      if (typeof slots !== 'number') yield this.#cell(key, slots);
    }
  }

  *cells(name: BucketName, range: IndexRange): Iterable<Cell> {
    const bucket = this.#buckets.get(name);
    if (!bucket) return;
    const isTombstone = (slot: number): boolean => isTombstoneChecksum(this.#slots.check(slot));
    const isDeleted = (key: string): boolean => toSlotList(bucket.slots.get(key)).every(isTombstone);
    const isPlain = (key: string): boolean => this.#isPlain(bucket.slots.get(key) as Slots);
    const tests = {
      ...(range.ignoresDeleted && { deleted: isDeleted }),
      ...(range.onPlainKeys && { plain: isPlain }),
    };
    for (const key of bucket.keysWithin(range, tests)) yield this.#cell(key, bucket.slots.get(key) as Slots);
  }

  /** See `IndexRange.onPlainKeys`. */
  #isPlain(slots: Slots): boolean {
    if (typeof slots !== 'number' || !isPermanentChecksum(this.#slots.check(slots))) return false;
    const { frame, base } = this.#find(slots);
    return !frame.readMeta(slots - base).renewsBatch;
  }

  buildOrder(name: BucketName): boolean {
    return this.#buckets.get(name)?.buildOrder() ?? true;
  }

  dots(...range: Parameters<StoreView['dots']>): Iterable<Entry> {
    return this.#scanDots('all', ...range);
  }

  getStampRange(name: BucketName, writerId: WriterId): StampRange | undefined {
    const bucket = this.#buckets.get(name);
    const frame = bucket?.getOnlyFrame(writerId)?.frame;
    if (!frame) return bucket?.getFrames(writerId);
    return { oldest: frame.stamp(0), newest: frame.stamp(frame.count - 1) };
  }

  get position(): number {
    return this.#slots.end;
  }

  listWritersSince(name: BucketName, position: number): Iterable<WriterId> {
    const from = lowerBound(this.#bases.length, (i) => (this.#bases[i] as number) >= position);
    const writerIds = new Set<WriterId>();
    for (const { frame } of this.#frames.slice(from)) {
      if (frame.bucket === name) writerIds.add(frame.writerId);
    }
    return writerIds;
  }

  collectable(...range: Parameters<StoreView['collectable']>): Iterable<Entry> {
    return this.#scanDots('collectable', ...range, 'rising');
  }

  listTaggingWriters(name: BucketName): WriterId[] {
    const frames = this.#buckets.get(name)?.copyFrames() ?? [];
    return frames.flatMap((locations) => locations.find(hasCurrentTags)?.frame.writerId ?? []);
  }

  withTags(name: BucketName, writerId: WriterId, lo: number): Iterable<Entry> {
    return this.#scanDots('withTags', name, writerId, lo, Number.MAX_SAFE_INTEGER, 'rising');
  }

  #scanDots(filter: DotFilter, ...range: Parameters<StoreView['dots']>): Iterable<Entry> {
    const [name, writerId, lo, hi, order] = range;
    const bucket = this.#buckets.get(name);
    const onlyFrame = bucket?.getOnlyFrame(writerId);
    if (onlyFrame) {
      const entries = this.#listCurrentEntries(onlyFrame, lo, hi, filter);
      return order === 'rising' ? entries : entries.reverse();
    }
    const frames = bucket?.getFrames(writerId);
    if (!frames) return [];
    return frames.entries(lo, hi, order, (location) => this.#listCurrentEntries(location, lo, hi, filter));
  }

  #listCurrentEntries(location: FrameLocation, lo: number, hi: number, filter: DotFilter): Entry[] {
    if (filter === 'withTags' && !location.frame.hasTags) return [];
    const collectableOnly = filter === 'collectable';
    const candidates = collectableOnly ? location.collectable : location.currentCount;
    if (candidates === 0) return [];
    const { frame, base } = location;
    const from = frame.findIndex(lo);
    const to = frame.findIndex(hi + 1);
    if (from === to) return [];
    const { whole, keys } = this.#openFrame(frame, filter);
    // This parses the metadata of the frame once, for the caller too.
    const metas = filter === 'withTags' ? frame.metas() : undefined;
    const entries: Entry[] = [];
    for (let i = from; i < to; i++) {
      const slot = base + i;
      if (!this.isCurrent(slot)) continue;
      if (metas && !metas[i]?.tags) continue;
      if (collectableOnly && isPermanentChecksum(this.#slots.check(slot))) continue;
      entries.push(this.#buildEntry(keys[i] as string, whole, i, slot));
    }
    return entries;
  }

  /** Loads the whole frame in one read, because callers that scan by version usually need the values too. */
  #openFrame(frame: Frame, filter: DotFilter): { readonly whole: Frame; readonly keys: readonly string[] } {
    if (filter !== 'all') return { whole: frame, keys: frame.keys() };
    if (this.#lastOpened?.frame !== frame) {
      const whole = frame.load();
      this.#lastOpened = { frame, whole, keys: whole.keys() };
    }
    return this.#lastOpened;
  }

  #cell(key: string, slots: Slots): Cell {
    if (typeof slots === 'number') return [this.#getEntry(key, slots)];
    const build = (): Cell => slots.map((slot) => this.#getEntry(key, slot)).sort(compareEntries);
    return getOrCreate(this.#cachedCells, slots, build);
  }

  #getEntry(key: string, slot: number): Entry {
    const { frame, base } = this.#find(slot);
    return this.#buildEntry(key, frame, slot - base, slot);
  }

  #buildEntry(key: string, frame: Frame, i: number, slot: number): Entry {
    const slots = this.#slots;
    const valueStart = i === 0 ? 0 : slots.valueEnd(slot - 1);
    return new FrameEntry(key, frame, i, slots.check(slot), valueStart, slots.valueEnd(slot));
  }

  #getDot(slot: number): Dot {
    const { frame, base } = this.#find(slot);
    return { writerId: frame.writerId, seq: frame.seq(slot - base) };
  }

  /** Each overwrite calls this twice, so it avoids the callback of `lowerBound`. */
  #find(slot: number): FrameLocation {
    const bases = this.#bases;
    let low = 0;
    let high = bases.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((bases[middle] as number) > slot) high = middle;
      else low = middle + 1;
    }
    return this.#frames[low - 1] as FrameLocation;
  }

  #bucket(name: BucketName): BucketIndex {
    let bucket = this.#buckets.get(name);
    if (bucket === undefined) {
      bucket = new BucketIndex();
      this.#buckets.set(name, bucket);
    }
    return bucket;
  }
}

const hasCurrentTags = ({ frame, currentCount }: FrameLocation): boolean => currentCount > 0 && frame.hasTags;

function insertEntry(cell: Cell, entry: Entry): Cell {
  const at = lowerBound(cell.length, (i) => compareEntries(cell[i] as Entry, entry) > 0);
  return cell.toSpliced(at, 0, entry);
}

const toSlotList = (slots: Slots | undefined): readonly number[] => {
  if (slots === undefined) return [];
  if (typeof slots === 'number') return [slots];
  return slots;
};
