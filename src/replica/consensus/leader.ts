import { encodeMessage } from '../../protocol/codec.js';
import type { Voter } from '../../protocol/raft-bootstrap-config.js';
import type { Frame } from '../../protocol/frame/frame.js';
import { canPush, type Link } from '../../protocol/link.js';
import type { AppendAck } from '../../protocol/messages.js';
import type { Turn } from '../core/turn-context.js';
import { weighFrames, MAX_UNCOMMITTED_BYTES } from './limits.js';
import { PendingState } from './proposals/pending-state.js';
import type { GroupContext } from './group-context.js';
import { type VoterSets, getQuorumValue, listVoters } from './raft-log.js';
import { LEADER_KEY, type LeaderRecord, VOTERS_KEY } from './system-keys.js';

/** That something is decided waits so long for a next proposal to go with, milliseconds. */
const COMMIT_NOTICE_MS = 2;

/** How far one voter is. */
interface Progress {
  readonly voter: Voter;
  /** What it was sent, and over which link. */
  link: Link | undefined;
  sentIndex: number;
  /** What it has on its disk, the last round that it has answered, and when. */
  matchIndex: number;
  round: number;
  heardAt: number;
}

/**
 * The leader of one term: it streams its tail to the voters, and decides what a majority has on its disks. It goes by what it has
 * decided itself, never by the store, into which gossip may bring the writes of a successor (rule 7).
 */
