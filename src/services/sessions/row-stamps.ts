/**
 * Chooses the timestamps of new session rows. Once a row is coarse, only its timestamp shows whether a hand-in
 * record covers it. One that is too early could hide a write. One that is too late makes the token depend on a
 * later holder of the writer id, so a row gets the timestamp of one of its own writes wherever possible.
 */
import { highest, prefix } from '../../model/base/intervals.js';
import { ESTIMATE_MARK, isPruned, type SessionRow } from '../../model/base/session-token.js';
import { maxStamp, type Stamp, STAMP_ZERO } from '../../model/timestamp.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import type { MemberRecord } from '../../protocol/member-records.js';
import type { BucketState } from '../../replica/core/bucket-state.js';
import type { Engine } from '../../runtime/engine.js';

const RADIX = 36;
/** The parser of session tokens repeats this number. */
const DIGITS = 12;
/** Every timestamp after the year 4000 is formatted as this text. */
const LAST_STAMP = `-${'z'.repeat(DIGITS)}`;
const NO_WRITE = { seq: 0, stamp: STAMP_ZERO };

function toRowStamp(stamp: Stamp): string {
  const text = stamp.toString(RADIX).padStart(DIGITS, '0');
  return text.length > DIGITS ? LAST_STAMP : `-${text}`;
}

const toEstimate = (stamp: Stamp): string => toRowStamp(stamp) + ESTIMATE_MARK;

/** The mark of an estimate sorts last, so both forms of a timestamp that equals `limit` pass. */
export const isAtOrBefore = (rowStamp: string, limit: Stamp): boolean => rowStamp <= toEstimate(limit);

/**
 * Adds timestamps to the new rows of a call.
 * @param dots all writes on which the call depends
 */
export function stampRows(
  engine: Engine,
  bucket: BucketState,
  dots: VersionVector,
  rows: readonly SessionRow[],
): SessionRow[] {
  return rows.map((row) => {
    if (isPruned(row)) return row;
    const logged = findStampInLog(engine, bucket, dots, row);
    // This peer has received the row's writes, or later writes that replace them or depend on them.
    const stamp = logged === undefined ? toEstimate(engine.inspector.peakStamp) : toRowStamp(logged);
    return { bucket: row.bucket, shards: row.shards, writerId: row.writerId, seqs: row.seqs, stamp };
  });
}

/** Returns the timestamp of the row's last write that the session needs, if this peer knows it. */
function findStampInLog(
  engine: Engine,
  { name, vector, gcWatermark }: BucketState,
  dots: VersionVector,
  { writerId, seqs }: SessionRow,
): Stamp | undefined {
  const { view, error } = engine.state;
  if (error || !view.findLastWrite) return undefined;
  const lastSeq = highest(seqs);
  const stored = view.findLastWrite(name, writerId, lastSeq) ?? NO_WRITE;
  if (stored.seq === lastSeq) return stored.stamp;
  // The log lacks the row's writes after `stored`. They may have been wiped with the copy.
  if (engine.placement.getCopyState(name) !== 'serving') return undefined;
  // They may not have arrived yet.
  if (prefix(vector.get(writerId)) < lastSeq) return undefined;
  // They may be collected tombstones.
  if (highest(gcWatermark.get(writerId)) > stored.seq) return undefined;
  // So other writes have replaced them. A call that depends on the whole bucket has rows for those writes.
  const dependsOnBucket = dots === vector || vector.within(dots);
  return dependsOnBucket ? stored.stamp : undefined;
}

/** Returns a timestamp that no record from an earlier holder of a witness's id covers. */
export function stampScan(engine: Engine, witnesses: readonly MemberRecord[]): string {
  const loans = witnesses.map(({ borrowedUpTo }) => borrowedUpTo ?? STAMP_ZERO);
  return toEstimate(loans.reduce(maxStamp, engine.inspector.peakStamp));
}
