import { TokenBucket } from '../../model/base/token-bucket.ts';
import type { LinkId, PeerId } from '../../model/base/ids.ts';
import { MAX_MEMBERS, TARGET_PART_INTERVALS } from '../../protocol/limits.ts';
import { canPush, type Link } from '../../protocol/link-state.ts';
import {
  hasNewerStamps,
  type MemberVersion,
  type MemberRecord,
  toMemberVersion,
} from '../../protocol/member-records.ts';
import type { MembersMessage, RosterMessage } from '../../protocol/messages.ts';
import { activeLinks, gossipLinks, isOnDemand, type ReplicaCore } from '../core/replica-core.ts';
import type { MemberTable } from './member-table.ts';
import type { DepartedMembers } from './departed-members.ts';
import type { Turn } from '../core/turn.ts';
import { measureVector } from '../../protocol/vector-parts.ts';

/**
 * The minimum interval between requests to the same neighbour. Without it, two peers that reject each other's
 * records would keep exchanging those records in a tight loop.
 */
const REQUEST_INTERVAL_MS = 500;
/**
 * While two peers have different records, they periodically exchange a full roster. The period is this value
 * times the number of members. A full roster is needed because either peer may have rejected or dropped
 * records that the other peer assumes it has.
 */
const FULL_SYNC_MS_PER_MEMBER = 100;
/** The period is this many times longer while new announcements explain the difference. */
const EXPLAINED_PERIODS = 10;
/** How long to wait for a neighbour's response before asking the next neighbour. */
const RESPONSE_TIMEOUT_MS = 2_000;
/**
 * How long the garbage collection of tombstones waits for a neighbour's member records after the link opens.
 */
const INITIAL_SYNC_TIMEOUT_MS = 10_000;
/**
 * The size at which a response is split into another message, counted in version vector intervals. Every
 * message except the last exceeds this size, so a smaller message marks the end of the response.
 */
const MESSAGE_INTERVALS = TARGET_PART_INTERVALS;
/**
 * Limits the member records sent on one link. Each record costs one unit, plus one unit per interval. A
 * single response may exceed the budget, but the next response must then wait for the budget to recover.
 */
const SEND_RATE = { burst: 2 ** 17, perMs: 1_000 };
/** A response ends after this many intervals. The next roster requests the remaining records. */
const RESPONSE_INTERVALS = 2 ** 20;
/** News is collected for this long and then forwarded together, because peers often join or fail together. */
const FORWARD_DELAY_MS = 100;

interface LinkState {
  readonly link: Link;
  /** Set when the remote peer has different records and this peer has not requested them yet. */
  needsRecords: boolean;
  requestedAt: number;
  /** When a full roster was last sent. */
  fullAt: number;
  /** Whether this peer has rejected a record of the remote peer since then. */
  hasRejected: boolean;
  /** The version of the local member table when the last roster was sent. */
  sentVersion: number;
  /** Whether the remote peer has sent a roster since the link opened. */
  hasRequested: boolean;
  /** Whether the remote peer has sent its records since the link opened. */
  hasResponded: boolean;
  /**
   * The record versions that the remote peer is assumed to have, because it has reported them or this peer
   * has sent them.
   */
  readonly remoteVersions: Map<PeerId, MemberVersion>;
  readonly budget: TokenBucket;
}

/**
 * Replicates member records. A member sends its own record directly to its neighbours, and anti-entropy
 * spreads it from there. In a partial view, peers also forward the news in a record, such as a join or a failure.
 *
 * When two peers have different records, one of them sends a *roster*, which lists its record versions. The
 * other peer responds with the records that are newer. The first roster on a link lists every member. Most
 * later rosters list only the changes, because in a large cluster some records always differ.
 */
export class MembershipSync {
  readonly #core: ReplicaCore;
  readonly #members: MemberTable;
  readonly #departed: DepartedMembers;
  readonly #states = new Map<LinkId, LinkState>();
  /** The link on which this peer is waiting for a response. */
  #pendingLink: LinkId | undefined;
  #deadline = 0;
  /** The members whose records are forwarded at `#forwardAt`. */
  readonly #news = new Set<PeerId>();
  #forwardAt = Infinity;