export class Leader {
  readonly leaderRecord: LeaderRecord;
  readonly pending: PendingState;
  voterSets: VoterSets = [];
  readonly #context: GroupContext;
  /** The write that names this leader, and the one from which on the last list alone counts. */
  readonly #firstIndex: number;
  #configChangeIndex: number;
  #commitIndex: number;
  readonly #uncommitted: Frame[];
  #progress = new Map<string, Progress>();
  #round = 0;
  /** When the next round begins. */
  dueAt = 0;
  readonly #waiting: {
    readonly upTo: number;
    readonly round: number;
    readonly then: (turn: Turn) => void;
  }[] = [];

  constructor(context: GroupContext, turn: Turn, voterSets: VoterSets) {
    const { core, log } = context;
    this.#context = context;
    this.leaderRecord = { term: log.hardState.term, peer: core.self.peer, name: core.options.name };
    this.#commitIndex = log.commitIndex;
    this.#uncommitted = [...log.uncommitted];
    this.pending = new PendingState(log, core);
    this.pending.appendRecord(LEADER_KEY, this.leaderRecord);
    this.#firstIndex = this.#configChangeIndex = this.pending.lastIndex;
    this.#setVoters(turn, voterSets);
    log.saveHardState(turn, { tailTerm: this.leaderRecord.term });
    this.replicate(turn);
  }

  /** Rule 8: from now on the store has all that former leaders have acknowledged. */
  get hasCommittedInTerm(): boolean {
    return this.#commitIndex >= this.#firstIndex;
  }

  get hasCapacity(): boolean {
    return weighFrames(this.#uncommitted) + this.pending.bytes < MAX_UNCOMMITTED_BYTES;
  }

  /** Rule 17: whether a majority still answers; and whether it is a voter still. */
  checkQuorum({ now }: Turn): boolean {
    const { log, options } = this.#context;
    const heardAt = this.#getQuorumValue(({ voter, heardAt: at }) => (voter.seat === log.voterId ? now : at));
    return now - heardAt < 2 * options.electionTimeoutMs && this.#progress.has(log.voterId);
  }

  #getQuorumValue(getValue: (progress: Progress) => number): number {
    return getQuorumValue(this.voterSets, ({ seat }) => getValue(this.#progress.get(seat) as Progress));
  }

  #setVoters({ now }: Turn, voterSets: VoterSets): void {
    const fresh = { link: undefined, sentIndex: 0, matchIndex: 0, round: 0, heardAt: now };
    this.voterSets = voterSets;
    this.#progress = new Map(
      listVoters(voterSets).map((voter) => [
        voter.seat,
        this.#progress.get(voter.seat) ?? { voter, ...fresh },
      ]),
    );
  }

  /** Rule 14: until the new list is decided both count. */
  changeVoters(turn: Turn, voters: readonly Voter[]): void {
    this.pending.appendRecord(VOTERS_KEY, voters);
    this.#configChangeIndex = this.pending.lastIndex;
    this.#setVoters(turn, [...this.voterSets, voters]);
  }

  /**
   * Goes on when all that is drafted now is decided, and a majority has answered a round that begins after now: then whatever was
   * written, read or refused by the draft is the truth (rules 7, 9 and 10). Never, if this leader falls before.
   */
  whenConfirmed(then: (turn: Turn) => void): void {
    this.#waiting.push({ upTo: this.pending.lastIndex, round: this.#round + 1, then });
    this.dueAt = 0;
  }

  onAppendAck({ now }: Turn, link: Link, { last, round }: AppendAck): void {
    for (const progress of this.#progress.values()) {
      if (!this.#context.peers.isVoterLink(link, progress.voter)) continue;
      progress.matchIndex = Math.max(progress.matchIndex, Math.min(last, this.pending.lastIndex));
      progress.round = Math.max(progress.round, Math.min(round, this.#round));
      progress.heardAt = now;
    }
  }

  /** All that was drafted in this turn goes out together, while it is on its way to our own disk. */
  replicate(turn: Turn): void {
    const { log, core } = this.#context;
    const frames = this.pending.takeFrames();
    if (frames.length > 0) {
      const [own, { lastIndex }] = [this.#progress.get(log.voterId), this.pending];
      for (const { count } of frames) core.counters.writes += count;
      this.#uncommitted.push(...frames);
      log.append(turn, frames);
      log.whenDurable(turn, () => own && (own.matchIndex = lastIndex));
    }
    if (frames.length > 0 || turn.now >= this.dueAt) this.broadcastAppend(turn);
  }

  /** A round: each voter is sent what it has not been sent yet, be it nothing. */
  broadcastAppend(turn: Turn): void {
    const { log, peers, options } = this.#context;
    const [round, commitIndex] = [++this.#round, this.#commitIndex];
    const about = {
      type: 'append',
      bucket: log.bucket.name,
      term: this.leaderRecord.term,
      commitIndex,
      round,
    } as const;
    let encoded: { readonly base: number; readonly bytes: Uint8Array } | undefined;
    this.dueAt = turn.now + options.heartbeatMs;
    for (const progress of this.#progress.values()) {
      if (peers.isSelf(progress.voter)) progress.round = round;
      const link = peers.findVoterLink(progress.voter);
      if (!link || !canPush(link)) continue;
      const base = link === progress.link ? Math.max(progress.sentIndex, commitIndex) : commitIndex;
      const frames = this.#uncommitted.filter(({ last }) => last > base);
      if (encoded?.base !== base) encoded = { base, bytes: encodeMessage({ ...about, base, frames }) };
      turn.sendBytes(link, encoded.bytes);
      progress.link = link;
      progress.sentIndex = frames.at(-1)?.last ?? base;
    }
  }

  /** Decides what a majority has, and lets go on whoever has waited for that. */
  advance(turn: Turn): void {
    const upTo = this.#getQuorumValue(({ matchIndex }) => matchIndex);
    if (upTo > this.#commitIndex) this.#commit(turn, upTo);
    if (this.#waiting.length === 0) return;
    const answered = this.#getQuorumValue(({ round }) => round);
    const open = this.#waiting.findIndex((one) => one.upTo > this.#commitIndex || one.round > answered);
    for (const { then } of this.#waiting.splice(0, open < 0 ? Infinity : open)) then(turn);
  }

  #commit(turn: Turn, upTo: number): void {
    const voters = [...this.#progress.values()].flatMap(({ link, sentIndex }) =>
      link && sentIndex >= upTo ? link : [],
    );
    while ((this.#uncommitted[0]?.last ?? Infinity) <= upTo) {
      const frame = this.#uncommitted.shift() as Frame;
      this.#context.log.commit(turn, frame, voters);
      this.pending.removeCommitted(frame);
      this.#commitIndex = frame.last;
    }
    this.dueAt = Math.min(this.dueAt, turn.now + COMMIT_NOTICE_MS);
    if (this.voterSets.length === 1 || this.#commitIndex < this.#configChangeIndex) return;
    // Those who leave hear of it too.
    this.broadcastAppend(turn);
    this.#setVoters(turn, this.voterSets.slice(-1));
  }
}
