import type { PeerId } from '../base/ids.ts';

/** The Raft role of a peer. A non-voter is always a `follower`. */
export type Role = 'leader' | 'follower' | 'candidate';

/** The leader's identity. `url` is `null` if its address is unknown. */
export interface LeaderInfo {
  readonly id: PeerId;
  readonly name: string;
  readonly url: string | null;
}

/**
 * The state of a voter, as seen by this peer:
 * - `up`: the voter is able to vote.
 * - `down`: the voter is not connected to this peer, or does not respond.
 * - `replaced`: the voter restarted with an empty or restored data directory, and can no longer vote.
 */
export type VoterState = (typeof VOTER_STATES)[number];
export const VOTER_STATES = ['up', 'down', 'replaced'] as const;

/** A voter: a peer that takes part in leader elections and acknowledges writes. */
export interface VoterInfo extends LeaderInfo {
  /**
   * Whether the voter is reachable and still has its Raft state. The local peer counts as reachable, and so
   * does any voter that is connected to it.
   */
  readonly linked: boolean;
  readonly state: VoterState;
  /** The id under which the voter voted before it lost its store. Present if it has replaced another peer id. */
  readonly replaces?: string;
}

/** The transactions over several buckets that are prepared in one bucket, or that it has yet to forget. */
export interface PendingTransactionSummary {
  readonly pending: number;
  readonly lockedKeys: number;
  /** The age of the oldest one in milliseconds, by the wall clock. */
  readonly oldestMs: number;
}

/** The state of a leader bucket, as one peer sees it. */
export interface Leadership {
  readonly role: Role;
  /** The Raft term. Each term has at most one leader. */
  readonly term: number;
  /** The current leader. `null` unless this peer is the leader or is currently in contact with the leader. */
  readonly leader: LeaderInfo | null;
  /**
   * Present only at a non-voter without a link to the last elected leader, while no failure is known. This peer
   * does not know whether that leader is still in office, so `leader` is `null`.
   */
  readonly presumedLeader?: LeaderInfo;
  /** Empty until the bucket is bootstrapped. */
  readonly voters: readonly VoterInfo[];
  /**
   * How many more voters may fail before the bucket stops accepting writes, as seen by this peer. A negative
   * value means that the quorum is already lost: -1 means that one more voter is needed.
   */
  readonly failureTolerance: number;
  /** The new voters. Present only while a change of voters is uncommitted. */
  readonly nextVoters?: readonly VoterInfo[];
  /** The name of the peer that this peer voted for in this term. Absent if it has not voted. */
  readonly votedFor?: string;
  /** Present only on a candidate. `votes` lists the voters that have granted their vote or pre-vote. */
  readonly election?: { readonly preVote: boolean; readonly votes: readonly string[] };
  /** The index of the last committed write. */
  readonly commitIndex: number;
  /** The number of writes that are still waiting for a majority. */
  readonly uncommitted: number;
  /** Present only in a status report, and only while transactions are pending. */
  readonly transactions?: PendingTransactionSummary;
  /** A problem that needs the operator's attention, if there is one. */
  readonly warning?: string;
}

/** Describes the writes that a quorum recovery kept. Any later writes are lost, even acknowledged ones. */
export interface QuorumRecoveryResult {
  /** The log index up to which the recovering peer had every write. */
  readonly commitIndex: number;
  /**
   * The number of uncommitted writes that the recovering peer held beyond `commitIndex`. The recovery has
   * committed these writes.
   */
  readonly uncommitted: number;
  /**
   * `false` if the recovering peer was still catching up. In that case, the write history of the recovered
   * data has gaps.
   */
  readonly complete: boolean;
  /** The names of the absent voters. */
  readonly missing: readonly string[];
}

/** Returns a warning about an even number of voters, or `undefined` for an odd number. */
export function describeEvenVoters(count: number): string | undefined {
  if (count % 2 === 1) return undefined;
  const rows = [count - 1, count, count + 1].map((voters) => {
    const quorum = Math.floor(voters / 2) + 1;
    return `${voters} voters: quorum ${quorum}, ${voters - quorum} may fail`;
  });
  return `${count} voters tolerate no more failures than ${count - 1} (${rows.join('; ')}): use an odd number`;
}
