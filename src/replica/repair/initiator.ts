import { encodeMessage } from '../../protocol/codec.js';
import type { Link } from '../../protocol/link.js';
import { MalformedMessage } from '../../protocol/malformed.js';
import type { Answer, Compare, Differ, Listing, Start } from '../../protocol/messages.js';
import type { Bucket } from '../core/bucket.js';
import { checkCompact } from '../state/vector-limits.js';
import { bucketOn, type Core } from '../core/core.js';
import { withoutRoom } from '../state/writer-limit.js';
import {
  newTally,
  type ReconcileMode,
  type ReconcileOutcome,
  type ReconcileReport,
} from '../core/repair-result.js';
import type { Turn } from '../core/turn.js';
import { MAX_PASSES, ROUND_TRIP_WORTH, STALL_MS, VERIFY_MS } from './limits.js';
import { noteDifferences } from './differences.js';
import { hasBegun, type Session } from './session.js';
import { takeAnswer } from './apply-diff.js';
import { type Question, Walk } from './walk.js';

/**
 * Compares buckets with other peers and mends our own side (rule 13): what the other side covers and does not hold was
 * superseded, and goes here as well. The other side asks for itself.
 *
 * A session is cut at any moment without harm: every answer is true by itself, and the floor is raised at the end only.
 */
export class Asker {
  readonly #core: Core;
  readonly #sessions = new Map<Bucket, Session>();
  #lastRequest: number;

  constructor(core: Core) {
    this.#core = core;
    this.#lastRequest = core.random.uint32();
  }

  /**
   * Begins a session, unless something is under way for this bucket. What is to mend the bucket does not wait for a session that only reports: that one ends.
   * @param listsTtlValues whether to list all values with a TTL, which the range hashes do not cover
   * @returns whether it did
   */
  start(
    turn: Turn,
    link: Link,
    bucket: Bucket,
    mode: ReconcileMode,
    listsTtlValues = mode === 'shed',
  ): boolean {
    const isUsable = !link.closing && bucketOn(this.#core, link, bucket.name) === bucket;
    const current = this.#sessions.get(bucket);
    const isInTheWay = mode === 'verify' ? current : bucket.occupancy;
    if (!isUsable || isInTheWay) return false;
    if (current) this.#end(turn, current, 'interrupted');
    this.#open({ link, bucket, mode, listsTtlValues, startedAt: turn.now, tally: newTally() });
    this.#core.counters.reconciliations++;
    return true;
  }

  /** Everything is compared from the beginning. */
  #open(about: Pick<Session, 'link' | 'bucket' | 'mode' | 'listsTtlValues' | 'startedAt' | 'tally'>): void {
    const { link, bucket, mode, listsTtlValues, startedAt, tally } = about;
    tally.passes++;
    const session: Session = {
      link,
      bucket,
      mode,
      listsTtlValues,
      startedAt,
      tally,
      request: ++this.#lastRequest,
      n: 0,
      walk: new Walk(this.#core.view, bucket, mode === 'verify'),
      known: bucket.vector.clone(),
      start: undefined,
      isDeferred: false,
      hasTwins: false,
      asked: undefined,
      get taken() {
        return tally.bytes + tally.roundTrips * ROUND_TRIP_WORTH;
      },
      givesWay: false,
    };
    this.#sessions.set(bucket, session);
    if (mode !== 'verify') bucket.occupancy = session;
  }

  /** Asks what is to be asked next. Questions are read from the store, which is behind in a turn that has written. */
  wake(turn: Turn): void {
    for (const session of this.#sessions.values()) {
      const { asked, link, givesWay } = session;
      if (link.closing) this.#end(turn, session, 'linkDown');
      else if (givesWay || turn.now >= overdueAt(session)) this.#end(turn, session, 'overdue');
      else if (asked && turn.now - asked.at >= STALL_MS) this.#end(turn, session, 'stalled');
      else if (!asked && !turn.wrote) this.#askNext(turn, session);
    }
  }

  #askNext(turn: Turn, session: Session): void {
    const { walk, listsTtlValues, start } = session;
    const next = walk.next() ?? (listsTtlValues && start ? walk.nextMortals(start.vector) : undefined);
    if (next) this.#ask(turn, session, next);
    // Without anything to compare, the other side is still asked what it covers and dropped.
    else if (session.n === 0) this.#ask(turn, session, { kind: 'compare', blocks: [] });
    else this.#finish(turn, session);
  }

