import { encodeMessage } from '../../protocol/codec.ts';
import type { Voter } from '../../protocol/bootstrap-config.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import { canPush, type Link, tryAdmitControl } from '../../protocol/link-state.ts';
import type { AppendAck } from '../../protocol/messages.ts';
import { canStore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { ACK_INTERVAL_TIMEOUTS, weighFrames, MAX_UNCOMMITTED_BYTES } from './limits.ts';
import { PendingState } from './proposals/pending-state.ts';
import { getResponseTimeoutMs, type GroupContext } from './group-context.ts';
import { type VoterSets, getQuorumValue, isMajority, listVoters } from './raft-log.ts';
import { LEADER_KEY, type LeaderRecord, VOTERS_KEY } from './system-keys.ts';

/**
 * After a commit, the leader waits this long for the next append, which would carry the new commit index to
 * the voters. If no append is sent in that time, the leader sends an empty one.
 */
const COMMIT_NOTICE_MS = 2;
/**
 * While earlier entries are uncommitted, new requests wait at most this long for the next round. The limit
 * keeps the rounds pipelined on a slow network or disk.
 */
const MAX_ROUND_DELAY_MS = 10;
/** A round for which no client waits starts this much later, so that the next request can share it. */
const LAZY_ROUND_DELAY_MS = 2;
/** The approximate size of an append without entries. */
const EMPTY_APPEND_BYTES = 64;
/** How long a leader stays if it was elected while unable to store. Another voter may have recovered by then. */
const SICK_TERM_MS = 30_000;

/** A `whenConfirmed` callback, with the index that must be committed and the round that must be acknowledged. */
interface Confirmation {
  readonly upTo: number;
  readonly round: number;
  readonly then: (turn: Turn) => void;
}

/** The replication progress of one voter. */
interface Progress {
  readonly voter: Voter;
  /** The link last used for this voter, and the last index sent on it. */
  link: Link | undefined;
  sentIndex: number;
  /** The last index that the voter has flushed to disk. */
  matchIndex: number;
  /** The last round that the voter acknowledged with an `appendAck`. */
  round: number;
  /** The time of the voter's last ack of any kind. */
  heardAt: number;
}

/**
 * The leader role for one term. The leader streams uncommitted entries to the voters, and commits the entries
 * once a majority has flushed them to disk.
 *
 * The leader tracks its own commit index. It never reads the index from the store, because gossip may add a
 * newer leader's writes to the store (rule "own commit index" in docs/internals/consensus.md).
 */
export class Leader {
  readonly leaderRecord: LeaderRecord;
  readonly pending: PendingState;
  voterSets: VoterSets = [];
  /** Whether this peer is about to shut down. */
  isStopping = false;
  readonly #context: GroupContext;
  /** The index of the leader record, which is the first write of this term. */
  readonly firstIndex: number;
  /** The index of the latest change to the voter set. */
  #configChangeIndex: number;
  #commitIndex: number;
  readonly #uncommitted: Frame[];
  #progress = new Map<string, Progress>();
  #round = 0;
  /** Whether all requests for the next round are lazy. */
  #isRoundLazy = false;
  /** The time of the next round of appends. */
  dueAt = 0;
  /** The time of the next round if no request or commit starts one earlier. */
  #heartbeatAt = Infinity;
  readonly #confirmations: Confirmation[] = [];
  /** Until this time, the leader stays even if it cannot store. */
  #staysUntil: number;

  constructor(context: GroupContext, turn: Turn, voterSets: VoterSets) {
    const { core, log } = context;
    this.#context = context;
    this.#staysUntil = canStore(core) ? turn.now : turn.now + SICK_TERM_MS;
    this.leaderRecord = { term: log.hardState.term, peer: core.self.peer, name: core.options.name };
    this.#commitIndex = log.commitIndex;
    this.#uncommitted = [...log.uncommitted];
    this.pending = new PendingState(log, core);
    this.pending.appendRecord(LEADER_KEY, this.leaderRecord);
    this.firstIndex = this.pending.lastIndex;
    this.#configChangeIndex = this.firstIndex;
    this.#setVoters(turn, voterSets);
    log.saveHardState(turn, { logTerm: this.leaderRecord.term });
    this.replicate(turn);
  }

  /**
   * Whether this leader has committed a write in its own term. From then on, the store contains every write
   * that earlier leaders committed (rule "leader record first").
   */
  get hasCommittedInTerm(): boolean {
    return this.#commitIndex >= this.firstIndex;
  }

  /** Whether this leader is stopping, or the latest voter change removes it. It then starts no further command. */
  get isResigning(): boolean {
    if (this.isStopping) return true;
    const latestVoters = this.voterSets.at(-1);
    return latestVoters !== undefined && !latestVoters.some(this.#context.peers.isSelf);
  }

  /** Whether this resigning leader has finished any voter change, and answered every command that it has executed. */
  get hasResigned(): boolean {
    return this.isResigning && this.voterSets.length === 1 && this.#confirmations.length === 0;
  }

  get hasCapacity(): boolean {
    return weighFrames(this.#uncommitted) + this.pending.bytes < MAX_UNCOMMITTED_BYTES;
  }

  /**
   * Returns whether a majority has responded recently and this peer is still a voter (rule "check quorum").
   */
  checkQuorum({ now }: Turn): boolean {
    const { log, options } = this.#context;
    const isVoter = this.#progress.has(log.voterId);
    if (!isVoter) return false;
    const heardAt = this.#getQuorumValue((progress) => {
      const isSelf = progress.voter.voterId === log.voterId;
      return isSelf ? now : this.#getContactAt(progress);
    });
    // This runs in every turn, so the usual case does not look up the round trips.
    if (now - heardAt < 2 * options.electionTimeoutMs) return true;
    return now - heardAt < 2 * getResponseTimeoutMs(this.#context);
  }

  /** A transfer on the voter's link delays its acks, but shows that the link works (rule "busy links"). */
  #getContactAt({ heardAt, link }: Progress): number {
    return Math.max(heardAt, link?.busyAt ?? heardAt);
  }

  /**
   * Whether this leader can no longer store, and the other voters could elect one of themselves.
   * See the rule "sick leader".
   */
  mustStepAside({ now }: Turn): boolean {
    const { core, peers } = this.#context;
    if (canStore(core) || now < this.#staysUntil) return false;
    return isMajority(this.voterSets, (voter) => !peers.isSelf(voter) && peers.isConnected(voter));
  }

  /** Returns when a voter last responded, or when this leader began to wait for it. */
  getHeardAt({ voterId }: Voter): number {
    const progress = this.#progress.get(voterId);
    return progress ? this.#getContactAt(progress) : Infinity;
  }

  #getQuorumValue(getValue: (progress: Progress) => number): number {
    return getQuorumValue(this.voterSets, ({ voterId }) => getValue(this.#progress.get(voterId) as Progress));
  }

  #setVoters({ now }: Turn, voterSets: VoterSets): void {
    const initial = { link: undefined, sentIndex: 0, matchIndex: 0, round: 0, heardAt: now };
    this.voterSets = voterSets;
    const previous = this.#progress;
    this.#progress = new Map();
    for (const voter of listVoters(voterSets)) {
      const progress = previous.get(voter.voterId) ?? { voter, ...initial };
      this.#progress.set(voter.voterId, progress);
    }
  }

  /**
   * Starts a change of the voter set. Until the change commits, every decision needs a majority of both the
   * old and the new set (rule "joint consensus").
   */
  changeVoters(turn: Turn, voters: readonly Voter[]): void {
    this.pending.appendRecord(VOTERS_KEY, voters);
    this.#configChangeIndex = this.pending.lastIndex;
    this.#setVoters(turn, [...this.voterSets, voters]);
  }

  /**
   * Calls `then` once two conditions hold: all pending writes are committed, and a majority has acknowledged
   * a round of appends that started after this call. At that point, any result computed from the pending
   * state is final (rules "own commit index", "read barrier" and "confirmed rejection"). If this leader steps
   * down first, `then` is never called.
   * @param isLazy Whether no client waits for the result.
   */
  whenConfirmed(then: (turn: Turn) => void, isLazy = false): void {
    // One waiting client is enough to start the round without delay.
    const hasWaitingClient = this.#isRoundRequested && !this.#isRoundLazy;
    if (!hasWaitingClient) this.#isRoundLazy = isLazy;
    this.#confirmations.push({ upTo: this.pending.lastIndex, round: this.#round + 1, then });
  }

  /** Whether a callback waits for a round that has not started yet. */
  get #isRoundRequested(): boolean {
    const latest = this.#confirmations.at(-1);
    return latest !== undefined && latest.round > this.#round;
  }

  onAppendAck({ now }: Turn, link: Link, { last, round }: AppendAck): void {
    // A damaged message must not acknowledge entries or rounds in advance.
    const ackedIndex = Math.min(last, this.pending.lastIndex);
    const ackedRound = Math.min(round, this.#round);
    for (const progress of this.#progress.values()) {
      if (!this.#context.peers.isVoterLink(link, progress.voter)) continue;
      // A repeated or delayed ack never takes progress back.
      progress.matchIndex = Math.max(progress.matchIndex, ackedIndex);
      progress.round = Math.max(progress.round, ackedRound);
      progress.heardAt = now;
    }
  }

  /** Notes that a voter still follows this leader. The ack commits no write and confirms no read. */
  onHeartbeatAck({ now }: Turn, link: Link): void {
    const hello = this.#context.peers.getHello(link);
    const progress = hello && this.#progress.get(hello.voterId);
    if (progress) progress.heardAt = now;
  }

  /** Whether all writes are committed, and no request waits for a round. */
  get isIdle(): boolean {
    return this.pending.lastIndex === this.#commitIndex && this.#confirmations.length === 0;
  }

  isHeartbeatDue(now: number): boolean {
    return now >= this.#heartbeatAt && this.isIdle;
  }

  /** Makes the next heartbeat due in this turn. An early heartbeat is always safe. */
  requestHeartbeat({ now }: Turn): void {
    this.#heartbeatAt = now;
    this.dueAt = now;
  }

  /**
   * Starts a round if one is due. The round sends the new writes to the voters as one batch, while the local
   * flush runs in parallel.
   *
   * Each round costs every voter a flush and two messages, however few writes it carries. New requests
   * therefore wait until the previous batch is committed, and then share one round (group commit).
   * @param isUrgent Whether to append the new writes to the log now, without waiting for the previous batch.
   */
  replicate(turn: Turn, isUrgent = false): void {
    const { log, core } = this.#context;
    if (this.pending.bytes > 0 || this.#isRoundRequested) {
      const delayMs = isUrgent ? 0 : this.#getRoundDelayMs();
      this.dueAt = Math.min(this.dueAt, turn.now + delayMs);
    }
    if (turn.now < this.dueAt) return;
    if (this.isHeartbeatDue(turn.now)) {
      this.#broadcastHeartbeat(turn);
      return;
    }
    const frames = this.pending.takeFrames();
    if (frames.length > 0) {
      const own = this.#progress.get(log.voterId);
      const { lastIndex } = this.pending;
      for (const { count } of frames) core.counters.writes += count;
      this.#uncommitted.push(...frames);
      log.append(turn, frames);
      // Like every voter, the leader counts towards a majority only with what it has on disk.
      log.whenDurable(turn, () => {
        if (own) own.matchIndex = lastIndex;
      });
    }
    this.broadcastAppend(turn);
  }

  #getRoundDelayMs(): number {
    if (this.#uncommitted.length > 0) return MAX_ROUND_DELAY_MS;
    return this.#isRoundLazy ? LAZY_ROUND_DELAY_MS : 0;
  }

  /** Returns the number of the new round, and schedules the next one. */
  #startRound({ now }: Turn): number {
    this.#heartbeatAt = now + this.#context.options.heartbeatMs;
    this.dueAt = this.#heartbeatAt;
    this.#isRoundLazy = false;
    return ++this.#round;
  }

  /** Starts a round that shares its messages with the other idle leaders of this peer. */
  #broadcastHeartbeat(turn: Turn): void {
    const { log, peers, options, outbox } = this.#context;
    const round = this.#startRound(turn);
    const { term } = this.leaderRecord;
    const heartbeat = { bucket: log.bucket.name, term, round, commitIndex: this.#commitIndex };
    for (const { voter, heardAt } of this.#progress.values()) {
      const link = peers.findVoterLink(voter);
      if (!link || !canPush(link)) continue;
      const wantsAck = turn.now - heardAt > ACK_INTERVAL_TIMEOUTS * options.electionTimeoutMs;
      outbox.add(link, heartbeat, wantsAck);
    }
  }

  /** Starts a round: sends each voter its unsent entries, or an empty append. */
  broadcastAppend(turn: Turn): void {
    const { log, peers } = this.#context;
    const round = this.#startRound(turn);
    const commitIndex = this.#commitIndex;
    const header = {
      type: 'append',
      bucket: log.bucket.name,
      term: this.leaderRecord.term,
      commitIndex,
      round,
    } as const;
    let encoded: { readonly base: number; readonly bytes: Uint8Array } | undefined;
    for (const progress of this.#progress.values()) {
      if (peers.isSelf(progress.voter)) progress.round = round;
      const link = peers.findVoterLink(progress.voter);
      if (!link) continue;
      // An earlier link may have lost messages, so a new link gets all uncommitted entries again.
      const base = link === progress.link ? Math.max(progress.sentIndex, commitIndex) : commitIndex;
      const frames = this.#uncommitted.filter(({ last }) => last > base);
      // The bulk data of other buckets must not stop locks and writes.
      if (!tryAdmitControl(link, EMPTY_APPEND_BYTES + weighFrames(frames))) continue;
      // The voters usually need the same message, which is then encoded once.
      if (encoded?.base !== base) encoded = { base, bytes: encodeMessage({ ...header, base, frames }) };
      turn.sendBytes(link, encoded.bytes);
      progress.link = link;
      progress.sentIndex = frames.at(-1)?.last ?? base;
    }
  }

  /** Commits the entries that a majority has flushed, and runs the `whenConfirmed` callbacks that are due. */
  advance(turn: Turn): void {
    if (canStore(this.#context.core)) this.#staysUntil = turn.now;
    const upTo = this.#getQuorumValue(({ matchIndex }) => matchIndex);
    if (upTo > this.#commitIndex) this.#commit(turn, upTo);
    if (this.#confirmations.length === 0) return;
    const ackedRound = this.#getQuorumValue(({ round }) => round);
    const firstPending = this.#confirmations.findIndex(
      (waiter) => waiter.upTo > this.#commitIndex || waiter.round > ackedRound,
    );
    const confirmedCount = firstPending < 0 ? this.#confirmations.length : firstPending;
    const confirmed = this.#confirmations.splice(0, confirmedCount);
    for (const { then } of confirmed) then(turn);
  }

  #commit(turn: Turn, upTo: number): void {
    // Gossip need not send the entries to the voters that have them from an append.
    const voters: Link[] = [];
    for (const { link, sentIndex } of this.#progress.values()) {
      if (link && sentIndex >= upTo) voters.push(link);
    }
    while (this.#uncommitted[0] && this.#uncommitted[0].last <= upTo) {
      const frame = this.#uncommitted.shift() as Frame;
      this.#context.log.commit(turn, frame, voters);
      this.pending.removeCommitted(frame);
      this.#commitIndex = frame.last;
    }
    this.dueAt = Math.min(this.dueAt, turn.now + COMMIT_NOTICE_MS);
    const isJoint = this.voterSets.length > 1;
    if (isJoint && this.#commitIndex >= this.#configChangeIndex) this.#leaveJointConsensus(turn);
  }

  /** A majority of the old voters has the change, so the old set alone can no longer elect a leader. */
  #leaveJointConsensus(turn: Turn): void {
    // Notify the removed voters that the change has committed. They receive no further appends.
    this.broadcastAppend(turn);
    this.#setVoters(turn, this.voterSets.slice(-1));
  }
}