  constructor(core: ReplicaCore, members: MemberTable, departed: DepartedMembers) {
    this.#core = core;
    this.#members = members;
    this.#departed = departed;
  }

  linkDown(turn: Turn, link: LinkId): void {
    this.#states.delete(link);
    this.#finishRequest(turn, link);
  }

  forget(peer: PeerId): void {
    for (const { remoteVersions } of this.#states.values()) remoteVersions.delete(peer);
  }

  #getState({ now }: Turn, link: Link): LinkState {
    let state = this.#states.get(link.id);
    if (!state) {
      state = {
        link,
        needsRecords: false,
        requestedAt: now - REQUEST_INTERVAL_MS,
        fullAt: -Infinity,
        hasRejected: false,
        sentVersion: 0,
        hasRequested: false,
        hasResponded: false,
        remoteVersions: new Map(),
        budget: new TokenBucket(now, SEND_RATE),
      };
      this.#states.set(link.id, state);
    }
    return state;
  }

  /** Queues a request for the records of the remote peer. */
  requestSync(turn: Turn, link: Link): void {
    const state = this.#getState(turn, link);
    if (turn.now - state.requestedAt < REQUEST_INTERVAL_MS) return;
    state.needsRecords = true;
    this.#requestNext(turn);
  }

  /** Schedules a record to be sent to the neighbours that lack it. In a full mesh, its source reaches them all. */
  forward({ now }: Turn, peer: PeerId): void {
    if (!this.#core.isPartialView) return;
    this.#news.add(peer);
    this.#forwardAt = Math.min(this.#forwardAt, now + this.#core.random.jitter(FORWARD_DELAY_MS));
  }

  wake(turn: Turn): void {
    if (turn.now >= this.#forwardAt) this.#forwardNews(turn);
    this.#requestNext(turn);
  }

  #forwardNews(turn: Turn): void {
    const records = [...this.#news].flatMap((peer) => this.#members.get(peer) ?? []);
    this.#news.clear();
    this.#forwardAt = Infinity;
    for (const link of gossipLinks(this.#core)) {
      const { hasRequested, remoteVersions } = this.#getState(turn, link);
      // A new neighbour gets the records in the response to its first roster.
      if (!hasRequested || !canPush(link)) continue;
      const lacking = records.filter((record) => hasNewerStamps(record, remoteVersions.get(record.peer)));
      if (lacking.length === 0) continue;
      for (const part of splitIntoMessages(limitResponse(lacking))) this.#send(turn, link, part);
    }
  }

  /**
   * Sends a roster to the neighbour that was asked least recently. Only one neighbour is asked at a time, to
   * avoid receiving the same records several times.
   */
  #requestNext(turn: Turn): void {
    if (this.#pendingLink !== undefined && turn.now < this.#deadline) return;
    const waiting = [...this.#states.values()].filter(
      ({ needsRecords, link }) => needsRecords && !link.closing,
    );
    const [state] = waiting.sort((a, b) => a.requestedAt - b.requestedAt);
    this.#pendingLink = state?.link.id;
    if (!state) return;
    this.#deadline = turn.now + RESPONSE_TIMEOUT_MS;
    const full = turn.now - state.fullAt >= this.#getFullSyncMs(state);
    const records = full ? [...this.#members.all()] : this.#members.changedSince(state.sentVersion);
    if (full) {
      state.fullAt = turn.now;
      state.hasRejected = false;
    }
    state.needsRecords = false;
    state.requestedAt = turn.now;
    state.sentVersion = this.#members.version;
    turn.send(state.link, { type: 'roster', full, members: records.map(toMemberVersion) });
  }

  #getFullSyncMs({ hasRejected, sentVersion }: LinkState): number {
    const periodMs = FULL_SYNC_MS_PER_MEMBER * this.#members.size;
    const isExplained = !hasRejected && this.#members.version > sentVersion;
    return isExplained ? EXPLAINED_PERIODS * periodMs : periodMs;
  }

  /** Moves on to the next neighbour, after a response or a closed link. */
  #finishRequest(turn: Turn, link: LinkId): void {
    if (this.#pendingLink !== link) return;
    this.#pendingLink = undefined;
    this.#requestNext(turn);
  }

  /**
   * Handles a `roster` message, which lists the versions of the remote peer's member records. Responds with
   * the records that are newer on the local peer, and requests those that are newer on the remote peer.
   */
  onRoster(turn: Turn, link: Link, { full, members }: RosterMessage): void {
    const state = this.#getState(turn, link);
    const { remoteVersions, budget } = state;
    state.hasRequested = true;
    if (full) remoteVersions.clear();
    for (const version of members) {
      recordRemoteVersion(state, version);
      this.#members.mergeVersion(turn, link, version);
    }
    if (full) this.#departed.onFullRoster(turn, link, remoteVersions);
    // The records of an old cluster are large, and must not crowd out writes. The neighbour asks again later.
    const hasBudget = budget.readyAt(turn.now) <= turn.now;
    if (canPush(link) && hasBudget) {
      const newer = [...this.#members.all()].filter((record) =>
        hasNewerStamps(record, remoteVersions.get(record.peer)),
      );
      const response = limitResponse(newer);
      budget.spend(turn.now, response.length + sumIntervals(response));
      for (const records of splitIntoMessages(response)) this.#send(turn, link, records);
    }
    const isBehind = members.some((version) => hasNewerStamps(version, this.#members.get(version.peer)));
    if (isBehind) this.requestSync(turn, link);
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
      if (!this.#departed.isObsolete(turn, record)) this.#members.mergeRecord(turn, link, record);
      if (hasNewerStamps(record, this.#members.get(record.peer))) state.hasRejected = true;
    }
    const isLast = sumIntervals(message.records) <= MESSAGE_INTERVALS;
    if (isLast) this.#finishRequest(turn, link.id);
  }

  /** Sends a record to the neighbours immediately. */
  publish(turn: Turn, record: MemberRecord): void {
    for (const link of activeLinks(this.#core)) {
      // A neighbour that hands over a copy waits for the announcements of the other holders.
      const isHandingOver = [...link.shared.values()].includes('leaving');
      if (isOnDemand(this.#core, link) && !isHandingOver) continue;
      if (canPush(link)) this.#send(turn, link, [record]);
    }
  }

  /**
   * Sends only the status timestamps of a record to all neighbours. That is enough for peers that already
   * have the record.
   */
  publishVersion(turn: Turn, record: MemberRecord): void {
    for (const link of gossipLinks(this.#core)) {
      if (canPush(link)) turn.send(link, { type: 'roster', full: false, members: [toMemberVersion(record)] });
    }
  }

  nextWakeAt(): number {
    const timeoutAt = this.#pendingLink === undefined ? Infinity : this.#deadline;
    return Math.min(timeoutAt, this.#forwardAt);
  }

  /**
   * Returns whether every neighbour has sent its member records or timed out. Until then, the member table
   * may be incomplete.
   */
  isSettled(now: number): boolean {
    return activeLinks(this.#core).every(({ id, openedAt }) => {
      if (this.#states.get(id)?.hasResponded) return true;
      return now - openedAt >= INITIAL_SYNC_TIMEOUT_MS;
    });
  }
}

/**
 * Records that the remote peer has this version of a member record, or is about to receive it. An older
 * version never replaces a newer version, because outdated reports may still be in transit. If the remote
 * peer reports more members than a member table can hold, all of its reported versions are discarded.
 */
function recordRemoteVersion({ remoteVersions }: LinkState, version: MemberVersion): void {
  if (hasNewerStamps(version, remoteVersions.get(version.peer))) {
    remoteVersions.set(version.peer, toMemberVersion(version));
  }
  if (remoteVersions.size > MAX_MEMBERS) remoteVersions.clear();
}

const countIntervals = ({ vectors }: MemberRecord): number =>
  vectors.reduce((sum, [, vector]) => sum + measureVector(vector), 0);

const sumIntervals = (records: readonly MemberRecord[]): number =>
  records.reduce((sum, record) => sum + countIntervals(record), 0);

function limitResponse(records: readonly MemberRecord[]): readonly MemberRecord[] {
  let size = 0;
  for (const [i, record] of records.entries()) {
    if (size >= RESPONSE_INTERVALS) return records.slice(0, i);
    size += countIntervals(record);
  }
  return records;
}

/**
 * Splits records into messages of limited size. The last message is always small or empty, which signals to
 * the receiver that the response is complete.
 */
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
