import { RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { Cell } from '../../model/cell.ts';
import type { StoreSnapshot } from '../../replica/state/store-interface.ts';
import type { FrameLocation } from './writer-frames.ts';

/** The maximum number of saved keys with several entries. Each takes about 400 bytes. */
const MAX_SAVED_CELLS = 2 ** 18;

// The states of a slot.
/** The live index still describes the slot. */
const UNCHANGED = 0;
/** The key has changed since the snapshot was taken. Its former cell is read at this slot. */
const SAVED = 1;
/** The slot's cell has been read, or is read at another slot. */
const SKIPPED = 2;

/** The live index from which a snapshot is taken. */
interface LiveIndex {
  isCurrent(slot: number): boolean;
  getSlots(bucket: BucketName, key: string): readonly number[];
  get(bucket: BucketName, key: string): Cell;
}

/**
 * A snapshot that copies no values. The log is append-only, so replaced values stay in their segment files,
 * and the log does not delete those files while the snapshot is open. The snapshot only records which writes
 * were current, in one byte per write.
 */
export class IndexSnapshot implements StoreSnapshot {
  /** The segments from `firstSegment` to `lastSegment` may contain entries of the snapshot. */
  readonly firstSegment: number;
  readonly lastSegment: number;
  readonly close: () => void;
  readonly #live: LiveIndex;
  readonly #frames: ReadonlyMap<BucketName, readonly (readonly FrameLocation[])[]>;
  readonly #firstSlot: number;
  readonly #states: Uint8Array;
  /** The saved cells with several entries, by their first slot. Their values stay on disk. */
  readonly #cells = new Map<number, Cell>();
  #hasOverflowed = false;

  /**
   * @param frames a copy of the frame lists of each bucket
   * @param extent the log's current range of slots (`endSlot` is exclusive) and of segments
   */
  constructor(
    live: LiveIndex,
    frames: ReadonlyMap<BucketName, readonly (readonly FrameLocation[])[]>,
    extent: {
      readonly firstSlot: number;
      readonly endSlot: number;
      readonly firstSegment: number;
      readonly lastSegment: number;
    },
    close: () => void,
  ) {
    this.#live = live;
    this.#frames = frames;
    this.#firstSlot = extent.firstSlot;
    this.#states = new Uint8Array(extent.endSlot - extent.firstSlot);
    this.firstSegment = extent.firstSegment;
    this.lastSegment = extent.lastSegment;
    this.close = close;
  }

  /** Must be called before a commit or a compaction changes the current writes of a key. */
  saveKey(bucket: BucketName, key: string): void {
    const slots = this.#live.getSlots(bucket, key);
    const [first] = slots;
    if (first === undefined || this.#getState(first) !== UNCHANGED) return;
    // The whole cell is read at its first slot, and its other slots are skipped.
    this.#setState(slots, SKIPPED);
    this.#setState([first], SAVED);
    if (slots.length === 1) return;
    if (this.#cells.size >= MAX_SAVED_CELLS) this.#hasOverflowed = true;
    if (!this.#hasOverflowed) this.#cells.set(first, this.#live.get(bucket, key));
  }

  *read(bucket: BucketName): Iterable<readonly Cell[]> {
    for (const frames of this.#frames.get(bucket) ?? []) {
      for (const location of frames) yield this.#readFrame(bucket, location);
    }
  }

  #readFrame(bucket: BucketName, { frame, base, hasSiblings }: FrameLocation): Cell[] {
    if (this.#hasOverflowed) {
      throw new RumeurError(
        'LIMIT_REACHED',
        `more than ${MAX_SAVED_CELLS} keys with several versions have changed since the snapshot was taken`,
        { hint: 'take a new backup, to a faster destination or at a time with fewer writes' },
      );
    }
    const cells: Cell[] = [];
    let whole: FrameLocation['frame'] | undefined;
    let keys: readonly string[] | undefined;
    for (let i = 0; i < frame.count; i++) {
      const slot = base + i;
      const state = this.#getState(slot);
      if (state === SKIPPED) continue;
      // The write was superseded before the snapshot was taken.
      if (state === UNCHANGED && !this.#live.isCurrent(slot)) continue;
      whole ??= frame.load();
      keys ??= whole.keys();
      const key = keys[i] as string;
      const mayHaveLiveSiblings = state === UNCHANGED && hasSiblings;
      const slots = mayHaveLiveSiblings ? this.#live.getSlots(bucket, key) : [slot];
      if (slots.length > 1) {
        cells.push(this.#live.get(bucket, key));
      } else {
        // A cell is saved only if the key had siblings and has changed since the snapshot was taken.
        const savedCell = this.#cells.get(slot);
        cells.push(savedCell ?? [whole.entry(i, key)]);
      }
      this.#cells.delete(slot);
      this.#setState(slots, SKIPPED);
    }
    return cells;
  }

  /** Returns `undefined` for a write that is newer than the snapshot. */
  #getState(slot: number): number | undefined {
    return this.#states[slot - this.#firstSlot];
  }

  #setState(slots: readonly number[], state: number): void {
    for (const slot of slots) this.#states[slot - this.#firstSlot] = state;
  }
}
