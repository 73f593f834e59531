import type { BucketName, PeerId } from '../../model/base/ids.js';
import { termOfHash } from '../../model/entry-hash.js';
import { Fingerprint } from '../../model/set-hash.js';
import { nextStamp, type Stamp, STAMP_ZERO, stampAt } from '../../model/timestamp.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import type { Link } from '../../protocol/link.js';
import {
  contentOf,
  isBarred,
  isDown,
  isEvicted,
  lastOf,
  latest,
  markDigest,
  type MemberMark,
  type MemberRecord,
  mergeRecord,
  upTo,
  withMarks,
} from '../../protocol/member-records.js';
import { clockOffset } from '../core/clock-offset.js';
import { type Core, linkTo } from '../core/core.js';
import { spend } from '../core/quotas.js';
import {
  bySilence,
  largest,
  MAX_ALL_INTERVALS,
  MAX_KEPT_MEMBERS,
  MAX_RECORD_INTERVALS,
  totalOf,
  weightOf,
} from './limits.js';
import { MemberNews } from './membership-log.js';
import type { Turn } from '../core/turn.js';

/** A member announces itself at least this often in the time after which it would be evicted. */
export const ANNOUNCEMENTS_BEFORE_EVICTION = 8;

/** What it weighs as a misdeed to tell of us what we have not announced: three in a row are too many. */
const FORGERY = 34;

/** What the rest of the replica does about what is heard of members. */
export interface MembersObserver {
  /** A member was found to be down. */
  markedDown(turn: Turn, record: MemberRecord): void;
  /** What is known of ourselves is not what we say, or that we are down. */
  contradicted(turn: Turn): void;
}

/**
 * The members of the cluster, ourselves included: the peers that tombstones wait for (rule 10), each with what it has
 * announced. That nobody is left out who should count is a matter of economy: floors keep deletes safe from anyone.
 */
export class Members {
  readonly #core: Core;
  readonly #observer: MembersObserver;
  /** In the order in which they changed last. */
  readonly #records = new Map<PeerId, MemberRecord>();
  readonly #news: MemberNews;
  readonly #sum = new Fingerprint();
  #version = 0;
  #weight = 0;
  #ownUpTo: Stamp = STAMP_ZERO;

  /** @param stored the records that the store held when it was opened */
  constructor(core: Core, stored: readonly MemberRecord[], observer: MembersObserver) {
    this.#core = core;
    this.#observer = observer;
    this.#news = new MemberNews(core.self.peer);
    for (const record of stored) this.#keep(record);
    core.tables.register('members', MAX_KEPT_MEMBERS, () => this.size);
    core.tables.register('member_intervals', MAX_ALL_INTERVALS, () => this.#weight);
  }

  #keep(record: MemberRecord): void {
    this.#drop(this.#records.get(record.peer));
    this.#records.set(record.peer, record);
    this.#version++;
    this.#sum.add(termOfHash(markDigest(record)));
    this.#weight += weightOf(record);
    if (record.peer === this.#core.self.peer) this.#ownUpTo = latest(this.#ownUpTo, lastOf(record));
  }

  #drop(record: MemberRecord | undefined): void {
    if (!record) return;
    this.#records.delete(record.peer);
    this.#sum.remove(termOfHash(markDigest(record)));
    this.#weight -= weightOf(record);
  }

  /** Rises whenever a record changes. */
  get version(): number {
    return this.#version;
  }

