import { Buffer } from 'node:buffer';
import type { Voter, BootstrapConfig } from '../../protocol/bootstrap-config.ts';
import type { PeerId, WriterId } from '../../model/base/ids.ts';
import {
  equal,
  has,
  highest,
  type Intervals,
  NO_INTERVALS,
  prefix,
  subtract,
} from '../../model/base/intervals.ts';
import { toYieldedVoterId } from '../../model/consensus/voter-ids.ts';
import { endsTransaction } from '../../model/policies/leader.ts';
import { Frame } from '../../protocol/frame/frame.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import { addRemoteDots } from '../sync/remote-vectors.ts';
import { EMPTY_HARD_STATE, type HardState, type StoredRaftLog } from '../core/raft-hard-state.ts';
import type { Turn } from '../core/turn.ts';
import { findSkippedIndexes, getBaseIndex } from './recoveries.ts';
import { LEADER_KEY, parseVoters, type LeaderRecord, parseLeaderRecord, VOTERS_KEY } from './system-keys.ts';
import type { RequestVote, RepairStart } from '../../protocol/messages.ts';

/**
 * The committed voter set, followed by any voter sets that are not committed yet. A decision needs a majority
 * of every set (rule "joint consensus" in docs/internals/consensus.md).
 */
export type VoterSets = readonly (readonly Voter[])[];

/** Returns the size of the smallest majority. */
export const countQuorum = (voters: readonly unknown[]): number => Math.floor(voters.length / 2) + 1;

/**
 * Returns the highest value that a majority of the voters in every set has reached. The majority is based on
 * all voters of a set, including unreachable ones (rule "configured majority").
 */
export function getQuorumValue(voterSets: VoterSets, getValue: (voter: Voter) => number): number {
  let lowest = Infinity;
  for (const list of voterSets) {
    const descending = list.map(getValue).sort((a, b) => b - a);
    const reachedByMajority = descending[countQuorum(list) - 1] ?? 0;
    lowest = Math.min(lowest, reachedByMajority);
  }
  return lowest;
}

/** Whether the voters that `counts` accepts are a majority of every set. */
export const isMajority = (voterSets: VoterSets, counts: (voter: Voter) => boolean): boolean =>
  voterSets.every((voters) => voters.filter(counts).length >= countQuorum(voters));

/** Returns the voters of all sets, without duplicates. */
export function listVoters(voterSets: VoterSets): Voter[] {
  const byId = new Map<string, Voter>();
  for (const voter of voterSets.flat()) byId.set(voter.voterId, voter);
  return [...byId.values()];
}

/** A new base index exceeds the highest known index by at least this much, even if the clock is behind. */
const BASE_INDEX_MARGIN = 2 ** 20;

/**
 * Returns a base index for a recovery or a rebuild, which cannot know the last index of the lost history.
 *
 * It uses the time in microseconds, which is a safe integer until 2255. That is above all indexes of a bucket
 * that was never recovered. It is also above those of a recovered one, unless that bucket has averaged over a
 * million writes per second.
 * @param highestUsed the highest index that is known to be used
 */
export const chooseBaseIndex = ({ wall }: Pick<Turn, 'wall'>, highestUsed: number): number =>
  Math.max(wall * 1000, highestUsed + BASE_INDEX_MARGIN);

interface VoterChange {
  readonly seq: number;
  readonly voters: readonly Voter[];
}

function findVoterChanges(frames: readonly Frame[]): VoterChange[] {
  const changes: VoterChange[] = [];
  for (const frame of frames) {
    // Testing the keys first avoids decoding the entries.
    if (!frame.keys().includes(VOTERS_KEY)) continue;
    for (const entry of frame.entries) {
      if (entry.key !== VOTERS_KEY) continue;
      const voters = parseVoters(entry);
      if (voters) changes.push({ seq: entry.seq, voters });
    }
  }
  return changes;
}

/**
 * A peer that may have forgotten a vote needs a new voter id. With the old one, it could vote twice in one term
 * (rule "voter identity").
 */
