import { TokenBucket } from '../../model/base/token-bucket.js';
import type { LinkId, PeerId } from '../../model/base/ids.js';
import { MAX_MEMBERS } from '../../protocol/limits.js';
import { canPush, type Link } from '../../protocol/link.js';
import {
  hasNewerStamps,
  type MemberVersion,
  type MemberRecord,
  toMemberVersion,
} from '../../protocol/member-records.js';
import type { MembersMessage, RosterMessage as RosterMessage } from '../../protocol/messages.js';
import { activeLinks, type ReplicaCore } from '../core/shared-state.js';
import { MAX_RECORD_INTERVALS, sumIntervals, countIntervals, type MemberTable } from './member-table.js';
import type { Turn } from '../core/turn-context.js';

/** A neighbour is asked for its records once in this time, milliseconds: two that refuse each other's never end else. */
const REQUEST_INTERVAL_MS = 500;
/**
 * While records differ all is told anew once in this time for each of them, milliseconds: the other side may have refused
 * some, or believe that we have what we refused, forgot, or left aside as it was from the future.
 */
const FULL_SYNC_MS_PER_MEMBER = 100;
/** So long the answer of a neighbour is waited for before the next one is asked, milliseconds. */
const RESPONSE_TIMEOUT_MS = 2_000;
/** A neighbour that has not told its records this long after its link was opened is no longer waited for, milliseconds. */
const INITIAL_SYNC_TIMEOUT_MS = 10_000;
/** Intervals of the records in one message: all but the last one of an answer hold more, and the last one does not. */
const MESSAGE_INTERVALS = 2 ** 14;
/**
 * What one link may have told: a unit for each record and each interval. All that is kept may go out in one answer; the
 * next one waits until that is paid off.
 */
const SEND_RATE = { burst: 2 * MAX_RECORD_INTERVALS, perMs: 1_000 };

/** What was said of members on one link. */
interface LinkState {
  readonly link: Link;
  /** It has other records, and is to be asked for them. */
  isWaiting: boolean;
  askedAt: number;
  /** When a full roster was last sent. */
  fullAt: number;
  /** The version of our records up to which the other side knows which ones we have. */
  sentVersion: number;
  /** The other side has told its records since the link came up. */
  hasResponded: boolean;
  /** What the other side has, as far as it was told, or tells. */
  readonly theirs: Map<PeerId, MemberVersion>;
  readonly budget: TokenBucket;
}

/**
 * Replicates member records. A member sends its own record to its neighbours at once; the rest is
 * anti-entropy. A peer whose records differ sends a roster and receives the newer records. The first roster
 * on a link is complete. Most later ones list only changes, because a large cluster always has some.
 */
export class MembershipSync {
  readonly #core: ReplicaCore;
  readonly #members: MemberTable;
  readonly #states = new Map<LinkId, LinkState>();
  /** Who is being asked. */
  #asked: LinkId | undefined;
  #deadline = 0;

  constructor(core: ReplicaCore, members: MemberTable) {
    this.#core = core;
    this.#members = members;
  }

  linkDown(turn: Turn, link: LinkId): void {
    this.#states.delete(link);
    this.#answered(turn, link);
  }

