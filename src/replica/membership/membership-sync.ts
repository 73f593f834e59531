import { Allowance } from '../../model/base/token-bucket.js';
import type { LinkId, PeerId } from '../../model/base/ids.js';
import { MAX_MEMBERS } from '../../protocol/limits.js';
import { hasPushRoom, type Link } from '../../protocol/link.js';
import { isNews, type MemberMark, type MemberRecord, markOf } from '../../protocol/member-records.js';
import type { Members as MembersMessage, Roster as RosterMessage } from '../../protocol/messages.js';
import { activeLinks, type Core } from '../core/core.js';
import { MAX_RECORD_INTERVALS, totalOf, weightOf } from './limits.js';
import type { Members } from './members.js';
import type { Turn } from '../core/turn.js';

/** A neighbour is asked for its records once in this time, milliseconds: two that refuse each other's never end else. */
const ASK_AGAIN_MS = 500;
/**
 * While records differ all is told anew once in this time for each of them, milliseconds: the other side may have refused
 * some, or believe that we have what we refused, forgot, or left aside as it was from the future.
 */
const FULL_AGAIN_MS = 100;
/** So long the answer of a neighbour is waited for before the next one is asked, milliseconds. */
const ANSWER_MS = 2_000;
/** A neighbour that has not told its records this long after its link was opened is no longer waited for, milliseconds. */
const HEARING_MS = 10_000;
/** Intervals of the records in one message: all but the last one of an answer hold more, and the last one does not. */
const MESSAGE_INTERVALS = 2 ** 14;
/**
 * What one link may have told: a unit for each record and each interval. All that is kept may go out in one answer; the
 * next one waits until that is paid off.
 */
const TOLD = { most: 2 * MAX_RECORD_INTERVALS, perMs: 1_000 };

/** What was said of members on one link. */
interface Talk {
  readonly link: Link;
  /** It has other records, and is to be asked for them. */
  isWaiting: boolean;
  askedAt: number;
  /** When a full roster was last sent. */
  fullAt: number;
  /** The version of our records up to which the other side knows which ones we have. */
  toldUpTo: number;
  /** The other side has told its records since the link came up. */
  heard: boolean;
  /** What the other side has, as far as it was told, or tells. */
  readonly theirs: Map<PeerId, MemberMark>;
  readonly allowance: Allowance;
}

/**
 * Spreads member records: the member tells its neighbours at once, the rest is anti-entropy. Who finds that its
 * records differ sends its roster, and the answer is the records that are newer there. On a link the first roster names
 * all, later ones mostly what has changed since: in a large cluster something always has, and all of it would be a lot.
 */
export class Roster {
  readonly #core: Core;
  readonly #members: Members;
  readonly #talks = new Map<LinkId, Talk>();
  /** Who is being asked. */
  #asked: LinkId | undefined;
  #answerBy = 0;

  constructor(core: Core, members: Members) {
    this.#core = core;
    this.#members = members;
  }

  linkDown(turn: Turn, link: LinkId): void {
    this.#talks.delete(link);
    this.#answered(turn, link);
  }

