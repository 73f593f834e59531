import { lowerBound } from '../../model/base/collections.ts';
import type { Entry } from '../../model/entry.ts';
import type { DotOrder, StampRange } from '../../replica/state/store-interface.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import { maxStamp, type Stamp } from '../../model/timestamp.ts';

/** The position of a frame in the log, and how many of its writes are current. */
export interface FrameLocation {
  readonly frame: Frame;
  /** The slot of the frame's first write. A slot is a write's position among all writes, in log order. */
  readonly base: number;
  /** The number of the frame's segment. */
  readonly segment: number;
  /** The number of current writes in the frame, and how many of those writes are collectable. */
  currentCount: number;
  collectable: number;
  /** Whether a write of the frame has ever been one of several current writes of its key. */
  hasSiblings: boolean;
}

/** A placeholder in `#maxSeqs`. Real sequence numbers start at 1. */
const NOT_COMPUTED = 0;

const byRisingSeq = (a: Entry, b: Entry): number => a.seq - b.seq;
const byFallingSeq = (a: Entry, b: Entry): number => b.seq - a.seq;

/**
 * The frames of one writer, ordered by sequence number. Used to look up writes by version. The sequence
 * number ranges of the frames rarely overlap, because writes are appended and compacted in sequence order.
 */
export class WriterFrames implements StampRange {
  oldest: Stamp;
  newest: Stamp;
  /** Sorted by first sequence number. */
  #frames: FrameLocation[];
  /** For each frame, the highest sequence number in that frame or in any earlier frame. */
  #maxSeqs: number[];

  constructor(first: FrameLocation) {
    const { frame } = first;
    this.#frames = [first];
    this.#maxSeqs = [frame.last];
    this.oldest = frame.stamp(0);
    this.newest = frame.stamp(frame.count - 1);
  }

  add(location: FrameLocation): void {
    const { frame } = location;
    const oldest = frame.stamp(0);
    if (oldest < this.oldest) this.oldest = oldest;
    this.newest = maxStamp(this.newest, frame.stamp(frame.count - 1));
    // A new write follows all earlier ones, which needs no search.
    if (frame.first > (this.#maxSeqs.at(-1) ?? 0)) {
      this.#frames.push(location);
      this.#maxSeqs.push(frame.last);
      return;
    }
    const at = this.#firstAbove(frame.first);
    this.#frames.splice(at, 0, location);
    this.#maxSeqs.splice(at, 0, NOT_COMPUTED);
    this.#updateMaxSeqs(at);
  }

  /** Returns the slots of all stored copies of a write, including superseded ones. */
  findSlots(seq: number): number[] {
    const slots: number[] = [];
    for (const { frame, base } of this.#frames.slice(this.#firstReaching(seq), this.#firstAbove(seq))) {
      const i = frame.findIndex(seq);
      if (i < frame.count && frame.seq(i) === seq) slots.push(base + i);
    }
    return slots;
  }

  copy(): FrameLocation[] {
    return this.#frames.slice();
  }

  /** Removes the frames of a segment, and returns the remaining frames. */
  forget(segment: number): readonly FrameLocation[] {
    const rest = this.#frames.filter((location) => location.segment !== segment);
    if (rest.length < this.#frames.length) {
      this.#frames = rest;
      this.#maxSeqs = rest.map(() => NOT_COMPUTED);
      this.#updateMaxSeqs(0);
    }
    return rest;
  }

  #updateMaxSeqs(from: number): void {
    let maxSeq = this.#maxSeqs[from - 1] ?? 0;
    for (let i = from; i < this.#frames.length; i++) {
      maxSeq = Math.max(maxSeq, (this.#frames[i] as FrameLocation).frame.last);
      // Stop early. If this value of `#maxSeqs` is unchanged, all later values are unchanged too.
      if (this.#maxSeqs[i] === maxSeq) return;
      this.#maxSeqs[i] = maxSeq;
    }
  }

  /**
   * Yields the entries with sequence numbers from `lo` to `hi`, in the given order.
   * @param open returns the matching entries of a frame in ascending order. Called only when a frame is
   *   reached.
   */
  *entries(
    lo: number,
    hi: number,
    order: DotOrder,
    open: (location: FrameLocation) => Entry[],
  ): Iterable<Entry> {
    const isRising = order === 'rising';
    const compare = isRising ? byRisingSeq : byFallingSeq;
    const from = this.#firstReaching(lo);
    const last = this.#firstAbove(hi) - 1;
    // The entries that have been read but not yielded yet, in the requested order.
    let found: Entry[] = [];
    const frameCount = last - from + 1;
    for (let step = 0; step < frameCount; step++) {
      const at = isRising ? from + step : last - step;
      const opened = open(this.#frames[at] as FrameLocation);
      if (found.length === 0) found = isRising ? opened : opened.reverse();
      else found = [...found, ...opened].sort(compare);
      const heldBack = this.#findHeldBack(found, at, order);
      const readyCount = heldBack < 0 ? found.length : heldBack;
      yield* found.splice(0, readyCount);
    }
  }

  /**
   * The sequence number ranges of frames can overlap, so the frames that are visited after frame `at` may contain
   * entries that must be yielded first. Returns the index of the first entry that must wait for them, or -1.
   */
  #findHeldBack(entries: readonly Entry[], at: number, order: DotOrder): number {
    if (order === 'rising') {
      const lowestRemaining = this.#frames[at + 1]?.frame.first ?? Infinity;
      return entries.findIndex(({ seq }) => seq >= lowestRemaining);
    }
    const highestRemaining = this.#maxSeqs[at - 1] ?? 0;
    return entries.findIndex(({ seq }) => seq <= highestRemaining);
  }

  #firstAbove(seq: number): number {
    return lowerBound(this.#frames.length, (i) => (this.#frames[i] as FrameLocation).frame.first > seq);
  }

  #firstReaching(seq: number): number {
    return lowerBound(this.#maxSeqs.length, (i) => (this.#maxSeqs[i] as number) >= seq);
  }
}
