import { Buffer } from 'node:buffer';
import type { OriginId } from '../../model/base/ids.js';
import { has, highest, type Intervals, NO_INTERVALS, prefix } from '../../model/vector/intervals.js';
import { endsTransaction } from '../../model/policies/leader.js';
import type { Founding, Voter } from '../../protocol/bootstrap-config.js';
import { Frame } from '../../protocol/frame/frame.js';

import type { Link } from '../../protocol/link.js';
import type { Bucket } from '../core/bucket.js';
import type { Core } from '../core/core.js';
import { know } from '../sync/remote-vectors.js';
import { NO_PLEDGE, type Pledge, type StoredLedger } from '../core/hard-state.js';
import type { Turn } from '../core/turn.js';
import type { Lists } from './majority.js';
import { LEADER_KEY, listIn, type Reign, reignIn, VOTERS_KEY } from './system-keys.js';
import type { RequestVote, Start } from '../../protocol/messages.js';

/** Numbers that each founding has to itself: so none is given twice, and fencing tokens rise, whatever was lost before it. */
export const NUMBERS_A_FOUNDING = 2 ** 40;

/** The writes of a founding come after this one. */
export const baseOf = ({ renewals }: Founding): number => renewals.length * NUMBERS_A_FOUNDING;

interface Change {
  readonly seq: number;
  readonly voters: readonly Voter[];
}

const changesIn = (frames: readonly Frame[]): Change[] =>
  frames
    .filter((frame) => frame.keys().includes(VOTERS_KEY))
    .flatMap(({ entries }) => entries)
    .flatMap((entry) => {
      const voters = entry.key === VOTERS_KEY ? listIn(entry) : undefined;
      return voters ? { seq: entry.seq, voters } : [];
    });

/** What one peer keeps of a bucket with a leader: its pledge, the tail of undecided writes, and in the store the decided ones. */
export class Ledger {
  readonly bucket: Bucket;
  readonly seat: string;
  /** The list in force and the last leader, as the store has them. */
  voters: readonly Voter[] = [];
  reign: Reign | undefined;
  readonly #core: Core;
  #pledge: Pledge;
  #tail: readonly Frame[];
  /** The lists of voters in it. */
  #changes: readonly Change[];
  /** The mark of the flush that the last change waits for, and that of the last one done. */
  #awaited = 0;
  #flushed = 0;
  #waiting: { readonly mark: number; readonly then: (turn: Turn) => void }[] = [];
  /** The writes of which `voters` and `reign` were read. */
  #readFrom = '';
  /** A write that is known to end its transaction. */
  #wholeAt = 0;