  #ask(turn: Turn, session: Session, question: Question): void {
    const { link, bucket, tally } = session;
    const head = { request: session.request, n: session.n++, bucket: bucket.name };
    const message: Compare | Listing =
      question.kind === 'compare'
        ? { type: 'compare', ...head, blocks: question.blocks }
        : { type: 'listing', ...head, items: question.items };
    const bytes = encodeMessage(message);
    turn.sendBytes(link, bytes);
    tally.bytes += bytes.length;
    if (question.kind === 'listing') tally.listed += question.items.length;
    session.asked = { question, at: turn.now };
  }

  #finish(turn: Turn, session: Session): void {
    const { mode, bucket, tally } = session;
    if (mode !== 'shed') this.#end(turn, session, 'done');
    else if (wasDisturbed(session)) {
      if (tally.passes >= MAX_PASSES) this.#end(turn, session, 'restless');
      else this.#open(session);
    } else if (!session.start || session.isDeferred) this.#end(turn, session, 'deferred');
    else {
      turn.raiseFloor(bucket, session.start.floor);
      bucket.forgotten.unknown.merge(session.start.floor);
      this.#end(turn, session, 'done');
    }
  }

  /** @param size the bytes of the message @returns `unasked` when that is not, or no longer, under way */
  differ(link: Link, message: Differ, size: number): 'unasked' | undefined {
    const session = this.#find(link, message.request);
    if (!session) return 'unasked';
    const question = questionOf(session, message, size);
    const { n, start } = message;
    if (question.kind !== 'compare' || (n === 0) !== (start !== null))
      throw new MalformedMessage('not the answer to the question');
    if (start) session.start = begin(session, start);
    const blocks = message.blocks.map((place) => {
      const block = question.blocks[place];
      if (!block) throw new MalformedMessage('an answer about a block that was not compared');
      return block;
    });
    session.tally.blocks += blocks.filter(({ level }) => level === 0).length;
    session.walk.differ(blocks);
    return undefined;
  }

  answer(turn: Turn, link: Link, message: Answer, size: number): 'unasked' | undefined {
    const session = this.#find(link, message.request);
    if (!session) return 'unasked';
    const question = questionOf(session, message, size);
    if (question.kind !== 'listing' || !hasBegun(session))
      throw new MalformedMessage('not the answer to the question');
    const answered =
      session.mode === 'verify'
        ? noteDifferences(turn, session, question.items, message)
        : takeAnswer(this.#core, turn, session, question.items, message);
    session.walk.listAgain(question, answered);
    return undefined;
  }

  cancelled(turn: Turn, link: Link, request: number, reason: string): void {
    const session = this.#find(link, request);
    if (session) this.#end(turn, session, 'cancelled', reason);
  }

  #find(link: Link, request: number): Session | undefined {
    for (const session of this.#sessions.values())
      if (session.link === link && session.request === request) return session;
    return undefined;
  }

  #end(turn: Turn, session: Session, outcome: ReconcileOutcome, reason?: string): void {
    const { bucket, link, mode, tally, startedAt } = session;
    this.#sessions.delete(bucket);
    if (bucket.occupancy === session) bucket.occupancy = undefined;
    this.#core.counters.repairRemoved += tally.dropped;
    this.#core.counters.repaired += tally.repaired;
    const report = { mode, outcome, reason, ...tally, ms: turn.now - startedAt, lag: lagOf(session) };
    turn.tell({ kind: 'reconciled', link, bucket, report });
  }

  nextWakeAt(now: number): number {
    let next = Infinity;
    for (const session of this.#sessions.values()) {
      const { asked, link, givesWay } = session;
      if (!asked || link.closing || givesWay) return now;
      next = Math.min(next, asked.at + STALL_MS, overdueAt(session));
    }
    return next;
  }
}

/** Somebody waits for a comparison that only reports; it must not take for ever. */
const overdueAt = ({ mode, startedAt }: Session): number =>
  mode === 'verify' ? startedAt + VERIFY_MS : Infinity;

/**
 * All of the floor is taken that there is room for, also what its owner has not covered again after it shed: else nobody could
 * ever pass it on.
 */
function begin({ link, bucket }: Session, { vector, floor, wholeFrom }: Start): Start {
  checkCompact(bucket.floor, floor);
  link.vectors.set(bucket.name, vector.clone());
  return { vector, wholeFrom, floor: floor.minus(withoutRoom(bucket.floor, floor)) };
}

/** Whether writes came in since it began, by other ways, that the other side covered then. */
const wasDisturbed = ({ bucket, known, start }: Session): boolean =>
  start === undefined || bucket.vector.minus(known).intersect(start.vector).size > 0;

/** What each side lacked of what the other had when it began, unless it has come since. */
function lagOf({ bucket, link, known, start }: Session): ReconcileReport['lag'] {
  if (!start) return undefined;
  const sent = link.vectors.get(bucket.name);
  const ahead = known.minus(start.vector);
  return {
    behind: start.vector.minus(bucket.vector).count(),
    ahead: (sent ? ahead.minus(sent) : ahead).count(),
  };
}

/** Takes the question that a message answers out of the session. */
function questionOf(session: Session, message: Differ | Answer, size: number): Question {
  const { asked, tally } = session;
  if (!asked || message.n !== session.n - 1) throw new MalformedMessage('an answer that was not asked for');
  session.asked = undefined;
  tally.roundTrips++;
  tally.bytes += size;
  return asked.question;
}
