import type { Frame } from '../../wire/frame/frame.js';

/** A leader takes nothing more while so much is undecided, and no transaction that is larger, in bytes. */
export const MOST_TAIL_BYTES = 4 * 2 ** 20;
export const MOST_VALUE_BYTES = 2 ** 20;
/** What a write counts for beside its bytes: so the whole tail has no more of them than go into one message. */
export const WRITE_BYTES = 128;
/** Requests of one bucket that wait at a peer, and their bytes. */
export const MOST_OPEN = 10_000;
export const MOST_OPEN_BYTES = 64 * 2 ** 20;
/** Locks of one bucket, and those who share one of them. */
export const MOST_LOCKS = 10_000;
export const MOST_SHARING = 256;

export const weightOf = (frames: readonly Frame[]): number =>
  frames.reduce((sum, { length, count }) => sum + length + WRITE_BYTES * count, 0);