  constructor(core: Core, bucket: Bucket, stored: StoredLedger | undefined) {
    this.#core = core;
    this.bucket = bucket;
    this.#pledge = stored?.pledge ?? NO_PLEDGE;
    this.#tail = stored?.tail.map(([, frame]) => Frame.open(Buffer.from(frame, 'base64'))) ?? [];
    this.#changes = changesIn(this.#tail);
    // Rule 13: who may have forgotten a vote, or runs from a copy of another, is somebody else from now on.
    const [{ seat }, { peer }] = [this.#pledge, core.self];
    const mayHaveForgotten = stored !== undefined || !core.isWhole;
    this.seat =
      seat?.startsWith(peer) === true ? seat : mayHaveForgotten ? `${peer}/${core.random.id()}` : peer;
  }

  get pledge(): Pledge {
    return this.#pledge;
  }

  /** Of a bucket that is founded. */
  get origin(): OriginId {
    return (this.#pledge.founding as Founding).origin;
  }

  /** The decided writes that are here. */
  get covered(): Intervals {
    return this.#pledge.founding ? this.bucket.vector.get(this.origin) : NO_INTERVALS;
  }

  /** Up to which they all are. */
  get decided(): number {
    return prefix(this.covered);
  }

  /** What follows them; its first frame may begin among them. */
  get tail(): readonly Frame[] {
    const { decided } = this;
    return this.#tail.filter(({ last }) => last > decided);
  }

  get last(): number {
    return Math.max(this.decided, this.#tail.at(-1)?.last ?? 0);
  }

  get lists(): Lists {
    const coming = this.#changes.filter(({ seq }) => !has(this.covered, seq));
    return [this.voters, ...coming.map(({ voters }) => voters)];
  }

  /** Above 0 where a candidate has more than we: the term of the tail counts first, and then its end (rules 2 and 3). */
  rank({ tailTerm, last }: RequestVote): number {
    return tailTerm - this.#pledge.tailTerm || last - this.last;
  }

  /** Others have forgotten deletes that are still to come here: an old write of the tail would bring back what they deleted. */
  get isBelowFloor(): boolean {
    return !this.bucket.floor.within(this.bucket.vector);
  }

  /** Rule 12: whether the store shows the bucket as it once was. It is not asked in a turn that has written. */
  get isWhole(): boolean {
    const { covered, decided } = this;
    if (decided !== (covered.at(-1) ?? 0) || this.isBelowFloor) return false;
    if (decided < this.bucket.wholeFrom) return false;
    if (decided === this.#wholeAt) return true;
    const [newest] = this.#core.view.dots(this.bucket.name, this.origin, decided, decided, 'rising');
    if (newest && !endsTransaction(newest.stamp)) return false;
    this.#wholeAt = decided;
    return true;
  }

  /** The store shows deletes that it has from a peer that stood so. */
  shed(turn: Turn, there: Start): void {
    const wholeFrom = this.#pledge.founding
      ? Math.max(highest(there.vector.get(this.origin)), there.wholeFrom ?? 0)
      : 0;
    if (wholeFrom <= this.bucket.wholeFrom) return;
    this.bucket.wholeFrom = wholeFrom;
    this.promise(turn, { wholeFrom });
  }

  /** Reads `voters` and `reign` anew, however they have come. @returns whether they are others */
  refresh(turn: Turn): boolean {
    const { founding } = this.#pledge;
    if (!founding) return false;
    const base = baseOf(founding);
    const [voters, reign] = [VOTERS_KEY, LEADER_KEY].map((key) =>
      turn.get(this.bucket, key).find(({ seq }) => seq > base),
    );
    const readFrom = `${base} ${voters?.seq} ${reign?.seq}`;
    if (readFrom === this.#readFrom) return false;
    this.#readFrom = readFrom;
    this.voters = listIn(voters) ?? founding.voters;
    this.reign = reignIn(reign);
    return true;
  }

  /** @param tail takes the place of the former one, in the same transaction (rule 5) */
  promise(turn: Turn, change: Partial<Pledge>, tail?: readonly Frame[]): void {
    this.#pledge = { ...this.#pledge, seat: this.seat, ...change };
    if (tail) [this.#tail, this.#changes] = [tail, changesIn(tail)];
    this.#store(turn, tail ?? [], { pledge: this.#pledge, keepsAfter: tail ? null : this.decided });
  }

  append(turn: Turn, frames: readonly Frame[]): void {
    this.#tail = [...this.tail, ...frames];
    this.#changes = [...this.#changes.filter(({ seq }) => seq > this.decided), ...changesIn(frames)];
    this.#store(turn, frames, { keepsAfter: this.decided });
  }

  #store(turn: Turn, frames: readonly Frame[], row: { pledge?: Pledge; keepsAfter: number | null }): void {
    const appended = frames.map(({ last, bytes }) => [last, bytes.toString('base64')] as const);
    turn.putLedger({ bucket: this.bucket.name, ...row, appended });
    this.#awaited = turn.requestFlush(this.#core);
  }

  /** Rule 1: goes on when all that was promised and appended so far is on the disk. */
  whenKept(turn: Turn, then: (turn: Turn) => void): void {
    if (this.#awaited <= this.#flushed) then(turn);
    else this.#waiting.push({ mark: this.#awaited, then });
  }

  flushed(turn: Turn, mark: number): void {
    this.#flushed = mark;
    while ((this.#waiting[0]?.mark ?? Infinity) <= mark) this.#waiting.shift()?.then(turn);
  }

  /**
   * Rule 6: only now do writes come into the store, and to gossip.
   * @param voters links to those who have them from the leader; @param from the link to the leader, unless we are it
   */
  decide(turn: Turn, frame: Frame, voters: readonly Link[], from?: Link): void {
    const { bucket } = this;
    const { origin, seqs, last, count } = frame;
    const news = frame.entries.filter((entry) => !bucket.vector.covers(entry));
    if (news.length === 0) return;
    for (const entry of news) turn.apply(bucket, entry);
    turn.cover(bucket, origin, seqs);
    if (endsTransaction(frame.stamp(count - 1))) this.#wholeAt = last;
    for (const link of voters) know(link, bucket, origin, seqs);
    if (news.length === count) turn.tell({ kind: 'decided', bucket, frame, from });
  }
}