function chooseVoterId(core: ReplicaCore, bucket: BucketState, stored: StoredRaftLog | undefined): string {
  const { peer } = core.self;
  const storedId = stored?.hardState.voterId;
  // In a copy of another peer's store, the id starts with the id of that peer.
  if (storedId?.startsWith(peer)) return storedId;
  const isCopiedOrCorrupt = stored !== undefined || !core.isRecovered;
  // This peer may have voted with an earlier copy of a bucket from the catalog.
  const isInCatalog = core.placement.catalog.findOwner(bucket.name) !== undefined;
  if (isCopiedOrCorrupt || isInCatalog) return `${peer}/${core.random.id()}`;
  return peer;
}

/**
 * The Raft log of one bucket: the hard state and the uncommitted entries. Committed entries are in the store.
 */
export class RaftLog {
  readonly bucket: BucketState;
  /** Only `yieldVote` changes it. */
  voterId: string;
  /** The committed voter set and the last leader record, as read from the store. */
  voters: readonly Voter[] = [];
  lastLeader: LeaderRecord | undefined;
  readonly #core: ReplicaCore;
  #hardState: HardState;
  #uncommitted: readonly Frame[];
  /** The voter changes among the uncommitted entries. */
  #changes: readonly VoterChange[];
  /** The number of the flush that will make the latest change durable. */
  #awaitedMark = 0;
  /** The number of the last completed flush. */
  #flushedMark = 0;
  #waiting: { readonly mark: number; readonly then: (turn: Turn) => void }[] = [];
  /**
   * Identifies the stored writes from which `voters` and `lastLeader` were last loaded. `refresh` compares
   * this value to detect changes.
   */
  #readFrom = '';
  /** Caches a log index that is known to be the last write of a transaction. */
  #transactionEnd = 0;

