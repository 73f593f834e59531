import type { WriterId } from '../../model/base/ids.ts';
import type { Entry } from '../../model/entry.ts';
import { isExpiringChecksum, isPermanentChecksum } from '../../model/entry-checksum.ts';
import { isInternalRecordKey } from '../../model/idempotency-record-keys.ts';
import { hashWrite } from '../../model/state-hash.ts';
import { getExpiry } from '../../model/ttl.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import type { RangeHashTree } from './range-hash-tree.ts';

/** The sums over the stored writes of a bucket. The replica and log replay both update them write by write. */
export interface WriteTotals {
  readonly hashTree: RangeHashTree;
  /** The number of tombstones and of values with a TTL. */
  collectable: number;
}

/** Adds an entry to the totals, or removes it. */
export function countEntry(totals: WriteTotals, by: 1 | -1, entry: Entry): void {
  count(totals, by, entry.writerId, entry.seq, entry.key, entry.check, getExpiry(entry));
}

/** The same as `countEntry`, for write `i` of a frame. */
export function countFrameWrite(
  totals: WriteTotals,
  by: 1 | -1,
  frame: Frame,
  i: number,
  key: string,
  check: number,
): void {
  const expiresAt = isExpiringChecksum(check) ? frame.expiry(i) : Infinity;
  count(totals, by, frame.writerId, frame.seq(i), key, check, expiresAt);
}

function count(
  totals: WriteTotals,
  by: 1 | -1,
  writerId: WriterId,
  seq: number,
  key: string,
  check: number,
  expiresAt: number,
): void {
  const { hashTree } = totals;
  if (isPermanentChecksum(check)) {
    hashTree.update(by, writerId, seq, hashWrite(writerId, seq, key, check));
    return;
  }
  if (isInternalRecordKey(key)) return;
  totals.collectable += by;
  if (expiresAt < Infinity) hashTree.ttl.update(by, expiresAt, hashWrite(writerId, seq, key, check));
}
