import type { Frame } from '../../protocol/frame/frame.js';
import { Buffer } from 'node:buffer';
import { RumeurError } from '../../model/base/errors.js';
import type { Entry } from '../../model/entry.js';
import { formatMeta } from '../../model/entry-metadata.js';

/** A leader takes nothing more while so much is undecided, in bytes: heartbeats wait behind it, and each head of the log tells it anew. */
export const MAX_UNCOMMITTED_BYTES = 2 ** 19;
/** What one transaction may add to that. */
export const MAX_TRANSACTION_BYTES = 4 * 2 ** 20;
export const MAX_CONSENSUS_VALUE_BYTES = 2 ** 20;
/** What a write counts for beside its bytes: so the whole tail has no more of them than go into one message. */
const WRITE_OVERHEAD_BYTES = 128;
/** Requests of one bucket that wait at a peer, and their bytes. */
export const MAX_PENDING_REQUESTS = 10_000;
export const MAX_PENDING_BYTES = 64 * 2 ** 20;
/** Locks of one bucket, those who share one of them, and those who wait for one. */
export const MAX_LOCKS = 10_000;
export const MAX_LOCK_HOLDERS = 256;
export const MAX_LOCK_WAITERS = 1_000;

/** When to look at a deadline: many that lie close together take one look. */
export const roundDeadline = (at: number): number => Math.ceil(at / 20) * 20;

/** About what it adds to the weight of its frame, in which keys stand as JSON. */
export const weighWrite = ({ key, value, meta }: Pick<Entry, 'key' | 'value' | 'meta'>): number =>
  WRITE_OVERHEAD_BYTES +
  Buffer.byteLength(JSON.stringify(key)) +
  Buffer.byteLength(value ?? '') +
  (meta ? Buffer.byteLength(formatMeta(meta)) : 0);

export const weighFrames = (frames: readonly Frame[]): number =>
  frames.reduce((sum, { length, count }) => sum + length + WRITE_OVERHEAD_BYTES * count, 0);

export const createTooLargeError = (what: string, bytes: number, most: number): RumeurError =>
  new RumeurError(
    'VALUE_TOO_LARGE',
    `the ${what} has ${bytes} bytes; in a bucket with a leader the limit is ${most}`,
    {
      hint: 'nothing was written: keep large data in another bucket, and here its key',
    },
  );
