import { copyOf } from '../data/base/bytes.js';
import { RumeurError } from '../data/base/errors.js';
import { getOrMake } from '../data/base/get-or-make.js';
import { Heap } from '../data/base/heap.js';
import type { BucketName } from '../data/base/ids.js';
import { readCaller, readRecordId } from '../data/idempotency.js';

/** What a record takes in this table and in the store's index, apart from its value, in bytes. */
const RECORD_OVERHEAD_BYTES = 768;

/** A record that the store holds. */
export interface HeldRecord {
  readonly bucket: BucketName;
  /** Its store key. */
  readonly key: string;
  readonly bytes: number;
  /** When this peer deletes it, on the monotonic clock. */
  readonly deleteAt: number;
}

/**
 * Indexes the idempotency records in the store, and shares their space between the callers.
 *
 * The table never evicts a record. It limits new keys by a dynamic threshold (Choudhury and Hahne, 1998): a
 * caller may add a record while it uses fewer bytes than are still free. So one caller gets half of the limit
 * at most, n busy callers get equal shares, and one more share stays free.
 */
export class IdempotencyTable {
  readonly #maxBytes: number;
  /** By bucket and record id. A key has several records if peers executed it without knowing of each other. */
  readonly #records = new Map<BucketName, Map<string, readonly HeldRecord[]>>();
  readonly #deadlines = new Heap<HeldRecord>((a, b) => a.deleteAt < b.deleteAt);
  readonly #bytesByCaller = new Map<string, number>();
  #bytes = 0;
  /**
   * The same sum, but each caller counts with half of the limit at most. Replicated records are never
   * refused, so a caller that writes on both sides of a partition exceeds its share. That must not lock out
   * the other callers.
   */
  #chargedBytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** The size of all records, in bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** When the next record is due for deletion, on the monotonic clock. */
  get nextDeleteAt(): number {
    return this.#deadlines.peek()?.deleteAt ?? Infinity;
  }

  find(bucket: BucketName, recordId: string): readonly HeldRecord[] {
    return this.#records.get(bucket)?.get(recordId) ?? [];
  }

  /** @returns the error for a new key, if its caller has used up its share */
  checkRoom(recordId: string): RumeurError | undefined {
    const used = this.#bytesByCaller.get(readCaller(recordId)) ?? 0;
    if (used < this.#maxBytes - this.#chargedBytes) return undefined;
    return new RumeurError(
      'IDEMPOTENCY_LIMIT',
      `this caller has used up its share of the idempotency records (${used} bytes); nothing was written`,
      { hint: 'retry later, because records expire after ten minutes, or raise limits.idempotencyBytes' },
    );
  }

  /** Adds a record, or replaces the record with the same store key. */
  add(bucket: BucketName, key: string, valueBytes: number, deleteAt: number): void {
    this.remove(bucket, key);
    const record = { bucket, key: copyOf(key), bytes: RECORD_OVERHEAD_BYTES + valueBytes, deleteAt };
    const id = readRecordId(record.key);
    getOrMake(this.#records, bucket, () => new Map()).set(id, this.find(bucket, id).concat(record));
    this.#deadlines.push(record);
    this.#charge(record.key, record.bytes);
  }

  remove(bucket: BucketName, key: string): void {
    const id = readRecordId(key);
    const records = this.find(bucket, id);
    const record = records.find((one) => one.key === key);
    if (!record) return;
    const rest = records.filter((one) => one !== record);
    if (rest.length > 0) this.#records.get(bucket)?.set(id, rest);
    else this.#records.get(bucket)?.delete(id);
    this.#charge(key, -record.bytes);
  }

  /** Removes and returns one record that is due for deletion, if there is one. */
  takeExpired(now: number): HeldRecord | undefined {
    while (this.nextDeleteAt <= now) {
      const record = this.#deadlines.pop() as HeldRecord;
      // The heap still contains records that were removed or replaced.
      if (!this.find(record.bucket, readRecordId(record.key)).includes(record)) continue;
      this.remove(record.bucket, record.key);
      return record;
    }
    return undefined;
  }

  #charge(key: string, bytes: number): void {
    const caller = readCaller(key);
    const before = this.#bytesByCaller.get(caller) ?? 0;
    const after = before + bytes;
    if (after > 0) this.#bytesByCaller.set(caller, after);
    else this.#bytesByCaller.delete(caller);
    const maxShare = this.#maxBytes / 2;
    this.#bytes += bytes;
    this.#chargedBytes += Math.min(after, maxShare) - Math.min(before, maxShare);
  }
}
