import { isEvicted, type MemberRecord } from '../../protocol/member-records.js';

/** Records that are kept. */
export const MAX_KEPT_MEMBERS = 1024;
/** Intervals in the vectors of one record, and in those of all together: what a peer may make us keep. */
export const MAX_RECORD_INTERVALS = 2 ** 16;
export const MAX_ALL_INTERVALS = 2 ** 20;

/** The size of a record in memory and on the wire, in intervals. */
export const weightOf = ({ vectors }: MemberRecord): number =>
  vectors.reduce((sum, [, vector]) => sum + vector.intervalCount(), 0);

/** The size of all these records together. */
export const totalOf = (records: readonly MemberRecord[]): number =>
  records.reduce((sum, record) => sum + weightOf(record), 0);

/** The largest ones, as many as weigh `excess` together. */
export function largest(records: readonly MemberRecord[], excess: number): MemberRecord[] {
  const losers: MemberRecord[] = [];
  let left = excess;
  for (const record of [...records].sort((a, b) => weightOf(b) - weightOf(a))) {
    if (left <= 0) break;
    losers.push(record);
    left -= weightOf(record);
  }
  return losers;
}

/** Evicted ones first, then who has announced itself longest ago. */
export function bySilence(a: MemberRecord, b: MemberRecord): number {
  const evicted = Number(isEvicted(b)) - Number(isEvicted(a));
  return evicted || (a.number < b.number ? -1 : Number(a.number > b.number));
}
