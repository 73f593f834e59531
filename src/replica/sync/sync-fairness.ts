import type { Link } from '../../protocol/link.js';

/** However slow, nobody is judged before this, milliseconds: a large chunk takes long over a poor line. */
const GRACE_MS = 20_000;
/** What is slower than this on the whole is slow, bytes a second: an eighth of a line of 64 kbit/s. */
const MIN_BYTES_PER_SECOND = 1024;
/** However fast, others have their turn after this, milliseconds. */
const MAX_SYNC_MS = 120_000;

/** What keeps a bucket to itself: a delta or a session with one neighbour. Others wait meanwhile. */
export interface ActiveSync {
  readonly link: Link;
  readonly startedAt: number;
  /** Rough bytes of what it has really brought us: what is merely said can be said for ever. */
  readonly receivedBytes: number;
  /** Others wait: whoever looks after it is to end it. */
  mustYield: boolean;
}

/**
 * Whether it should make room if others wait. If nobody does it may go on, however slow: an honest neighbour behind a poor
 * line, which we may have to share with other buckets, is better than none.
 */
export function findYieldReason(
  { startedAt, receivedBytes }: ActiveSync,
  now: number,
): 'slow' | 'long' | undefined {
  const ms = now - startedAt;
  if (ms < GRACE_MS) return undefined;
  if (receivedBytes * 1000 < MIN_BYTES_PER_SECOND * ms) return 'slow';
  return ms < MAX_SYNC_MS ? undefined : 'long';
}
