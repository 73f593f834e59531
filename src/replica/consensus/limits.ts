import type { Frame } from '../../protocol/frame/frame.ts';
import { Buffer } from 'node:buffer';
import { RumeurError } from '../../model/base/errors.ts';
import type { Entry } from '../../model/entry.ts';
import { formatMeta } from '../../model/entry-metadata.ts';
import { MAX_BATCH_BYTES } from '../../protocol/limits.ts';

/**
 * The leader pauses new proposals while this many bytes are uncommitted. The limit is small because
 * heartbeats queue behind uncommitted entries, and every checkpoint record contains a copy of the entries.
 */
export const MAX_UNCOMMITTED_BYTES = 2 ** 19;
/** The maximum size of one transaction. Uncommitted data may exceed its limit by one transaction. */
export const MAX_TRANSACTION_BYTES = MAX_BATCH_BYTES;
/** The maximum size of a prepare record. Its commit must not fail, so it stays far below `MAX_TRANSACTION_BYTES`. */
export const MAX_PREPARED_PART_BYTES = 2 ** 20;
/**
 * The overhead added to the estimated size of every write. Because of this overhead, the limit on uncommitted
 * bytes also caps the number of uncommitted writes. That cap ensures that all uncommitted writes fit in one
 * message.
 */
const WRITE_OVERHEAD_BYTES = 128;
/** Limits on the number and total size of waiting requests, per peer and bucket. */
export const MAX_PENDING_REQUESTS = 10_000;
export const MAX_PENDING_BYTES = 64 * 2 ** 20;
/** Limits on the locks per bucket, and on the holders and waiters per lock. */
export const MAX_LOCKS = 10_000;
export const MAX_LOCK_HOLDERS = 256;
export const MAX_LOCK_WAITERS = 1_000;
/** Limits on the number and total size of the prepare records and decisions of one bucket. */
export const MAX_PENDING_TRANSACTIONS = 1_000;
export const MAX_PREPARED_BYTES = 32 * 2 ** 20;

/**
 * How often a voter with no progress to report still sends an ack, in election timeouts. Its leader waits four
 * times as long (rule "check quorum" in docs/internals/consensus.md).
 */
export const ACK_INTERVAL_TIMEOUTS = 1 / 2;

const DEADLINE_STEP_MS = 20;

/** Rounds a deadline up, so that nearby deadlines share one timer wake-up. */
export const roundDeadline = (at: number): number => Math.ceil(at / DEADLINE_STEP_MS) * DEADLINE_STEP_MS;

/** Estimates the bytes that a write adds to its frame. Frames encode keys as JSON. */
export const weighWrite = ({ key, value, meta }: Pick<Entry, 'key' | 'value' | 'meta'>): number =>
  WRITE_OVERHEAD_BYTES +
  Buffer.byteLength(JSON.stringify(key)) +
  Buffer.byteLength(value ?? '') +
  (meta ? Buffer.byteLength(formatMeta(meta)) : 0);

export const weighFrames = (frames: readonly Frame[]): number =>
  frames.reduce((sum, { length, count }) => sum + length + WRITE_OVERHEAD_BYTES * count, 0);

export const createTooLargeError = (subject: string, bytes: number, limit: number): RumeurError =>
  new RumeurError(
    'TOO_LARGE',
    `the ${subject} is ${bytes} bytes, but the limit in a leader bucket is ${limit} bytes`,
    {
      hint: 'nothing was written: store large data in another bucket, and keep only its key in this bucket',
    },
  );
