import TinyQueue from 'tinyqueue';
import { copyString } from '../../model/base/bytes.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { FairShare } from '../../model/base/fair-share.ts';
import { getOrCreate } from '../../model/base/collections.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { readCaller, readRecordId } from '../../model/idempotency-record-keys.ts';

/** The memory that a record uses in this table and in the store's index, excluding its value. */
const RECORD_OVERHEAD_BYTES = 768;

/** An idempotency record that is in the store. */
export interface IndexedRecord {
  readonly bucket: BucketName;
  /** The key under which the record is stored. */
  readonly key: string;
  readonly bytes: number;
  /** When this peer will delete the record, in monotonic time. */
  readonly deleteAt: number;
}

/**
 * Indexes the idempotency records in the store, and divides the space for them fairly among callers.
 *
 * The table never evicts a record early. Instead, it rejects new idempotency keys from a caller that has used
 * up its `FairShare`.
 */
export class IdempotencyTable {
  /**
   * The records, by bucket and record id. An idempotency key has several records if several peers executed
   * the same request concurrently.
   */
  readonly #records = new Map<BucketName, Map<string, readonly IndexedRecord[]>>();
  readonly #deadlines = new TinyQueue<IndexedRecord>([], (a, b) => a.deleteAt - b.deleteAt);
  readonly #shares: FairShare;

  constructor(maxBytes: number) {
    // A caller that writes on both sides of a network partition can exceed its share of the table, because
    // records from other peers are never rejected. Count at most half of the table against any one caller, so
    // that such a caller cannot lock out the others.
    this.#shares = new FairShare(maxBytes, maxBytes / 2);
  }

  /** The size of all records, in bytes. */
  get bytes(): number {
    return this.#shares.total;
  }

  /** The part of `bytes` that the largest caller uses. */
  get largestShare(): number {
    return this.#shares.largestUsage;
  }

  /** When the next record is due for deletion, on the monotonic clock. */
  get nextDeleteAt(): number {
    return this.#deadlines.peek()?.deleteAt ?? Infinity;
  }

  find(bucket: BucketName, recordId: string): readonly IndexedRecord[] {
    return this.#records.get(bucket)?.get(recordId) ?? [];
  }

  /**
   * Returns a `RATE_LIMITED` error if the caller that owns this record id has used up its share of the
   * table's capacity. Otherwise returns `undefined`.
   */
  checkCapacity(recordId: string): RumeurError | undefined {
    const caller = readCaller(recordId);
    // Check for just one free byte, because the size of the idempotency record is unknown until the write has
    // been executed.
    if (this.#shares.hasRoom(caller, 1)) return undefined;
    const used = this.#shares.getUsage(caller);
    return new RumeurError(
      'RATE_LIMITED',
      `this caller has used up its share of the space for idempotency records (${used} bytes); nothing was written`,
      { hint: 'retry later (records expire after ten minutes), or raise limits.idempotencyBytes' },
    );
  }

  /** Adds a record, or replaces the record with the same store key. */
  add(bucket: BucketName, key: string, valueBytes: number, deleteAt: number): void {
    this.remove(bucket, key);
    const bytes = RECORD_OVERHEAD_BYTES + valueBytes;
    const record = { bucket, key: copyString(key), bytes, deleteAt };
    const id = readRecordId(record.key);
    const recordsById = getOrCreate(this.#records, bucket, () => new Map());
    const earlier = this.find(bucket, id);
    recordsById.set(id, earlier.concat(record));
    this.#deadlines.push(record);
    this.#shares.charge(readCaller(key), record.bytes);
  }

  remove(bucket: BucketName, key: string): void {
    const id = readRecordId(key);
    const records = this.find(bucket, id);
    const record = records.find((indexed) => indexed.key === key);
    if (!record) return;
    const rest = records.filter((indexed) => indexed !== record);
    if (rest.length > 0) this.#records.get(bucket)?.set(id, rest);
    else this.#records.get(bucket)?.delete(id);
    this.#shares.charge(readCaller(key), -record.bytes);
  }

  removeBucket(bucket: BucketName): void {
    const recordsById = this.#records.get(bucket);
    if (!recordsById) return;
    for (const records of recordsById.values()) {
      for (const { key, bytes } of records) this.#shares.charge(readCaller(key), -bytes);
    }
    this.#records.delete(bucket);
  }

  /** Removes and returns one record that is due for deletion, if there is one. */
  takeExpired(now: number): IndexedRecord | undefined {
    while (this.nextDeleteAt <= now) {
      const record = this.#deadlines.pop() as IndexedRecord;
      // Skip stale items. Removing or replacing a record does not remove its item from the priority queue.
      const current = this.find(record.bucket, readRecordId(record.key));
      if (!current.includes(record)) continue;
      this.remove(record.bucket, record.key);
      return record;
    }
    return undefined;
  }
}
