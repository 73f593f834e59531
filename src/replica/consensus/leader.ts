import { encodeMessage } from '../../protocol/codec.js';
import type { Voter } from '../../protocol/bootstrap-config.js';
import type { Frame } from '../../protocol/frame/frame.js';
import { hasPushRoom, type Link } from '../../protocol/link.js';
import type { AppendAck } from '../../protocol/messages.js';
import type { Turn } from '../core/turn.js';
import { weightOf, WINDOW_BYTES } from './limits.js';
import { Draft } from './proposals/pending-state.js';
import type { Hall } from './group-context.js';
import { type Lists, reachedBy, votersIn } from './majority.js';
import { LEADER_KEY, type Reign, VOTERS_KEY } from './system-keys.js';

/** That something is decided waits so long for a next proposal to go with, milliseconds. */
const NOTICE_MS = 2;

/** How far one voter is. */
interface Progress {
  readonly voter: Voter;
  /** What it was sent, and over which link. */
  link: Link | undefined;
  sent: number;
  /** What it has on its disk, the last round that it has answered, and when. */
  accepted: number;
  round: number;
  heardAt: number;
}

/**
 * The leader of one term: it streams its tail to the voters, and decides what a majority has on its disks. It goes by what it has
 * decided itself, never by the store, into which gossip may bring the writes of a successor (rule 7).
 */
