import type { Frame } from '../../protocol/frame/frame.js';
import { TARGET_FRAME_BYTES } from '../../protocol/limits.js';
import type { Index } from '../index/index.js';
import type { Placed } from '../index/frame-location.js';
import { Grouped } from '../../protocol/frame/group.js';

export interface CompactionLimits {
  /** Of a log up to this size nothing is compacted, in bytes. */
  readonly slackBytes: number;
  /** Segments beyond which the oldest goes although there is room: each start leaves one. */
  readonly manySegments: number;
}

/** For each byte that is written so many are looked at, where there is too much that does not stand. */
const PACE = 4;

/**
 * Copies what stands in the oldest segment to the end of the log, a piece at a time. Only that one: nothing is older, so what was dropped
 * there needs no memory of it (Rosenblum and Ousterhout, "The Design and Implementation of a Log-Structured File System", 1992, has the
 * idea; docs/LOG.md why the choice of the segment is not theirs).
 */
export class Compactor {
  readonly #index: Index;
  readonly #limits: CompactionLimits;
  #budget = 0;

  constructor(index: Index, limits: CompactionLimits) {
    this.#index = index;
    this.#limits = limits;
  }

  /** So much was written. @param segments how many there are; @param used bytes in all of them */
  wrote(bytes: number, segments: number, used: number): void {
    const { slackBytes, manySegments } = this.#limits;
    const isNeeded = used > 2 * this.#index.standingBytes + slackBytes || segments > manySegments;
    this.#budget = isNeeded ? this.#budget + PACE * bytes : 0;
  }

  get isDue(): boolean {
    return this.#budget > 0;
  }

  /** What stands in the next piece of this segment, the oldest one; `undefined` when nothing is left there. */
  next(segment: number): Frame[] | undefined {
    const copies = new Grouped();
    let bytes = 0;
    for (const placed of this.#index.framesIn(segment)) {
      if (placed.standing === 0) continue;
      if (bytes >= TARGET_FRAME_BYTES) break;
      bytes += placed.frame.length;
      this.#collect(placed, copies);
    }
    this.#budget -= Math.max(bytes, 1);
    return bytes === 0 ? undefined : copies.frames();
  }

  #collect({ frame, base }: Placed, copies: Grouped): void {
    const whole = frame.atHand();
    for (const [i, key] of whole.keys().entries())
      if (this.#index.stands(frame.bucket, key, base + i))
        copies.add(frame.bucket, whole.entry(i, key, whole.check(i)));
  }
}