  #talkOn({ now }: Turn, link: Link): Talk {
    let talk = this.#talks.get(link.id);
    if (!talk) {
      talk = {
        link,
        isWaiting: false,
        askedAt: now - ASK_AGAIN_MS,
        fullAt: -Infinity,
        toldUpTo: 0,
        heard: false,
        theirs: new Map(),
        allowance: new Allowance(now, TOLD),
      };
      this.#talks.set(link.id, talk);
    }
    return talk;
  }

  /** The other side has other records: it is asked for them when it is its turn. */
  ask(turn: Turn, link: Link): void {
    const talk = this.#talkOn(turn, link);
    if (turn.now - talk.askedAt < ASK_AGAIN_MS) return;
    talk.isWaiting = true;
    this.wake(turn);
  }

  /** Asks one neighbour at a time, as several would send the same: the one that was asked longest ago. */
  wake(turn: Turn): void {
    if (this.#asked !== undefined && turn.now < this.#answerBy) return;
    const waiting = [...this.#talks.values()].filter(({ isWaiting, link }) => isWaiting && !link.closing);
    const [talk] = waiting.sort((a, b) => a.askedAt - b.askedAt);
    this.#asked = talk?.link.id;
    if (!talk) return;
    this.#answerBy = turn.now + ANSWER_MS;
    const full = turn.now - talk.fullAt >= FULL_AGAIN_MS * this.#members.size;
    const told = full ? [...this.#members.all()] : this.#members.changedSince(talk.toldUpTo);
    if (full) talk.fullAt = turn.now;
    talk.isWaiting = false;
    talk.askedAt = turn.now;
    talk.toldUpTo = this.#members.version;
    turn.send(talk.link, { type: 'roster', full, members: told.map(markOf) });
  }

  /** The answer has come, or will not. */
  #answered(turn: Turn, link: LinkId): void {
    if (this.#asked !== link) return;
    this.#asked = undefined;
    this.wake(turn);
  }

  /** Tells what is newer here, perhaps nothing, and asks for what is newer there. */
  roster(turn: Turn, link: Link, { full, members }: RosterMessage): void {
    const talk = this.#talkOn(turn, link);
    const { theirs, allowance } = talk;
    if (full) theirs.clear();
    for (const mark of members) {
      note(talk, mark);
      this.#members.mark(turn, link, mark);
    }
    // Whoever asks without taking the answers, or again and again for all of them, gets no more: asking costs nothing.
    if (hasPushRoom(link) && allowance.readyAt(turn.now) <= turn.now) {
      const news = [...this.#members.all()].filter((record) => isNews(record, theirs.get(record.peer)));
      allowance.spend(turn.now, news.length + totalOf(news));
      for (const records of batches(news)) this.#send(turn, link, records);
    }
    if (members.some((mark) => isNews(mark, this.#members.get(mark.peer)))) this.ask(turn, link);
  }

  #send(turn: Turn, link: Link, records: readonly MemberRecord[]): void {
    const talk = this.#talkOn(turn, link);
    for (const record of records) note(talk, record);
    turn.send(link, { type: 'members', records });
  }

  members(turn: Turn, link: Link, message: MembersMessage): void {
    const talk = this.#talkOn(turn, link);
    talk.heard = true;
    for (const record of message.records) {
      note(talk, record);
      this.#members.take(turn, link, record);
    }
    const isLast = totalOf(message.records) <= MESSAGE_INTERVALS;
    if (isLast) this.#answered(turn, link.id);
  }

  /** Tells the neighbours at once; they do not pass it on but by anti-entropy, so nothing is flooded. */
  publish(turn: Turn, record: MemberRecord): void {
    for (const link of activeLinks(this.#core)) if (hasPushRoom(link)) this.#send(turn, link, [record]);
  }

  /** The same of a mark that others have set: who has the record needs no more. */
  publishMark(turn: Turn, record: MemberRecord): void {
    for (const link of activeLinks(this.#core)) {
      if (hasPushRoom(link)) turn.send(link, { type: 'roster', full: false, members: [markOf(record)] });
    }
  }

  /** Who does not answer holds up nobody for longer than that. */
  nextWakeAt(): number {
    return this.#asked === undefined ? Infinity : this.#answerBy;
  }

  /** Whether we know the members that our neighbours know: before that, tombstones may wait for somebody unheard of. */
  isSettled(now: number): boolean {
    return activeLinks(this.#core).every(
      ({ id, openedAt }) => this.#talks.get(id)?.heard === true || now - openedAt >= HEARING_MS,
    );
  }
}

/**
 * The other side has this, or will in a moment; what it said before it got something newer may come after that. Whoever
 * tells of more members than anybody keeps has told nothing.
 */
function note({ theirs }: Talk, mark: MemberMark): void {
  if (isNews(mark, theirs.get(mark.peer))) theirs.set(mark.peer, markOf(mark));
  if (theirs.size > MAX_MEMBERS) theirs.clear();
}

/** Records in messages of a bounded size. The last one is small, perhaps empty: so the other side sees that it is the last. */
function* batches(records: readonly MemberRecord[]): Iterable<MemberRecord[]> {
  let batch: MemberRecord[] = [];
  let size = 0;
  for (const record of records) {
    batch.push(record);
    size += weightOf(record);
    if (size <= MESSAGE_INTERVALS) continue;
    yield batch;
    batch = [];
    size = 0;
  }
  yield batch;
}
