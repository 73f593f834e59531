import type { Deed, Verdict } from '../../model/consensus/proposal.js';
import type { Leadership, QuorumRecoveryResult, Role } from '../../model/consensus/leadership.js';
import type { Soon } from '../kv/reads.js';
import type { BucketLocks } from './bucket-locks.js';

/** A bucket with a leader, as the doors see it. */
export interface Led {
  readonly name: string;
  /** These two cost nothing, unlike `leadership`. */
  readonly role: Role;
  readonly leaderName: string | undefined;
  readonly leadership: Leadership;
  readonly locks: BucketLocks;
  /** How long an answer is waited for unless told otherwise, milliseconds: some elections fit into it. */
  readonly patienceMs: number;
  /** @throws `NOT_LEADER`, `OVERLOADED`, `TIMEOUT`: nothing was done; `OUTCOME_UNKNOWN`: it may still be */
  ask(deed: Deed, withinMs?: number): Promise<Verdict>;
  /** Reads when it is whole, and has all that its leader has told anybody here: mostly at once. @throws `CATCHING_UP` */
  whenReady<T>(read: () => Soon<T>): Soon<T>;
  /** Makes this peer the only voter. @throws `INVALID_STATE` while a majority is there, `CATCHING_UP` */
  recoverQuorum(): Promise<QuorumRecoveryResult>;
}
