/** What the other services know of `DeciderService`, which in turn uses them. */
import type { IncrementOptions } from '../../contract/types/options.ts';
import type { BucketName, PeerId } from '../../model/base/ids.ts';
import type { SetMembersOp } from '../../model/consensus/leader-command-types.ts';
import type { Ticket } from '../../model/decider/votes.ts';
import type { Cause } from '../../model/entry-metadata.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { IncrementOp, RawWriteOp } from '../../model/write-op.ts';
import type { ConditionalCalls } from './conditional-calls.ts';

type IncrementSettings = Pick<
  IncrementOptions,
  'ttlMs' | 'expiresAt' | 'min' | 'max' | 'clamp' | 'idempotencyKey'
>;

/** The arguments of `KvService.write`, `increment` or `changeSetMembers`. */
export type DecidedWrite =
  | { readonly ops: readonly RawWriteOp[] }
  | { readonly increment: Pick<IncrementOp, 'key' | 'increment'> & IncrementSettings }
  | { readonly members: Omit<SetMembersOp, 'idempotencyKey'> & Pick<IncrementSettings, 'idempotencyKey'> };

export interface DecisionRequest {
  readonly writes: readonly DecidedWrite[];
  /** The writes that the decider must have first. */
  readonly inputs: VersionVector;
  readonly causes: readonly Cause[];
}

export interface Decisions {
  /** For each write, its result or its `RumeurError`. */
  readonly outcomes: readonly unknown[];
  /** The writes that the keys hold afterwards. */
  readonly outputs: VersionVector;
}

/** The writes that a peer has when it gives up a vote, or `undefined` if it refuses. */
export type VoteReply = VersionVector | undefined;

export interface VoteHandlers {
  /** Handles a claim. */
  vote(claimant: Ticket): Promise<VoteReply>;
  /** Handles a recall. */
  release(voter: PeerId, claimant: Ticket): Promise<VoteReply>;
}

export interface Decider {
  readonly calls: ConditionalCalls;
  /** The share of their limit that the waiting writes fill, from 0 to 1. */
  readonly load: number;
  /**
   * Executes a write at the decider, and resolves when this peer can read the outcome.
   * @param deadline on the monotonic clock
   * @throws the errors of the write; `OUTCOME_UNKNOWN`; `CATCHING_UP` or `OVERLOADED` if it was not started
   */
  submit<R>(name: string, write: DecidedWrite, deadline: number): Promise<R>;
  /**
   * Runs a write with conditions in several buckets at this peer, which first takes the role of their deciders.
   * @param deadline on the monotonic clock
   * @throws the errors of `write`; `CATCHING_UP` if it was not started
   */
  decideHere<R>(names: readonly BucketName[], deadline: number, write: () => Promise<R>): Promise<R>;
  /** Executes the writes of another peer. @throws `BUCKET_UNAVAILABLE` before it has started any */
  decide(name: BucketName, request: DecisionRequest): Promise<Decisions>;
  /** @throws `BUCKET_UNKNOWN` unless this peer has a copy */
  getRole(name: string): VoteHandlers;
  /** Returns the peer to which this peer would send a condition now, unless it is alone or the bucket has a leader. */
  findDecider(name: BucketName): PeerId | undefined;
  /** Makes other holders decide from now on, and waits briefly until they have the decisions of this peer. */
  handOver(): Promise<void>;
}
