import type { PeerId } from '../base/ids.js';

/** A peer that is no voter is always a `follower`. */
export type Role = 'leader' | 'follower' | 'candidate';

/** Who leads, and where it is reached if that is known. */
export interface LeaderInfo {
  readonly id: PeerId;
  readonly name: string;
  readonly url: string | null;
}

/**
 * How one peer sees a voter:
 * - `up`: it can vote.
 * - `down`: it has no link to this peer, or does not respond.
 * - `replaced`: it came back without its data directory, or with a copy. The new peer does not vote.
 */
export type VoterState = (typeof VOTER_STATES)[number];
export const VOTER_STATES = ['up', 'down', 'replaced'] as const;

/** One of those who elect the leader, and decide its writes. */
export interface VoterInfo extends LeaderInfo {
  /** Whether it is this peer or linked to it, and remembers its votes. */
  readonly linked: boolean;
  readonly state: VoterState;
}

/** A bucket with a leader, as one peer sees it. */
export interface Leadership {
  readonly role: Role;
  /** Counts the elections; each has one leader at most. */
  readonly term: number;
  /** `null` unless this peer is the leader or is in contact with it now. */
  readonly leader: LeaderInfo | null;
  /** Empty until the bucket is founded. */
  readonly voters: readonly VoterInfo[];
  /**
   * How many more voters may fail before the bucket stops accepting writes, as this peer sees it.
   * A negative number is how many voters are missing for a quorum.
   */
  readonly failureTolerance: number;
  /** Only while a change is not decided. */
  readonly nextVoters?: readonly VoterInfo[];
  /** The name of who has got its vote in this term; absent while nobody has. */
  readonly votedFor?: string;
  /** Only of a candidate: the voters that have granted their vote. A pre-vote changes no state. */
  readonly election?: { readonly preVote: boolean; readonly votes: readonly string[] };
  /** The index of the last committed write, and the number of writes that wait for a majority. */
  readonly commitIndex: number;
  readonly uncommitted: number;
  /** What a person should look at; absent when there is nothing. */
  readonly warning?: string;
}

/** The writes that a quorum recovery kept. Writes that were acknowledged after them are lost. */
export interface QuorumRecoveryResult {
  /** The number of the write up to which all were here. */
  readonly commitIndex: number;
  /** Writes behind it that were not known to be decided: they stand now. */
  readonly uncommitted: number;
  /** `false`: this peer was catching up, and holds some later writes without those before them. */
  readonly complete: boolean;
  /** The names of the voters that were not there. */
  readonly missing: readonly string[];
}

/** `undefined` of an odd number. */
export function describeEvenVoters(count: number): string | undefined {
  if (count % 2 === 1) return undefined;
  const rows = [count - 1, count, count + 1].map(
    (n) => `of ${n}, ${(n >> 1) + 1} needed, ${(n - 1) >> 1} may fail`,
  );
  return `${count} voters survive no more failures than ${count - 1} (${rows.join('; ')}): take an odd number`;
}