export class Leader {
  readonly reign: Reign;
  readonly draft: Draft;
  lists: Lists = [];
  readonly #hall: Hall;
  /** The write that names this leader, and the one from which on the last list alone counts. */
  readonly #first: number;
  #changeAt: number;
  #decided: number;
  readonly #tail: Frame[];
  #progress = new Map<string, Progress>();
  #round = 0;
  /** When the next round begins. */
  dueAt = 0;
  readonly #waiting: {
    readonly upTo: number;
    readonly round: number;
    readonly then: (turn: Turn) => void;
  }[] = [];

  constructor(hall: Hall, turn: Turn, lists: Lists) {
    const { core, ledger } = hall;
    this.#hall = hall;
    this.reign = { term: ledger.pledge.term, peer: core.self.peer, name: core.options.name };
    this.#decided = ledger.decided;
    this.#tail = [...ledger.tail];
    this.draft = new Draft(ledger, core);
    this.draft.record(LEADER_KEY, this.reign);
    this.#first = this.#changeAt = this.draft.last;
    this.#list(turn, lists);
    ledger.promise(turn, { tailTerm: this.reign.term });
    this.propose(turn);
  }

  /** Rule 8: from now on the store has all that former leaders have acknowledged. */
  get isEstablished(): boolean {
    return this.#decided >= this.#first;
  }

  get hasRoom(): boolean {
    return weightOf(this.#tail) + this.draft.bytes < WINDOW_BYTES;
  }

  /** Rule 17: whether a majority still answers; and whether it is a voter still. */
  isBacked({ now }: Turn): boolean {
    const { ledger, options } = this.#hall;
    const heardAt = this.#reached(({ voter, heardAt: at }) => (voter.seat === ledger.seat ? now : at));
    return now - heardAt < 2 * options.electionTimeoutMs && this.#progress.has(ledger.seat);
  }

  #reached(valueOf: (progress: Progress) => number): number {
    return reachedBy(this.lists, ({ seat }) => valueOf(this.#progress.get(seat) as Progress));
  }

  #list({ now }: Turn, lists: Lists): void {
    const fresh = { link: undefined, sent: 0, accepted: 0, round: 0, heardAt: now };
    this.lists = lists;
    this.#progress = new Map(
      votersIn(lists).map((voter) => [voter.seat, this.#progress.get(voter.seat) ?? { voter, ...fresh }]),
    );
  }

  /** Rule 14: until the new list is decided both count. */
  changeVoters(turn: Turn, voters: readonly Voter[]): void {
    this.draft.record(VOTERS_KEY, voters);
    this.#changeAt = this.draft.last;
    this.#list(turn, [...this.lists, voters]);
  }

  /**
   * Goes on when all that is drafted now is decided, and a majority has answered a round that begins after now: then whatever was
   * written, read or refused by the draft is the truth (rules 7, 9 and 10). Never, if this leader falls before.
   */
  whenCertain(then: (turn: Turn) => void): void {
    this.#waiting.push({ upTo: this.draft.last, round: this.#round + 1, then });
    this.dueAt = 0;
  }

  accepted({ now }: Turn, link: Link, { last, round }: AppendAck): void {
    for (const progress of this.#progress.values()) {
      if (!this.#hall.company.isAt(link, progress.voter)) continue;
      progress.accepted = Math.max(progress.accepted, Math.min(last, this.draft.last));
      progress.round = Math.max(progress.round, Math.min(round, this.#round));
      progress.heardAt = now;
    }
  }

  /** All that was drafted in this turn goes out together, while it is on its way to our own disk. */
  propose(turn: Turn): void {
    const { ledger, core } = this.#hall;
    const frames = this.draft.takeFrames();
    if (frames.length > 0) {
      const [own, { last }] = [this.#progress.get(ledger.seat), this.draft];
      for (const { count } of frames) core.counters.writes += count;
      this.#tail.push(...frames);
      ledger.append(turn, frames);
      ledger.whenKept(turn, () => own && (own.accepted = last));
    }
    if (frames.length > 0 || turn.now >= this.dueAt) this.beat(turn);
  }

  /** A round: each voter is sent what it has not been sent yet, be it nothing. */
  beat(turn: Turn): void {
    const { ledger, company, options } = this.#hall;
    const [round, decided] = [++this.#round, this.#decided];
    const about = {
      type: 'append',
      bucket: ledger.bucket.name,
      term: this.reign.term,
      decided,
      round,
    } as const;
    let encoded: { readonly base: number; readonly bytes: Uint8Array } | undefined;
    this.dueAt = turn.now + options.heartbeatMs;
    for (const progress of this.#progress.values()) {
      if (company.isSelf(progress.voter)) progress.round = round;
      const link = company.linkToVoter(progress.voter);
      if (!link || !hasPushRoom(link)) continue;
      const base = link === progress.link ? Math.max(progress.sent, decided) : decided;
      const frames = this.#tail.filter(({ last }) => last > base);
      if (encoded?.base !== base) encoded = { base, bytes: encodeMessage({ ...about, base, frames }) };
      turn.sendBytes(link, encoded.bytes);
      progress.link = link;
      progress.sent = frames.at(-1)?.last ?? base;
    }
  }

  /** Decides what a majority has, and lets go on whoever has waited for that. */
  advance(turn: Turn): void {
    const upTo = this.#reached(({ accepted }) => accepted);
    if (upTo > this.#decided) this.#decide(turn, upTo);
    if (this.#waiting.length === 0) return;
    const answered = this.#reached(({ round }) => round);
    const open = this.#waiting.findIndex((one) => one.upTo > this.#decided || one.round > answered);
    for (const { then } of this.#waiting.splice(0, open < 0 ? Infinity : open)) then(turn);
  }

  #decide(turn: Turn, upTo: number): void {
    const voters = [...this.#progress.values()].flatMap(({ link, sent }) =>
      link && sent >= upTo ? link : [],
    );
    while ((this.#tail[0]?.last ?? Infinity) <= upTo) {
      const frame = this.#tail.shift() as Frame;
      this.#hall.ledger.decide(turn, frame, voters);
      this.draft.forget(frame);
      this.#decided = frame.last;
    }
    this.dueAt = Math.min(this.dueAt, turn.now + NOTICE_MS);
    if (this.lists.length === 1 || this.#decided < this.#changeAt) return;
    // Those who leave hear of it too.
    this.beat(turn);
    this.#list(turn, this.lists.slice(-1));
  }
}
