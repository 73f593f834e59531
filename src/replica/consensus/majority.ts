import type { Voter } from '../../protocol/bootstrap-config.js';

/** The list of voters that is in force, and then those that are not decided yet: each of them must agree (rule 14). */
export type Lists = readonly (readonly Voter[])[];

/** The most that a majority of each list has reached: of those who are listed, whoever can be reached (rule 4). */
export function reachedBy(lists: Lists, valueOf: (voter: Voter) => number): number {
  let least = Infinity;
  for (const list of lists) {
    const values = list.map(valueOf).sort((a, b) => b - a);
    least = Math.min(least, values[values.length >> 1] ?? 0);
  }
  return least;
}

export const isMajority = (lists: Lists, counts: (voter: Voter) => boolean): boolean =>
  reachedBy(lists, (voter) => Number(counts(voter))) > 0;

/** Each of them once. */
export const votersIn = (lists: Lists): Voter[] => [
  ...new Map(lists.flat().map((voter) => [voter.seat, voter])).values(),
];
