import { Frame } from '../../protocol/frame/frame.ts';
import { TARGET_FRAME_BYTES } from '../../protocol/limits.ts';
import type { LogIndex } from '../index/log-index.ts';
import type { FrameLocation } from '../index/writer-frames.ts';
import { FrameBuilder } from '../../protocol/frame/frame-builder.ts';

export interface CompactionLimits {
  /** Compaction starts when the size of the log exceeds `2 * liveBytes + slackBytes`. */
  readonly slackBytes: number;
  /** Compaction also starts when there are more segments than this. Every restart adds a segment. */
  readonly maxSegments: number;
}

/** While compaction is needed, it processes this many bytes of old log for each new byte written. */
const COMPACTION_RATIO = 4;

/**
 * Compacts the log incrementally, by copying the current writes of the oldest segment to the end of the log.
 *
 * Based on Rosenblum and Ousterhout, "The Design and Implementation of a Log-Structured File System", 1992.
 * Unlike the segment cleaner in that paper, this compactor always picks the oldest segment. The removal
 * records in that segment can be discarded safely, because they refer to earlier writes and no older segment
 * remains. See docs/internals/storage.md.
 */
export class Compactor {
  readonly #index: LogIndex;
  readonly #limits: CompactionLimits;
  #budget = 0;
  /** No earlier frame has a current write, so a step need not visit those again. */
  #nextSlot = 0;
  /**
   * Whether compaction must continue without new writes, after a wipe or `startPurge`. A purge starts only if
   * its cost is in proportion to the bytes that it frees.
   */
  #isPurging = false;
  /** A purge continues at least until it has compacted this segment. */
  #purgeUpTo = 0;
  /** The live bytes at the last `startPurge`, plus the bytes of all later writes. */
  #bytesSincePurge = Infinity;

  constructor(index: LogIndex, limits: CompactionLimits) {
    this.#index = index;
    this.#limits = limits;
  }

  /**
   * Updates the compaction budget after writes of `bytes` in total.
   * @param segments the number of segments
   * @param used the total size of all segments, in bytes
   */
  recordWrite(bytes: number, segments: number, used: number): void {
    const { slackBytes, maxSegments } = this.#limits;
    this.#bytesSincePurge += bytes;
    const isNeeded = this.#isTooLarge(used) || segments > maxSegments;
    this.#budget = isNeeded ? this.#budget + COMPACTION_RATIO * bytes : 0;
    const { wipedBytes } = this.#index;
    const isPurgeAffordable = used <= COMPACTION_RATIO * wipedBytes + slackBytes;
    if (wipedBytes > 0 && isPurgeAffordable) this.#isPurging = true;
  }

  #isTooLarge(used: number): boolean {
    return used > 2 * this.#index.liveBytes + this.#limits.slackBytes;
  }

  /** Whether files of `used` bytes are worth a purge of the whole log. */
  needsPurge(used: number): boolean {
    if (this.#isPurging || !this.#isTooLarge(used)) return false;
    // Large checkpoints can keep a purged log too large. Only new garbage justifies another purge.
    const { liveBytes } = this.#index;
    const garbageBytes = this.#bytesSincePurge - liveBytes;
    return 2 * garbageBytes > liveBytes + this.#limits.slackBytes;
  }

  startPurge(lastSegment: number): void {
    this.#isPurging = true;
    this.#purgeUpTo = lastSegment;
    this.#bytesSincePurge = this.#index.liveBytes;
    this.#budget = 0;
  }

  /** Call this after the index has forgotten a segment. Returns whether that segment completed a purge. */
  finishPurge(segment: number): boolean {
    if (segment < this.#purgeUpTo) return false;
    if (!this.#isPurging || this.#index.wipedBytes > 0) return false;
    this.#isPurging = false;
    return true;
  }

  get hasBudget(): boolean {
    return this.#budget > 0;
  }

  get isDue(): boolean {
    return this.hasBudget || this.#isPurging;
  }

  /** Returns the next group of current writes to copy from the oldest segment, or `undefined` when done. */
  next(segment: number): Frame[] | undefined {
    const copies = new FrameBuilder();
    let bytes = 0;
    for (const location of this.#index.listFrames(segment, this.#nextSlot)) {
      if (bytes === 0) this.#nextSlot = location.base;
      if (location.currentCount === 0) continue;
      if (bytes >= TARGET_FRAME_BYTES) break;
      bytes += location.frame.length;
      this.#collect(location, copies);
    }
    // A step that copies nothing still costs one byte, so that every step reduces the budget.
    this.charge(Math.max(bytes, 1));
    return bytes === 0 ? undefined : copies.frames();
  }

  /**
   * Deducts the cost of a step from the budget. Every copy must be charged: one that fills a segment creates
   * the next segment to compact, so free copies would never end.
   */
  charge(bytes: number): void {
    if (this.hasBudget || !this.#isPurging) this.#budget -= bytes;
  }

  #collect({ frame, base }: FrameLocation, copies: FrameBuilder): void {
    // A loaded frame is still queued, and the log writer will unload it. The copy therefore needs its own `Frame`.
    const whole = frame.isLoaded ? Frame.fromHeader(frame.bytes) : frame.load();
    for (const [i, key] of whole.keys().entries()) {
      if (this.#index.isCurrent(base + i)) copies.add(frame.bucket, whole.entry(i, key));
    }
  }
}
