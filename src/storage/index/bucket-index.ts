import { isInternalRecordKey } from '../../model/base/idempotency-key-prefix.ts';
import type { WriterId } from '../../model/base/ids.ts';
import { ShardedMap } from '../../model/base/sharded-map.ts';
import type { IndexRange } from '../../model/base/key-range.ts';
import { RESERVED_PREFIX } from '../../model/policies/leader.ts';
import { type KeyTests, SortedKeys } from '../../model/base/sorted-keys.ts';
import { isNewerKey } from '../../protocol/protocol-18-limits.ts';
import { type FrameLocation, WriterFrames } from './writer-frames.ts';

/** The slots of the current writes of a key. Most keys have exactly one. */
export type Slots = number | readonly number[];

/** The heap overhead per key, excluding its characters: the string header and the map entry. */
const KEY_BYTES = 60;
/** The heap bytes of an element in a sorted key list, including the spare capacity of its block. */
const ORDERED_KEY_BYTES = 12;
/** The number of keys that one call of `buildOrder` visits. That takes 1 to 3 milliseconds. */
const KEYS_PER_STEP = 1024;

/** The in-memory index of one bucket: the slots of each key, and the frames of each writer id. */
export class BucketIndex {
  readonly slots = new ShardedMap<Slots>();
  /** The approximate number of bytes that the bucket's current writes occupy in the log. */
  liveBytes = 0;
  /** See `StoreView.hasNewerKeys`. */
  newerKeyCount = 0;
  /** All keys in order: `undefined` until the first range read, and incomplete while `#build` is set. */
  #order: SortedKeys | undefined;
  /** `changed` holds the keys inserted or removed during the build. The order already reflects them. */
  #build: { readonly remaining: Iterator<[string, Slots]>; readonly changed: ShardedMap<true> } | undefined;
  /** The internal keys are always kept in order, because the replica reads them by prefix and cannot wait. */
  readonly #internalOrder = new SortedKeys();
  /** Most past writers have only one frame, which is stored without a list to save memory. */
  readonly #writerIds = new Map<WriterId, WriterFrames | FrameLocation>();
  #slotBytes = 0;

  /** Estimated heap bytes of the keys. */
  get keyBytes(): number {
    const ordered = this.#internalOrder.size + (this.#order?.size ?? 0);
    const changed = this.#build?.changed.size ?? 0;
    return this.#slotBytes + ORDERED_KEY_BYTES * ordered + KEY_BYTES * changed;
  }

  get writerIds(): Iterable<WriterId> {
    return this.#writerIds.keys();
  }

  getFrames(writerId: WriterId): WriterFrames | undefined {
    const stored = this.#writerIds.get(writerId);
    return stored && toWriterFrames(stored);
  }

  /** Returns the frame of a writer that has exactly one. That saves building the list of `getFrames`. */
  getOnlyFrame(writerId: WriterId): FrameLocation | undefined {
    const stored = this.#writerIds.get(writerId);
    return stored instanceof WriterFrames ? undefined : stored;
  }

  /** Returns the current frames of each writer id. Later changes of the index do not affect the lists. */
  copyFrames(): FrameLocation[][] {
    return Array.from(this.#writerIds.values(), (stored) => toWriterFrames(stored).copy());
  }

  add(location: FrameLocation): void {
    const { writerId } = location.frame;
    const frames = this.getFrames(writerId);
    frames?.add(location);
    this.#writerIds.set(writerId, frames ?? location);
  }

  /** Removes a segment's frames from the index. The segment must have no current writes left. */
  forget(segment: number): void {
    for (const [writerId, stored] of this.#writerIds) {
      if (stored instanceof WriterFrames) {
        const rest = stored.forget(segment);
        if (rest.length === 0) this.#writerIds.delete(writerId);
        if (rest.length === 1) this.#writerIds.set(writerId, rest[0] as FrameLocation);
      } else if (stored.segment === segment) {
        this.#writerIds.delete(writerId);
      }
    }
  }

  /** Adds a key that is not in the index. */
  insert(key: string, slot: number): void {
    this.slots.set(key, slot);
    if (isInternal(key)) this.#internalOrder.add(key);
    this.#order?.add(key);
    this.#build?.changed.set(key, true);
    this.#slotBytes += KEY_BYTES + key.length;
    if (isNewerKey(key)) this.newerKeyCount++;
  }

  /** Removes a key that has no current writes left. */
  remove(key: string): void {
    this.slots.delete(key);
    if (isInternal(key)) this.#internalOrder.remove(key);
    this.#order?.remove(key);
    this.#build?.changed.set(key, true);
    this.#slotBytes -= KEY_BYTES + key.length;
    if (isNewerKey(key)) this.newerKeyCount--;
  }

  /** See `SortedKeys.markChanged`. */
  markChanged(key: string): void {
    this.#order?.markChanged(key);
  }

  /** Runs one step of building the key order. Returns whether the order is complete. */
  buildOrder(): boolean {
    if (!this.#order) {
      this.#build = { remaining: this.slots[Symbol.iterator](), changed: new ShardedMap() };
      this.#order = new SortedKeys();
    }
    // An earlier call has completed the order.
    if (!this.#build) return true;
    const { remaining, changed } = this.#build;
    for (let i = 0; i < KEYS_PER_STEP; i++) {
      const next = remaining.next();
      if (next.done === true) {
        this.#build = undefined;
        return true;
      }
      const [key] = next.value;
      if (!changed.get(key)) this.#order.add(key);
    }
    return false;
  }

  /** Yields the keys of a range. First completes the key order, unless the range has an internal prefix. */
  keysWithin(range: IndexRange, tests?: KeyTests): Iterable<string> {
    if (isInternal(range.prefix ?? '')) return this.#internalOrder.within(range);
    let isComplete = false;
    while (!isComplete) isComplete = this.buildOrder();
    return (this.#order as SortedKeys).within(range, tests);
  }
}

const toWriterFrames = (stored: WriterFrames | FrameLocation): WriterFrames =>
  stored instanceof WriterFrames ? stored : new WriterFrames(stored);

/** Whether a key has the prefix of idempotency records, or that of a leader bucket's system keys. */
const isInternal = (key: string): boolean => key.startsWith(RESERVED_PREFIX) || isInternalRecordKey(key);
