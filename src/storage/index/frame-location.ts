import type { Frame } from '../../protocol/frame/frame.js';

/** A frame in the log, with what of it stands. */
export interface Placed {
  readonly frame: Frame;
  /** The place of its first write; those of the others follow. Places count up in the order of the log. */
  readonly base: number;
  /** The number of the segment that it lies in. */
  readonly segment: number;
  /** How many of its writes stand, and how many of those are tombstones. */
  standing: number;
  dead: number;
}
