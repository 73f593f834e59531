import { isEvicted, type MemberRecord } from '../../protocol/member-records.js';

/** Records that are kept. */
export const MAX_KEPT_MEMBERS = 1024;
/** Intervals in the vectors of one record, and in those of all together: what a peer may make us keep. */
export const MAX_RECORD_INTERVALS = 2 ** 16;
export const MAX_ALL_INTERVALS = 2 ** 20;

/** The size of a record in memory and on the wire, in intervals. */
export const countIntervals = ({ vectors }: MemberRecord): number =>
  vectors.reduce((sum, [, vector]) => sum + vector.intervalCount(), 0);

/** The size of all these records together. */
export const sumIntervals = (records: readonly MemberRecord[]): number =>
  records.reduce((sum, record) => sum + countIntervals(record), 0);

/** The largest ones, as many as weigh `excess` together. */
export function pickLargest(records: readonly MemberRecord[], excess: number): MemberRecord[] {
  const victims: MemberRecord[] = [];
  let left = excess;
  for (const record of [...records].sort((a, b) => countIntervals(b) - countIntervals(a))) {
    if (left <= 0) break;
    victims.push(record);
    left -= countIntervals(record);
  }
  return victims;
}

/** Evicted ones first, then who has announced itself longest ago. */
export function compareByStaleness(a: MemberRecord, b: MemberRecord): number {
  const evicted = Number(isEvicted(b)) - Number(isEvicted(a));
  return evicted || (a.number < b.number ? -1 : Number(a.number > b.number));
}