  #getState({ now }: Turn, link: Link): LinkState {
    let state = this.#states.get(link.id);
    if (!state) {
      state = {
        link,
        isWaiting: false,
        askedAt: now - REQUEST_INTERVAL_MS,
        fullAt: -Infinity,
        sentVersion: 0,
        hasResponded: false,
        theirs: new Map(),
        budget: new TokenBucket(now, SEND_RATE),
      };
      this.#states.set(link.id, state);
    }
    return state;
  }

  /** The other side has other records: it is asked for them when it is its turn. */
  requestSync(turn: Turn, link: Link): void {
    const state = this.#getState(turn, link);
    if (turn.now - state.askedAt < REQUEST_INTERVAL_MS) return;
    state.isWaiting = true;
    this.wake(turn);
  }

  /** Asks one neighbour at a time, as several would send the same: the one that was asked longest ago. */
  wake(turn: Turn): void {
    if (this.#asked !== undefined && turn.now < this.#deadline) return;
    const waiting = [...this.#states.values()].filter(({ isWaiting, link }) => isWaiting && !link.closing);
    const [state] = waiting.sort((a, b) => a.askedAt - b.askedAt);
    this.#asked = state?.link.id;
    if (!state) return;
    this.#deadline = turn.now + RESPONSE_TIMEOUT_MS;
    const full = turn.now - state.fullAt >= FULL_SYNC_MS_PER_MEMBER * this.#members.size;
    const records = full ? [...this.#members.all()] : this.#members.changedSince(state.sentVersion);
    if (full) state.fullAt = turn.now;
    state.isWaiting = false;
    state.askedAt = turn.now;
    state.sentVersion = this.#members.version;
    turn.send(state.link, { type: 'roster', full, members: records.map(toMemberVersion) });
  }

  /** The answer has come, or will not. */
  #answered(turn: Turn, link: LinkId): void {
    if (this.#asked !== link) return;
    this.#asked = undefined;
    this.wake(turn);
  }

  /** Tells what is newer here, perhaps nothing, and asks for what is newer there. */
  onRoster(turn: Turn, link: Link, { full, members }: RosterMessage): void {
    const state = this.#getState(turn, link);
    const { theirs, budget } = state;
    if (full) theirs.clear();
    for (const mark of members) {
      recordRemoteVersion(state, mark);
      this.#members.mergeVersion(turn, link, mark);
    }
    // Whoever asks without taking the answers, or again and again for all of them, gets no more: asking costs nothing.
    if (canPush(link) && budget.readyAt(turn.now) <= turn.now) {
      const newer = [...this.#members.all()].filter((record) =>
        hasNewerStamps(record, theirs.get(record.peer)),
      );
      budget.spend(turn.now, newer.length + sumIntervals(newer));
      for (const records of splitIntoMessages(newer)) this.#send(turn, link, records);
    }
    if (members.some((mark) => hasNewerStamps(mark, this.#members.get(mark.peer))))
      this.requestSync(turn, link);
  }

  #send(turn: Turn, link: Link, records: readonly MemberRecord[]): void {
    const state = this.#getState(turn, link);
    for (const record of records) recordRemoteVersion(state, record);
    turn.send(link, { type: 'members', records });
  }

  onMembers(turn: Turn, link: Link, message: MembersMessage): void {
    const state = this.#getState(turn, link);
    state.hasResponded = true;
    for (const record of message.records) {
      recordRemoteVersion(state, record);
      this.#members.mergeRecord(turn, link, record);
    }
    const isLast = sumIntervals(message.records) <= MESSAGE_INTERVALS;
    if (isLast) this.#answered(turn, link.id);
  }

  /** Tells the neighbours at once; they do not pass it on but by anti-entropy, so nothing is flooded. */
  publish(turn: Turn, record: MemberRecord): void {
    for (const link of activeLinks(this.#core)) if (canPush(link)) this.#send(turn, link, [record]);
  }

  /** The same of a mark that others have set: who has the record needs no more. */
  publishVersion(turn: Turn, record: MemberRecord): void {
    for (const link of activeLinks(this.#core)) {
      if (canPush(link)) turn.send(link, { type: 'roster', full: false, members: [toMemberVersion(record)] });
    }
  }

  /** Who does not answer holds up nobody for longer than that. */
  nextWakeAt(): number {
    return this.#asked === undefined ? Infinity : this.#deadline;
  }

  /** Whether we know the members that our neighbours know: before that, tombstones may wait for somebody unheard of. */
  isSettled(now: number): boolean {
    return activeLinks(this.#core).every(
      ({ id, openedAt }) =>
        this.#states.get(id)?.hasResponded === true || now - openedAt >= INITIAL_SYNC_TIMEOUT_MS,
    );
  }
}

/**
 * The other side has this, or will in a moment; what it said before it got something newer may come after that. Whoever
 * tells of more members than anybody keeps has told nothing.
 */
function recordRemoteVersion({ theirs }: LinkState, mark: MemberVersion): void {
  if (hasNewerStamps(mark, theirs.get(mark.peer))) theirs.set(mark.peer, toMemberVersion(mark));
  if (theirs.size > MAX_MEMBERS) theirs.clear();
}

/** Records in messages of a bounded size. The last one is small, perhaps empty: so the other side sees that it is the last. */
function* splitIntoMessages(records: readonly MemberRecord[]): Iterable<MemberRecord[]> {
  let batch: MemberRecord[] = [];
  let size = 0;
  for (const record of records) {
    batch.push(record);
    size += countIntervals(record);
    if (size <= MESSAGE_INTERVALS) continue;
    yield batch;
    batch = [];
    size = 0;
  }
  yield batch;
}
