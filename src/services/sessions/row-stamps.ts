import QuickLRU from 'quick-lru';
import type { WriterId } from '../../model/base/ids.js';
import { count, highest, type Intervals } from '../../model/base/intervals.js';
import { ROW_STAMP_LENGTH } from '../../model/base/session-token.js';
import { maxStamp, type Stamp, STAMP_ZERO } from '../../model/timestamp.js';
import type { MemberRecord } from '../../protocol/member-records.js';
import type { Engine } from '../../runtime/engine.js';
import { findHandIn } from './departures.js';

const RADIX = 36;
const DIGITS = ROW_STAMP_LENGTH - 1;
/** Every timestamp after the year 4000 is formatted as this text. */
const LAST_STAMP = `-${'z'.repeat(DIGITS)}`;
const MAX_CACHED_HAND_INS = 256;

interface CachedHandIn {
  /** How many records the writer id had written. A new hand-in record raises this number. */
  readonly recordCount: number;
  readonly upTo: Stamp;
  readonly lastSeqs: ReadonlyMap<string, number>;
}

/** Formats a timestamp for `SessionRow.stamp`. */
export function toRowStamp(stamp: Stamp): string {
  const text = stamp.toString(RADIX).padStart(DIGITS, '0');
  return text.length > DIGITS ? LAST_STAMP : `-${text}`;
}

/**
 * Chooses the timestamps of new session rows. Once a row is coarse, only its timestamp shows whether a hand-in
 * record covers it. One that is too late can make a call fail. One that is too early could hide a write.
 */
export class RowStamps {
  readonly #engine: Engine;
  readonly #handIns = new QuickLRU<WriterId, CachedHandIn>({ maxSize: MAX_CACHED_HAND_INS });
  #formatted = { stamp: STAMP_ZERO, text: toRowStamp(STAMP_ZERO) };

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** Returns the timestamp for writes that this peer has, or for their causes, which are older. */
  stampWrites(bucket: string, writerId: WriterId, seqs: Intervals): string {
    const stamp = this.#findUpperBound(bucket, writerId, seqs);
    if (stamp !== this.#formatted.stamp) this.#formatted = { stamp, text: toRowStamp(stamp) };
    return this.#formatted.text;
  }

  /** Returns a timestamp that no record from an earlier holder of a witness's id covers. */
  stampScan(witnesses: readonly MemberRecord[]): string {
    const loans = witnesses.map(({ borrowedUpTo }) => borrowedUpTo ?? STAMP_ZERO);
    return toRowStamp(loans.reduce(maxStamp, this.#engine.inspector.peakStamp));
  }

  #findUpperBound(bucket: string, writerId: WriterId, seqs: Intervals): Stamp {
    const { peakStamp } = this.#engine.inspector;
    const handIn = this.#findHandIn(writerId);
    if (!handIn) return peakStamp;
    // A session that reads the writes of a departed peer must not depend on the next holder.
    const lastSeq = handIn.lastSeqs.get(bucket) ?? 0;
    if (highest(seqs) <= lastSeq) return handIn.upTo;
    // The clock may have been set back before this peer started.
    return maxStamp(peakStamp, (handIn.upTo + 1n) as Stamp);
  }

  #findHandIn(writerId: WriterId): CachedHandIn | undefined {
    const recordCount = count(this.#engine.inspector.getRecordSeqs(writerId));
    if (recordCount === 0) return undefined;
    const cached = this.#handIns.get(writerId);
    if (cached?.recordCount === recordCount) return cached;
    const record = findHandIn(this.#engine, writerId);
    const handIn = { recordCount, upTo: record?.upTo ?? STAMP_ZERO, lastSeqs: new Map(record?.lastSeqs) };
    this.#handIns.set(writerId, handIn);
    return handIn;
  }
}