  /** The records that have changed since a version of them all, and perhaps a few more. */
  changedSince(version: number): MemberRecord[] {
    return [...this.#records.values()].slice(Math.max(0, this.size - (this.#version - version)));
  }

  get size(): number {
    return this.#records.size;
  }

  /** Whether there is anybody but ourselves. */
  get hasOthers(): boolean {
    return this.#records.size > (this.own ? 1 : 0);
  }

  /** All records, those of evicted members too. */
  all(): Iterable<MemberRecord> {
    return this.#records.values();
  }

  get(peer: PeerId): MemberRecord | undefined {
    return this.#records.get(peer);
  }

  get own(): MemberRecord | undefined {
    return this.#records.get(this.#core.self.peer);
  }

  /**
   * The greatest number of ours that this process knows of. While our clock lags behind it is from the future, and we
   * announce ourselves below it: the others take notice only once we are above it again.
   */
  get ownUpTo(): Stamp {
    return this.#ownUpTo;
  }

  /** The members that count: all but the evicted ones. */
  counted(): MemberRecord[] {
    return [...this.#records.values()].filter((record) => !isEvicted(record));
  }

  /** What each member that counts and has this bucket has announced of it. */
  *announced(bucket: BucketName): Iterable<readonly [MemberRecord, VersionVector]> {
    for (const record of this.counted()) {
      const row = record.vectors.find(([name]) => name === bucket);
      if (row) yield [record, row[1]];
    }
  }

  /** The sum of the digests of all marks: equal when two peers have heard the same of the same members. */
  hash(): Uint8Array {
    return this.#sum.toBytes();
  }

  /** Our own announcement. Its number is greater than any that was seen and is not from the future. */
  announce(turn: Turn, record: MemberRecord): void {
    this.#keep(record);
    turn.putMember(record);
  }

  /** From now until it announces itself again no tombstone waits for this member. */
  evict(turn: Turn, record: MemberRecord): void {
    this.#replace(turn, record, { ...record, evictedUpTo: record.number });
  }

  /** Somebody decides for all about a peer, which need not be a member yet: it is kept out, or let in again. */
  decide(turn: Turn, record: MemberRecord, word: 'barredAt' | 'readmittedAt'): MemberRecord {
    const at = nextStamp(
      latest(record.barredAt, record.readmittedAt),
      turn.wall + clockOffset(this.#core, turn),
    );
    const decided = { ...record, [word]: at };
    this.#replace(turn, this.#records.get(record.peer), decided);
    return decided;
  }

  isBarred(peer: PeerId): boolean {
    const record = this.#records.get(peer);
    return record !== undefined && isBarred(record);
  }

  /**
   * A peer was confirmed down: all members hear of it, and so does the peer itself should it live, which ends it by
   * announcing itself. Tombstones go on waiting for it. Does nothing for who is no member, and for ourselves.
   */
  markDown(turn: Turn, peer: PeerId): void {
    const record = this.#records.get(peer);
    if (!record || isDown(record) || peer === this.#core.self.peer) return;
    const down = { ...record, downUpTo: record.number };
    // Whoever has found it out says so in the log, and how.
    this.#keep(down);
    turn.putMember(down);
    this.#observer.markedDown(turn, down);
  }

  /** Whether this peer was confirmed down and has announced nothing since; never of who is no member. */
  isDown(peer: PeerId): boolean {
    const record = this.#records.get(peer);
    return record !== undefined && isDown(record);
  }

  /** What `link` says of a member that it has announced. */
  take(turn: Turn, link: Link, told: MemberRecord): void {
    const record = this.#core.options.held?.(told) ?? told;
    const former = this.#records.get(record.peer);
    if (this.#isHearsay(link, record.peer) && (former || !isBarred(record)))
      return this.mark(turn, link, record);
    const said = this.isBeyond(record, turn.wall) ? record : upTo(record, record.number);
    const isOurs = record.peer === this.#core.self.peer;
    if (isOurs && !this.isBeyond(record, turn.wall)) this.#contest(turn, link, record, former);
    const isOutdated = !former || this.isBeyond(former, turn.wall);
    this.#take(turn, link, former, isOutdated ? said : mergeRecord(former, said));
  }

  /** What `link` says of a member without its announcement: what others decide about it. */
  mark(turn: Turn, link: Link, mark: MemberMark): void {
    const former = this.#records.get(mark.peer);
    if (!former) return;
    const raised = withMarks(former, mark);
    const isBeyond = this.isBeyond(raised, turn.wall);
    this.#take(turn, link, former, isBeyond ? raised : withMarks(former, upTo(mark, former.number)));
  }

  /** Of a peer that we are linked to, only what it says itself counts, as nothing is signed. */
  #isHearsay(link: Link, peer: PeerId): boolean {
    return (
      link.hello?.peer !== peer && peer !== this.#core.self.peer && linkTo(this.#core, peer) !== undefined
    );
  }

  /** What we announced before our clock lagged behind nobody has made up; but it is not what we say now. */
  #contest(turn: Turn, link: Link, said: MemberRecord, own: MemberRecord | undefined): void {
    const isForged =
      said.number > this.#ownUpTo || (said.number === own?.number && contentOf(said) !== contentOf(own));
    if (isForged) {
      this.#news.forged(turn, link, said);
      turn.suspect(link, 'an announcement of ours that we never made', FORGERY);
    }
    if (isForged || !own || said.number > own.number) this.#observer.contradicted(turn);
  }

  /** A record from the future, too large or for which there is no room is left aside, and one mark too many, for now. */
  #take(turn: Turn, link: Link, former: MemberRecord | undefined, next: MemberRecord): void {
    if (next === former) return;
    // The other side marks one more member by a later roster.
    if (next.number === former?.number && !spend(link.quotas.marks, turn.now, 1)) return;
    if (this.isBeyond(next, turn.wall)) return this.#news.refused(turn, link, next, 'is from the future');
    if (weightOf(next) > MAX_RECORD_INTERVALS) return this.#news.refused(turn, link, next, 'is too large');
    const losers = this.#losersFor(turn, former, next);
    if (!losers) return this.#news.refused(turn, link, next, 'finds no room');
    for (const loser of losers) this.#forget(turn, loser, next);
    this.#replace(turn, former, next);
    if (next.peer === this.#core.self.peer && isDown(next)) this.#observer.contradicted(turn);
  }

  #replace(turn: Turn, former: MemberRecord | undefined, next: MemberRecord): void {
    this.#keep(next);
    turn.putMember(next);
    this.#news.changed(turn, former, next);
    if (isBarred(next) && !(former && isBarred(former))) turn.tell({ kind: 'barred', peer: next.peer });
  }

  /**
   * Who makes room for a record, nobody where there is some; `undefined` when it finds none. For a neighbour the longest
   * silent goes, evicted ones first, and where all together are too large, the largest: who comes under ever new ids with
   * all that a record may hold pushes out what it said before. For hearsay only one goes that was evicted long ago, and only
   * if the member announces itself now: so whoever makes up members cannot push out real ones.
   */
  #losersFor(
    { wall }: Turn,
    former: MemberRecord | undefined,
    record: MemberRecord,
  ): readonly MemberRecord[] | undefined {
    const growth = weightOf(record) - (former ? weightOf(former) : 0);
    const excess = growth > 0 ? this.#weight + growth - MAX_ALL_INTERVALS : 0;
    const isOneTooMany = !former && this.size >= MAX_KEPT_MEMBERS;
    if (!isOneTooMany && excess <= 0) return [];
    const silentSince = stampAt(wall - this.#core.options.evictAfterMs);
    const isNeighbour = this.isFirm(record.peer);
    if (!isNeighbour && (excess > 0 || isEvicted(record) || record.number < silentSince)) return undefined;
    const others = [...this.#records.values()]
      .filter(({ peer }) => !this.isFirm(peer))
      .filter((other) => isNeighbour || (isEvicted(other) && other.number < silentSince))
      .sort(bySilence);
    const silent = isOneTooMany ? others.splice(0, 1) : [];
    if (isOneTooMany && silent.length === 0) return undefined;
    return [...silent, ...largest(others, excess - totalOf(silent))];
  }

  /** Whether an announcement or a mark lies further in the future than any clock of the cluster may be ahead. */
  isBeyond(record: MemberRecord, wall: number): boolean {
    return this.#core.clock.isBeyond(lastOf(record), wall);
  }

  /** Ourselves and those we are linked to: nobody else takes their place. */
  isFirm(peer: PeerId): boolean {
    return peer === this.#core.self.peer || linkTo(this.#core, peer) !== undefined;
  }

  #forget(turn: Turn, loser: MemberRecord, winner: MemberRecord): void {
    this.#drop(loser);
    this.#version++;
    turn.forgetMember(loser.peer);
    this.#news.forgotten(turn, loser, winner);
  }
}
