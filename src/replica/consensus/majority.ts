import type { Voter } from '../../protocol/bootstrap-config.js';

/** The list of voters that is in force, and then those that are not decided yet: each of them must agree (rule 14). */
export type VoterSets = readonly (readonly Voter[])[];

/** The most that a majority of each list has reached: of those who are listed, whoever can be reached (rule 4). */
export function getQuorumValue(voterSets: VoterSets, getValue: (voter: Voter) => number): number {
  let least = Infinity;
  for (const list of voterSets) {
    const values = list.map(getValue).sort((a, b) => b - a);
    least = Math.min(least, values[values.length >> 1] ?? 0);
  }
  return least;
}

export const isMajority = (voterSets: VoterSets, counts: (voter: Voter) => boolean): boolean =>
  getQuorumValue(voterSets, (voter) => Number(counts(voter))) > 0;

/** Each of them once. */
export const listVoters = (voterSets: VoterSets): Voter[] => [
  ...new Map(voterSets.flat().map((voter) => [voter.seat, voter])).values(),
];
