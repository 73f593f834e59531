/*
 * An atomic batch is always sent in a single message. To make this possible, the writing peer limits the size
 * of a batch, and senders let a message exceed its normal size in order to finish a batch.
 */
import { Buffer } from 'node:buffer';
import type { UnsealedEntry, Entry } from '../model/entry.ts';
import { formatMeta } from '../model/entry-metadata.ts';
import { isSameBatch } from '../model/atomic-batch.ts';
import { measureValueBytes, type StoredValue } from '../model/base/stored-value.ts';
import { RumeurError } from '../model/base/errors.ts';
import { MAX_BATCH_BYTES, MAX_BATCH_WRITES } from './limits.ts';
import { MAX_UTF8_EXPANSION } from './codec/encoding-bounds.ts';

/** The approximate size of a write in bytes, excluding its key, value and causal context. */
const OVERHEAD = 24;
/** The approximate encoded sizes, in bytes, of one writer id and of one interval in a causal context. */
const CONTEXT_WRITER_ID = 8;
const CONTEXT_INTERVAL = 6;

/** The fields of a write that determine its size. */
export type SizedWrite = Pick<UnsealedEntry, 'key' | 'context' | 'meta'> & {
  readonly value: StoredValue | null;
  /** The size of the value, if it is known without decoding the value. */
  readonly valueBytes?: number;
};

/**
 * Estimates the bytes of a write, for packing messages. The real size can be up to three times the estimate.
 */
export function estimateSize(write: SizedWrite): number {
  const valueBytes = write.valueBytes ?? write.value?.length ?? 0;
  return write.key.length + valueBytes + estimateOverhead(write);
}

/** Estimates the bytes of a write without its key and value. */
function estimateOverhead({ context, meta }: SizedWrite): number {
  const bytes = OVERHEAD + (meta ? formatMeta(meta).length : 0);
  if (context === undefined) return bytes;
  return bytes + context.size * CONTEXT_WRITER_ID + context.intervalCount() * CONTEXT_INTERVAL;
}

/** The maximum ratio of `measureWrite` to `estimateSize`. JSON escapes a control character as six bytes. */
const MAX_EXPANSION = 6;

/** Returns an upper bound for the bytes of a write in a frame. It is exact for the key and the value. */
function measureWrite(write: SizedWrite): number {
  const valueBytes = write.valueBytes ?? measureValueBytes(write.value ?? '');
  const keyBytes = Buffer.byteLength(JSON.stringify(write.key));
  return keyBytes + valueBytes + MAX_UTF8_EXPANSION * estimateOverhead(write);
}

/** @throws RumeurError `TOO_LARGE` */
export function checkBatchSize(writes: readonly SizedWrite[]): void {
  if (writes.length > MAX_BATCH_WRITES) throw createError(`${writes.length} writes`, MAX_BATCH_WRITES);
  // Most batches are so small that they fit without being measured.
  const estimate = writes.reduce((sum, write) => sum + estimateSize(write), 0);
  if (MAX_EXPANSION * estimate <= MAX_BATCH_BYTES) return;
  const bytes = writes.reduce((sum, write) => sum + measureWrite(write), 0);
  if (bytes > MAX_BATCH_BYTES) throw createError(`${bytes} bytes`, MAX_BATCH_BYTES);
}

const createError = (size: string, limit: number): RumeurError =>
  new RumeurError('TOO_LARGE', `the batch has ${size}, but an atomic batch may have at most ${limit}`, {
    hint: 'nothing was written; split it into smaller batches',
  });

/** Decides where to end a message, or a page of the change feed, without splitting an atomic batch. */
export class BatchCutter {
  #isFull = false;
  #extraBytes = 0;

  /**
   * Returns whether the message should end before `next`. A full message ends at the next boundary between
   * atomic batches. A batch is split only if it exceeds the maximum batch size, which means that a faulty
   * peer wrote it.
   * @param previous the last write in the message
   * @param isFull whether adding `next` would exceed the normal message size
   */
  endsBefore(previous: Entry | undefined, next: Entry, isFull: boolean): boolean {
    this.#isFull ||= isFull;
    if (!this.#isFull) return false;
    if (previous === undefined || !isSameBatch(previous, next)) return true;
    this.#extraBytes += measureWrite(next);
    return this.#extraBytes > MAX_BATCH_BYTES;
  }
}
