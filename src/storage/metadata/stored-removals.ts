import { Buffer } from 'node:buffer';
import type { BucketName } from '../../model/base/ids.ts';
import type { ForgottenRemovals, Removal, RemovalList } from '../../model/removal.ts';
import { stampToText } from '../../model/timestamp.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { RemovalChange } from '../../replica/state/store-interface.ts';
import { type EncodedRemovals, parseStamp, toVectorRows } from './metadata-records.ts';

/** The approximate size of an encoded removal without its key, in bytes. */
const REMOVAL_BYTES = 64;

const countBytes = (removals: readonly Removal[]): number =>
  removals.reduce((sum, { key }) => sum + REMOVAL_BYTES + Buffer.byteLength(key), 0);

interface LoggedHistory {
  /** Changes in place, so callers get a copy. */
  readonly removals: Removal[];
  forgotten: ForgottenRemovals;
  /** The segment with the last record that contains the whole history. */
  readonly segment: number;
}

/**
 * The removal history of each bucket. A checkpoint omits the histories, because together they can be larger
 * than a segment. Change records extend a history, and compaction copies it as it copies current writes.
 */
export class StoredRemovals {
  readonly #histories = new Map<BucketName, LoggedHistory>();
  #bytes = 0;

  /** The approximate size of all histories in the log. */
  get bytes(): number {
    return this.#bytes;
  }

  get(bucket: BucketName): RemovalList | undefined {
    const history = this.#histories.get(bucket);
    return history && { removals: [...history.removals], forgotten: history.forgotten };
  }

  /** Applies a change that is recorded in `segment`, both on commit and during replay. */
  apply({ bucket, added, size, forgotten }: RemovalChange, segment: number): void {
    const isWholeHistory = forgotten !== undefined && added.length === size;
    if (isWholeHistory) {
      this.#put(bucket, { removals: added, forgotten }, segment);
      return;
    }
    const history = this.#histories.get(bucket);
    // Compaction has deleted the start of this history, so a later record contains all of it.
    if (!history) return;
    for (const removal of added) history.removals.push(removal);
    const trimmed = history.removals.splice(0, history.removals.length - size);
    if (forgotten) history.forgotten = forgotten;
    this.#bytes += countBytes(added) - countBytes(trimmed);
  }

  #put(bucket: BucketName, { removals, forgotten }: RemovalList, segment: number): void {
    this.delete(bucket);
    this.#histories.set(bucket, { removals: [...removals], forgotten, segment });
    this.#bytes += countBytes(removals);
  }

  delete(bucket: BucketName): void {
    this.#bytes -= countBytes(this.#histories.get(bucket)?.removals ?? []);
    this.#histories.delete(bucket);
  }

  /** Returns a history that starts in the oldest segment. Compaction must copy it before deleting the segment. */
  findCopy(oldest: number): RemovalChange | undefined {
    for (const [bucket, { removals, forgotten, segment }] of this.#histories) {
      if (segment <= oldest) return { bucket, added: [...removals], size: removals.length, forgotten };
    }
    return undefined;
  }
}

export const encodeRemovals = ({ bucket, added, size, forgotten }: RemovalChange): EncodedRemovals => ({
  bucket,
  added: added.map(({ key, writerId, seq, stamp, expiredAt }) => [
    key,
    writerId,
    seq,
    stampToText(stamp),
    expiredAt,
  ]),
  size,
  ...(forgotten && { forgotten: { ...forgotten, dots: toVectorRows(forgotten.dots) } }),
});

export const decodeRemovals = ({ bucket, added, size, forgotten }: EncodedRemovals): RemovalChange => ({
  bucket,
  added: added.map(([key, writerId, seq, stamp, expiredAt]) => ({
    key,
    writerId,
    seq,
    stamp: parseStamp(stamp),
    expiredAt,
  })),
  size,
  forgotten: forgotten && { ...forgotten, dots: new VersionVector(forgotten.dots) },
});
