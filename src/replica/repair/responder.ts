import { Allowance } from '../../model/base/token-bucket.js';
import { equalBytes } from '../../model/base/bytes.js';
import { getOrMake } from '../../model/base/get-or-make.js';
import type { PeerId } from '../../model/base/ids.js';
import { RecentMap } from '../../model/base/lru-map.js';
import { encodeMessage } from '../../protocol/codec.js';
import { framesOf } from '../../protocol/frame/group.js';
import { PUSH_WINDOW_BYTES } from '../../protocol/limits.js';
import type { Link } from '../../protocol/link.js';
import type { Answer, Compare, Differ, Listing } from '../../protocol/messages.js';
import { type Bucket, isAhead } from '../core/bucket.js';
import { bucketOn, type Core } from '../core/core.js';
import type { Turn } from '../core/turn.js';
import type { RangeLevel } from '../../protocol/ranges.js';
import { JUDGED_BYTES } from './limits.js';
import { judge } from './diff-listing.js';
import { shortHash, SUM_OF_NOTHING } from './supersession.js';

/** Bytes read or sent that cost as much as looking up one block or entry. */
const BYTES_A_UNIT = 1024;
/** What one peer may have us do: a unit for each block or entry looked up, and for each kilobyte read and sent. */
const WORK = { most: 20_000, perMs: 50 };
/** Units of one turn, for all peers together: when they are used up, what else waits is for the next one. */
const UNITS_A_TURN = JUDGED_BYTES / BYTES_A_UNIT;
/** Peers whose allowances are remembered, at least: those that have asked last. */
const REMEMBERED = 1024;

type Question = Compare | Listing;

/**
 * Answers the questions of range reconciliation, each from the store as it is: no state but the question that waits.
 * Nothing is dropped or taken here; a side that lacks something asks for itself.
 */
export class Answerer {
  readonly #core: Core;
  /**
   * By link, the one that waits longest first: the last question about each bucket. A new one takes the place of the
   * former, which bounds what a peer may keep here.
   */
  readonly #questions = new Map<Link, Map<Bucket, Question>>();
  /** By peer and not by link, as one may dial again. */
  readonly #allowances = new RecentMap<PeerId, Allowance>(REMEMBERED);

  constructor(core: Core) {
    this.#core = core;
  }

  ask(turn: Turn, link: Link, question: Question): void {
    const bucket = bucketOn(this.#core, link, question.bucket);
    if (!bucket) return refuse(turn, link, question, 'this bucket is not replicated here');
    getOrMake(this.#questions, link, () => new Map()).set(bucket, question);
  }

  /**
   * Answers questions, one of each link, until a turn's work is done. The store must show all that the turn knows.
   */
  wake(turn: Turn): void {
    if (turn.wrote) return;
    let room = UNITS_A_TURN;
    for (const [link, questions] of [...this.#questions]) {
      const [next] = questions;
      if (link.closing) this.#questions.delete(link);
      if (!next || !link.hello || this.#readyAt(link, turn.now) > turn.now) continue;
      if (room <= 0) return;
      const [bucket, question] = next;
      questions.delete(bucket);
      this.#questions.delete(link);
      if (questions.size > 0) this.#questions.set(link, questions);
      const cost = this.#answer(turn, link, bucket, question);
      room -= cost;
      getOrMake(this.#allowances, link.hello.peer, () => new Allowance(turn.now, WORK)).spend(turn.now, cost);
    }
  }

  /** The first moment at which a question of the link may be answered; infinite while its answers are not read. */
  #readyAt(link: Link, now: number): number {
    if (!link.hello || !hasRoom(link)) return Infinity;
    return this.#allowances.get(link.hello.peer)?.readyAt(now) ?? now;
  }

  /** @returns what it cost */
  #answer(turn: Turn, link: Link, bucket: Bucket, question: Question): number {
    const [reply, cost] =
      question.type === 'compare' ? this.#differ(bucket, question) : this.#judge(bucket, question);
    const bytes = encodeMessage(reply);
    turn.sendBytes(link, bytes);
    return cost + bytes.length / BYTES_A_UNIT;
  }

  #differ(bucket: Bucket, { request, n, blocks }: Compare): [Differ, number] {
    const places = [...blocks.keys()].filter((place) => {
      const block = blocks[place] as Compare['blocks'][number];
      return !equalBytes(this.#sumOf(bucket, block), block.sum);
    });
    const { vector, floor, wholeFrom } = bucket;
    const start = n === 0 ? { vector, floor, ...(isAhead(bucket) && { wholeFrom }) } : null;
    return [{ type: 'differ', request, n, blocks: places, start }, 1 + blocks.length];
  }

  #sumOf({ sums }: Bucket, { origin, level, index }: Compare['blocks'][number]): Uint8Array {
    for (const { sum } of sums.blocks(origin, level as RangeLevel, index, index)) return shortHash(sum);
    return SUM_OF_NOTHING;
  }

  #judge(bucket: Bucket, { request, n, items }: Listing): [Answer, number] {
    const { drop, entries, answered, bytes } = judge(this.#core.view, bucket, items);
    const frames = framesOf(bucket.name, entries);
    return [{ type: 'answer', request, n, drop, frames, answered }, 1 + answered + bytes / BYTES_A_UNIT];
  }

  nextWakeAt(now: number): number {
    let next = Infinity;
    for (const link of this.#questions.keys()) next = Math.min(next, this.#readyAt(link, now));
    return next;
  }
}

const refuse = (turn: Turn, link: Link, { request }: Question, reason: string): void =>
  turn.send(link, { type: 'cancel', request, reason });

/** An asker that does not read its answers gets no more of them. */
const hasRoom = ({ flow, closing }: Link): boolean =>
  !closing && flow.sent - flow.acknowledged < PUSH_WINDOW_BYTES;
