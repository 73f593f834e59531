import { getOrCreate } from '../../model/base/collections.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { type Cell, hasPermanent, isPermanent } from '../../model/cell.ts';
import { isPermanentChecksum } from '../../model/entry-checksum.ts';
import { isInternalRecordKey } from '../../model/idempotency-record-keys.ts';
import { FIRST_USER_KEY } from '../../model/policies/leader.ts';
import { withoutShadowed } from '../../model/renewals-and-invalidations.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import { RangeHashTree } from '../../replica/state/range-hash-tree.ts';
import type { StoredBucket } from '../../replica/state/store-interface.ts';
import { countFrameWrite, type WriteTotals } from '../../replica/state/write-totals.ts';
import type { IndexObserver } from './log-index.ts';

interface BucketTotals extends WriteTotals {
  /** The number of permanent writes, excluding idempotency records. */
  permanent: number;
  /** How many of those writes have a key that a leader bucket reserves. */
  reserved: number;
  /** The keys that had several current writes at some point. */
  readonly siblingKeys: Set<string>;
}

const createTotals = (): BucketTotals => ({
  hashTree: new RangeHashTree(),
  collectable: 0,
  permanent: 0,
  reserved: 0,
  siblingKeys: new Set(),
});

/**
 * Computes the hashes and counts of each bucket while the log is replayed, so that opening a store needs no
 * second pass over its keys. All of them are sums over the current writes, except the number of keys. That
 * number is corrected at the end for the keys that have several writes.
 */
export class ReplayTotals implements IndexObserver {
  readonly #buckets = new Map<BucketName, BucketTotals>();

  onWrite(by: 1 | -1, frame: Frame, i: number, key: string, check: number): void {
    const totals = getOrCreate(this.#buckets, frame.bucket, createTotals);
    countFrameWrite(totals, by, frame, i, key, check);
    if (!isPermanentChecksum(check) || isInternalRecordKey(key)) return;
    totals.permanent += by;
    // Reserved keys sort before all user keys, and their first character is enough to show that.
    const isReserved = key.charCodeAt(0) < FIRST_USER_KEY.charCodeAt(0);
    if (isReserved) totals.reserved += by;
  }

  onSiblings(bucket: BucketName, key: string): void {
    if (!isInternalRecordKey(key)) getOrCreate(this.#buckets, bucket, createTotals).siblingKeys.add(key);
  }

  onWipe(bucket: BucketName): void {
    this.#buckets.delete(bucket);
  }

  /** Returns the totals of a bucket. Call it after the replay. Yields regularly so that other work can run. */
  *finish(
    bucket: BucketName,
    hasLeader: boolean,
    getCell: (key: string) => Cell,
  ): Generator<undefined, Pick<StoredBucket, 'permanentKeys' | 'collectable' | 'hashTree'>, undefined> {
    const { hashTree, collectable, permanent, reserved, siblingKeys } =
      this.#buckets.get(bucket) ?? createTotals();
    let keys = hasLeader ? permanent - reserved : permanent;
    let visited = 0;
    for (const key of siblingKeys) {
      if (hasLeader && key < FIRST_USER_KEY) continue;
      const cell = getCell(key);
      // Each permanent write of the key was counted. The key counts once, and only if it has a visible value.
      keys -= cell.filter(isPermanent).length;
      if (hasPermanent(withoutShadowed(cell))) keys++;
      visited++;
      if (visited % KEYS_PER_YIELD === 0) yield;
    }
    siblingKeys.clear();
    return { permanentKeys: keys, collectable, hashTree };
  }
}

const KEYS_PER_YIELD = 1024;
