import { type BucketName, isSystemBucket, type WriterId } from '../../model/base/ids.ts';
import { highest, prefix } from '../../model/base/intervals.ts';
import { type Stamp, stampFromText, stampToText } from '../../model/timestamp.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { LastSeqs, StoredState, StoredWriterHistory } from './store-interface.ts';

/**
 * Whether a write builds on the earlier writes of its writer id. An increment, for example, replaces the
 * writer's total, and would lose the amounts in a total that it has not seen.
 */
export const buildsOnOwnWrites = ({ name, policy }: BucketState): boolean =>
  !policy.hasBlindWrites && !isSystemBucket(name);

/**
 * The writes of the current writer id that the open buckets may lack: those of the peers that had the id
 * before, and those in copies that this peer has dropped or closed.
 */
export class WriterHistory {
  /** The last sequence number of those writes in each bucket. */
  #lastSeqs = new Map<BucketName, number>();
  /** Set if this store has borrowed a writer id. Other peers made its writes up to this timestamp. */
  borrowedUpTo: Stamp | undefined;
  #hasChanged = false;

  constructor(stored: StoredState, writerId: WriterId) {
    const { writerHistory, buckets } = stored;
    if (writerHistory?.borrowedUpTo) this.borrowedUpTo = stampFromText(writerHistory.borrowedUpTo);
    if (writerHistory?.writerId === writerId) this.#lastSeqs = new Map(writerHistory.lastSeqs);
    // A stored bucket stays closed if it was removed from the config.
    for (const [name, { vector }] of buckets) this.#raise(name, highest(vector.get(writerId)));
  }

  get lastSeqs(): ReadonlyMap<BucketName, number> {
    return this.#lastSeqs;
  }

  #raise(name: BucketName, seq: number): void {
    const known = this.#lastSeqs.get(name) ?? 0;
    if (seq > known) this.#lastSeqs.set(name, seq);
  }

  /** Starts the history of another writer id. */
  reset(lastSeqs: LastSeqs): void {
    this.#lastSeqs = new Map(lastSeqs);
    // The stored history names its writer id, so a new id without writes needs no record.
    if (lastSeqs.length > 0) this.#hasChanged = true;
  }

  /** Records that this peer has no copy of a bucket in which the writer id has reached `lastSeq`. */
  recordAbsentCopy(name: BucketName, lastSeq: number): void {
    this.#raise(name, lastSeq);
    this.#hasChanged = true;
  }

  /** Call it only if the bucket is deleted, or its version vector has all the writes. */
  forget(name: BucketName): void {
    this.#lastSeqs.delete(name);
  }

  /** Whether a serving copy lacks earlier writes of the current writer id. */
  isIncomplete({ name, vector, copy }: BucketState, writerId: WriterId): boolean {
    const lastSeq = this.#lastSeqs.get(name);
    if (lastSeq === undefined || copy !== 'serving') return false;
    return prefix(vector.get(writerId)) < lastSeq;
  }

  /** Returns the record to store, if it has changed since the last call. */
  takeChanges(writerId: WriterId): StoredWriterHistory | undefined {
    if (!this.#hasChanged) return undefined;
    this.#hasChanged = false;
    const stored = { writerId, lastSeqs: [...this.#lastSeqs] };
    if (this.borrowedUpTo === undefined) return stored;
    return { ...stored, borrowedUpTo: stampToText(this.borrowedUpTo) };
  }
}