  constructor(core: ReplicaCore, bucket: BucketState, stored: StoredRaftLog | undefined) {
    this.#core = core;
    this.bucket = bucket;
    this.#hardState = stored?.hardState ?? EMPTY_HARD_STATE;
    const storedFrames = stored?.uncommitted ?? [];
    this.#uncommitted = storedFrames.map(([, frame]) => Frame.open(Buffer.from(frame, 'base64')));
    this.#changes = findVoterChanges(this.#uncommitted);
    this.voterId = chooseVoterId(core, bucket, stored);
    bucket.skippedIndexes = findSkippedIndexes(this.#hardState.bootstrapConfig);
  }

  get hardState(): HardState {
    return this.#hardState;
  }

  /** The writer id of all writes in the bucket. Requires a bootstrapped group. */
  get writerId(): WriterId {
    return (this.#hardState.bootstrapConfig as BootstrapConfig).writerId;
  }

  /** Returns the writer id of the stored writes, if any. It needs no bootstrap config. */
  findStoredWriterId(): WriterId | undefined {
    for (const [writerId] of this.bucket.vector.entries()) return writerId;
    return undefined;
  }

  findVoter(peer: PeerId): Voter | undefined {
    return this.voters.find((voter) => voter.peer === peer);
  }

  /** The indexes of the committed writes that the local store has received. */
  get covered(): Intervals {
    return this.#hardState.bootstrapConfig ? this.bucket.vector.get(this.writerId) : NO_INTERVALS;
  }

  /** All writes up to this index are committed and are in the local store. */
  get commitIndex(): number {
    return prefix(this.covered);
  }

  /** The frames with uncommitted entries. The first frame may also contain committed entries. */
  get uncommitted(): readonly Frame[] {
    const { commitIndex } = this;
    return this.#uncommitted.filter(({ last }) => last > commitIndex);
  }

  get lastIndex(): number {
    return Math.max(this.commitIndex, this.#uncommitted.at(-1)?.last ?? 0);
  }

  /** The index that precedes the first write under the current bootstrap config. */
  get baseIndex(): number {
    return this.#hardState.bootstrapConfig ? getBaseIndex(this.#hardState.bootstrapConfig) : 0;
  }

  /** Returns the fencing token of a lock that the write with this index grants. */
  toFencingToken(index: number): number {
    return index + (this.#hardState.bootstrapConfig?.tokenOffset ?? 0);
  }

  get voterSets(): VoterSets {
    const pending = this.#changes.filter(({ seq }) => !has(this.covered, seq));
    return [this.voters, ...pending.map(({ voters }) => voters)];
  }

  /**
   * Returns a positive number if the candidate's log is more up to date, and 0 if the logs are equal.
   * Compares the term first, then the last index (rules "election restriction" and "term before length").
   */
  compareLog({ logTerm, last }: RequestVote): number {
    if (logTerm !== this.#hardState.logTerm) return logTerm - this.#hardState.logTerm;
    return last - this.lastIndex;
  }

  /**
   * Whether this peer missed deletes whose tombstones other peers have already garbage-collected. In that
   * state, committing an old entry could bring back a deleted key.
   */
  get isBehindGcWatermark(): boolean {
    return !this.bucket.gcWatermark.within(this.bucket.vector);
  }

  /**
   * Whether the store holds an exact snapshot of the bucket at the end of some transaction (rule "gap-free
   * reads"). Do not use this getter after writing in the same `Replica.handle` call.
   */
  get isConsistent(): boolean {
    const { covered, commitIndex } = this;
    // A write beyond a gap would be read together with values that the missing writes have replaced.
    if (commitIndex !== highest(covered)) return false;
    // The store may still hold deleted keys.
    if (this.isBehindGcWatermark) return false;
    // A repair has removed values, and the writes that replaced them may not have arrived.
    if (commitIndex < this.bucket.consistentFrom) return false;
    if (commitIndex === this.#transactionEnd) return true;
    const [newest] = this.#core.view.dots(
      this.bucket.name,
      this.writerId,
      commitIndex,
      commitIndex,
      'rising',
    );
    // The store holds only a part of the last transaction.
    if (newest && !endsTransaction(newest.stamp)) return false;
    this.#transactionEnd = commitIndex;
    return true;
  }

  /**
   * Called when a repair round removes values from the store. Blocks reads until the local store has caught
   * up with that round's remote peer.
   */
  onPurged(turn: Turn, remote: RepairStart): void {
    if (!this.#hardState.bootstrapConfig) return;
    const remoteIndex = highest(remote.vector.get(this.writerId));
    const consistentFrom = Math.max(remoteIndex, remote.consistentFrom ?? 0);
    if (consistentFrom <= this.bucket.consistentFrom) return;
    this.bucket.consistentFrom = consistentFrom;
    this.saveHardState(turn, { consistentFrom });
  }

  /** Reloads `voters` and `lastLeader` from the store. Returns whether either has changed. */
  refresh(turn: Turn): boolean {
    const { bootstrapConfig } = this.#hardState;
    if (!bootstrapConfig) return false;
    const base = getBaseIndex(bootstrapConfig);
    // Records from before the last quorum recovery no longer apply.
    const isCurrent = ({ seq }: { readonly seq: number }): boolean => seq > base;
    const voters = turn.get(this.bucket, VOTERS_KEY).find(isCurrent);
    const leaderRecord = turn.get(this.bucket, LEADER_KEY).find(isCurrent);
    const readFrom = `${base} ${voters?.seq} ${leaderRecord?.seq}`;
    if (readFrom === this.#readFrom) return false;
    this.#readFrom = readFrom;
    this.voters = parseVoters(voters) ?? bootstrapConfig.voters;
    this.lastLeader = parseLeaderRecord(leaderRecord);
    return true;
  }

  /**
   * Updates and persists the hard state.
   * @param entries If given, these frames replace all uncommitted entries. The replacement is atomic with the
   *   hard state update (rule "atomic log replacement").
   */
  saveHardState(turn: Turn, change: Partial<HardState>, entries?: readonly Frame[]): void {
    const isNewId = this.#hardState.voterId !== this.voterId;
    this.#hardState = { ...this.#hardState, voterId: this.voterId, ...change };
    if (change.bootstrapConfig) this.bucket.skippedIndexes = findSkippedIndexes(change.bootstrapConfig);
    if (entries) {
      this.#uncommitted = entries;
      this.#changes = findVoterChanges(entries);
      this.#store(turn, entries, { hardState: this.#hardState, keepAfterSeq: null });
    } else {
      this.#store(turn, [], { hardState: this.#hardState, keepAfterSeq: this.commitIndex });
    }
    if (!isNewId) return;
    this.bucket.hasUnflushedVoterId = true;
    this.whenDurable(turn, () => {
      this.bucket.hasUnflushedVoterId = false;
    });
  }

  /** Removes the committed frames from the store. They would otherwise stay until the next append. */
  discardCommitted(turn: Turn): void {
    if (this.uncommitted.length === this.#uncommitted.length) return;
    turn.putRaftLogChange({ bucket: this.bucket.name, keepAfterSeq: this.commitIndex, appended: [] });
  }

  /** Takes a voter id that is not among the voters. */
  yieldVote(turn: Turn): void {
    this.voterId = toYieldedVoterId(this.#core.self.peer, this.#core.random.id());
    this.saveHardState(turn, {});
  }

  append(turn: Turn, frames: readonly Frame[]): void {
    this.#uncommitted = [...this.uncommitted, ...frames];
    this.#changes = [
      ...this.#changes.filter(({ seq }) => seq > this.commitIndex),
      ...findVoterChanges(frames),
    ];
    this.#store(turn, frames, { keepAfterSeq: this.commitIndex });
  }

  #store(
    turn: Turn,
    frames: readonly Frame[],
    row: { hardState?: HardState; keepAfterSeq: number | null },
  ): void {
    const appended = frames.map(({ last, bytes }) => [last, bytes.toString('base64')] as const);
    turn.putRaftLogChange({ bucket: this.bucket.name, ...row, appended });
    this.#awaitedMark = turn.requestFlush(this.#core);
  }

  /** Whether the hard state and all appended entries are on disk. */
  get isDurable(): boolean {
    return this.#awaitedMark <= this.#flushedMark;
  }

  /** Calls `then` once the hard state and all appended entries are on disk (rule "persist before reply"). */
  whenDurable(turn: Turn, then: (turn: Turn) => void): void {
    if (this.isDurable) then(turn);
    else this.#waiting.push({ mark: this.#awaitedMark, then });
  }

  onFlushed(turn: Turn, mark: number): void {
    this.#flushedMark = mark;
    while (this.#waiting[0] && this.#waiting[0].mark <= mark) {
      const waiter = this.#waiting.shift();
      waiter?.then(turn);
    }
  }

  /**
   * Applies a committed frame to the store and broadcasts it by gossip (rule "commit before apply").
   * @param voters The links to the voters that already received the frame from the leader.
   * @param from The link to the leader. Omitted if this peer is the leader.
   */
  commit(turn: Turn, frame: Frame, voters: readonly Link[], from?: Link): void {
    const { bucket } = this;
    const { writerId, seqs, last, count } = frame;
    const unapplied = subtract(seqs, bucket.vector.get(writerId));
    if (unapplied.length === 0) return;
    const isAllNew = equal(unapplied, seqs);
    if (isAllNew) {
      turn.applyFrame(bucket, frame);
    } else {
      for (const entry of frame.entries) {
        if (has(unapplied, entry.seq)) turn.apply(bucket, entry);
      }
    }
    turn.cover(bucket, writerId, seqs);
    if (endsTransaction(frame.stamp(count - 1))) this.#transactionEnd = last;
    for (const link of voters) addRemoteDots(link, bucket, writerId, seqs);
    if (isAllNew) turn.emit({ kind: 'committed', bucket, frame, from });
  }
}
