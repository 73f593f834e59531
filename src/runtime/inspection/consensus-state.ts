import type { ReadSet } from '../../model/base/key-range.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { Leadership, Role } from '../../model/consensus/leadership.ts';
import type { PendingTransaction } from '../../model/transactions/transaction-types.ts';
import type { Dot } from '../../model/vector/dot.ts';
import type { RaftGroup } from '../../replica/consensus/raft-group.ts';
import { findPreparedKeys } from '../../replica/consensus/transactions/records.ts';
import { countFailureTolerance } from '../../replica/consensus/voter-health.ts';
import type { ReplicaSupervisor } from '../replica-supervisor.ts';
import { createNotServingError } from '../../model/placement/not-serving-error.ts';

/**
 * A read-only view of one bucket's Raft group. It always reflects the peer's current replica, and throws once
 * the peer has dropped its copy.
 */
export class ConsensusState {
  readonly #supervisor: Pick<ReplicaSupervisor, 'incarnation'>;
  readonly #bucket: BucketName;

  constructor(supervisor: Pick<ReplicaSupervisor, 'incarnation'>, bucket: BucketName) {
    this.#supervisor = supervisor;
    this.#bucket = bucket;
  }

  get #group(): RaftGroup {
    const { raftGroups, core } = this.#supervisor.incarnation.replica;
    const group = raftGroups.get(this.#bucket);
    if (group) return group;
    throw createNotServingError(core.placement.catalog, this.#bucket);
  }

  /**
   * Whether the replica has failed. A failed replica processes no more events, so its state may wrongly show
   * that it is still the leader.
   */
  get #hasFailed(): boolean {
    return this.#supervisor.incarnation.failure !== undefined;
  }

  get role(): Role {
    return this.#hasFailed ? 'follower' : this.#group.role;
  }

  get leaderName(): string | undefined {
    return this.#hasFailed ? undefined : this.#group.confirmedLeader?.name;
  }

  /** Whether this peer leads, or has a link to the leader. */
  get hasLeader(): boolean {
    if (this.#hasFailed) return false;
    const { role, confirmedLeader, context } = this.#group;
    if (role === 'leader') return true;
    return confirmedLeader !== undefined && context.peers.findLink(confirmedLeader.peer) !== undefined;
  }

  get isCatchingUp(): boolean {
    return !this.#hasFailed && this.#group.isCatchingUp;
  }

  /** The transactions that have a record in this peer's copy. Reads the store on every access. */
  get transactions(): PendingTransaction[] {
    return this.#hasFailed ? [] : this.#group.transactions;
  }

  /** Returns one key of each prepare record in this peer's copy that could change the result of a read. */
  findPreparedKeys(readSet: ReadSet): string[] {
    return findPreparedKeys(this.#group.context, readSet);
  }

  /** The log index of the last change of a transaction record in this peer's copy. */
  get lastRecordIndex(): number {
    return this.#group.lastRecordIndex;
  }

  /** Builds a new report on every access. */
  get leadership(): Leadership {
    const { leadership } = this.#group;
    if (!this.#hasFailed) return leadership;
    // The replica has stopped, so its view of the links is stale. A failed peer has no links and no vote.
    const { term, commitIndex, uncommitted } = leadership;
    const voters = leadership.voters.map((voter) => ({ ...voter, linked: false, state: 'down' as const }));
    const failureTolerance = countFailureTolerance([voters]);
    const warning = 'the store of this peer has failed: at another peer, run `rumeur <its config> voters`';
    return {
      role: 'follower',
      term,
      leader: null,
      voters,
      failureTolerance,
      commitIndex,
      uncommitted,
      warning,
    };
  }

  /**
   * The last committed write that this peer has stored or acknowledged. It is `undefined` until the peer
   * knows the bucket's writer id.
   */
  get position(): Dot | undefined {
    const { context, readBarrier } = this.#group;
    const { log } = context;
    if (!log.hardState.bootstrapConfig) return undefined;
    return { writerId: log.writerId, seq: Math.max(log.commitIndex, readBarrier.readIndex) };
  }

  /** Whether the bucket's data matches a prefix of the Raft log that consists of whole transactions. */
  get isConsistent(): boolean {
    return this.#group.context.log.isConsistent;
  }

  /** Whether the bucket is consistent, and its data includes every write that this peer has acknowledged. */
  get isReadable(): boolean {
    return this.#group.readBarrier.isReady;
  }
}
