import {
  isEvicted,
  type MemberRecord,
  isBanned,
  isDown,
  isNews,
  isOutdated,
  getLatestStamp,
  maxStamp,
  hashMemberVersion,
  type MemberVersion,
  mergeRecord,
  clampDownStamp,
  mergeStatusStamps,
  NO_STATUS_STAMPS,
} from '../../protocol/member-records.ts';
import type { BucketName, PeerId } from '../../model/base/ids.ts';
import { readHash128, SetHash } from '../../model/state-hash.ts';
import { nextStamp, type Stamp, STAMP_ZERO, createStamp } from '../../model/timestamp.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { Link } from '../../protocol/link-state.ts';
import { getClockOffset } from '../core/clock-offset.ts';
import { type ReplicaCore, findLink } from '../core/replica-core.ts';
import { MembershipLog } from './membership-log.ts';
import type { Turn } from '../core/turn.ts';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { MAX_REMOTE_INTERVALS, MAX_SENT_INTERVALS } from '../../protocol/limits.ts';
import { RowPool } from './row-pool.ts';
import { resolvePeerId } from '../core/peer-addresses.ts';

export const MAX_KEPT_MEMBERS = 1024;
/**
 * The maximum number of version vector intervals in all member records together. Rows that records have in
 * common count once.
 */
const MAX_ALL_INTERVALS = 2 ** 21;

/** Whether peers refuse a record because of the size of its version vectors. */
function isTooLarge({ vectors }: MemberRecord): boolean {
  const sizes = vectors.map(([, vector]) => vector.intervalCount());
  const total = sizes.reduce((sum, size) => sum + size, 0);
  return total > MAX_SENT_INTERVALS || sizes.some((size) => size > MAX_REMOTE_INTERVALS);
}

/** Sorts evicted members first. Within each group, the member with the oldest announcement comes first. */
function compareByStaleness(a: MemberRecord, b: MemberRecord): number {
  if (isEvicted(a) !== isEvicted(b)) return isEvicted(a) ? -1 : 1;
  if (a.number === b.number) return 0;
  return a.number < b.number ? -1 : 1;
}

/** A member announces itself at least this many times per `evictAfterMs`. */
export const ANNOUNCEMENTS_BEFORE_EVICTION = 8;

export interface MembersObserver {
  /** Called when this peer has marked a member as down. */
  markedDown(turn: Turn, record: MemberRecord): void;
  /** Called when a received record has changed in more than its vectors. */
  learnedNews(turn: Turn, peer: PeerId): void;
  /** Called when a received copy of this peer's own member record is newer, or reports this peer as down. */
  contradicted(turn: Turn): void;
}

/**
 * The members of the cluster, including this peer, each with its latest announcement. Tombstone collection
 * waits for all of them (rule "GC consent" in docs/internals/replication.md).
 *
 * It is safe for a member to be missing from the table. If that member misses a delete as a result, the GC
 * watermarks later reveal the missed delete and trigger a repair.
 */
export class MemberTable {
  readonly #core: ReplicaCore;
  readonly #observer: MembersObserver;
  /** The member records, ordered by the time of their last change, oldest first. */
  readonly #records = new Map<PeerId, MemberRecord>();
  readonly #outdated = new Set<MemberRecord>();
  readonly #down = new Set<MemberRecord>();
  readonly #log: MembershipLog;
  readonly #hash = new SetHash();
  #version = 0;
  #newsVersion = 0;
  /** The result of `listActive`, until a record changes. */
  #active: readonly MemberRecord[] | undefined;
  readonly #pool = new RowPool();
  #maxOwnNumber: Stamp = STAMP_ZERO;

  /** @param stored the records that the store held when it was opened */
  constructor(core: ReplicaCore, stored: readonly MemberRecord[], observer: MembersObserver) {
    this.#core = core;
    this.#observer = observer;
    this.#log = new MembershipLog(core.self.peer);
    for (const record of stored) this.#putRecord(record);
    core.tables.register('members', MAX_KEPT_MEMBERS, () => this.size);
    core.tables.register('member_intervals', MAX_ALL_INTERVALS, () => this.#pool.intervalCount);
  }

  /** Returns the stored record, which shares rows with the other records. */
  #putRecord(received: MemberRecord): MemberRecord {
    const record = this.#pool.add(received);
    const previous = this.#records.get(record.peer);
    if (isNews(previous, record)) this.#newsVersion++;
    this.#drop(previous);
    this.#records.set(record.peer, record);
    this.#active = undefined;
    if (isOutdated(record) && !isEvicted(record)) this.#outdated.add(record);
    if (isDown(record) && !isEvicted(record)) this.#down.add(record);
    this.#version++;
    this.#hash.add(readHash128(hashMemberVersion(record)));
    if (record.peer === this.#core.self.peer) {
      this.#maxOwnNumber = maxStamp(this.#maxOwnNumber, getLatestStamp(record));
    }
    return record;
  }

  #drop(record: MemberRecord | undefined): void {
    if (!record) return;
    this.#records.delete(record.peer);
    this.#active = undefined;
    this.#outdated.delete(record);
    this.#down.delete(record);
    this.#hash.remove(readHash128(hashMemberVersion(record)));
    this.#pool.remove(record);
  }

  /** Increases whenever a record changes. */
  get version(): number {
    return this.#version;
  }

  /** Increases whenever a record changes in more than its vectors. */
  get newsVersion(): number {
    return this.#newsVersion;
  }

  /** Returns the records that have changed since the given table version, and possibly a few more. */
  changedSince(version: number): MemberRecord[] {
    // Each change moves at most one record to the end of the map.
    const changes = this.#version - version;
    const firstChanged = Math.max(0, this.size - changes);
    return [...this.#records.values()].slice(firstChanged);
  }

  get size(): number {
    return this.#records.size;
  }

  get hasDown(): boolean {
    return this.#down.size > 0;
  }

  /** Whether the table has a record of any other peer. */
  get hasOthers(): boolean {
    const ownRecords = this.own ? 1 : 0;
    return this.#records.size > ownRecords;
  }

  /** Returns all records, including those of evicted members. */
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
   * The highest announcement number that this peer is known to have used. Announcement numbers are
   * timestamps, so the value is in the future if the local clock has fallen behind. Other peers ignore any
   * new announcement from this peer unless it has a higher number.
   */
  get maxOwnNumber(): Stamp {
    return this.#maxOwnNumber;
  }

  /** Lists the members that are not evicted. */
  listActive(): readonly MemberRecord[] {
    this.#active ??= [...this.#records.values()].filter((record) => !isEvicted(record));
    return this.#active;
  }

  /** Lists the active members that have announced an earlier protocol. */
  listOutdated(): Iterable<MemberRecord> {
    return this.#outdated;
  }

  /** Yields the announced vector of each active member that has the bucket. */
  *listAnnouncedVectors(bucket: BucketName): Iterable<readonly [MemberRecord, VersionVector]> {
    for (const record of this.listActive()) {
      const row = record.vectors.find(([name]) => name === bucket);
      if (!row) continue;
      const [, vector] = row;
      yield [record, vector];
    }
  }

  /** Returns a hash of the versions of all member records. Peers with the same records get the same hash. */
  hash(): Uint8Array {
    return this.#hash.toBytes();
  }

  /**
   * Stores this peer's own announcement. The announcement number must be higher than every number that this
   * peer has used before. Announcement numbers are timestamps. Previously used numbers are ignored if they
   * are too far in the future.
   */
  announce(turn: Turn, record: MemberRecord): void {
    this.#putRecord(record);
    turn.putMember(record);
  }

  /**
   * Evicts a member from the cluster, so that the garbage collection of tombstones no longer waits for that
   * member. The eviction ends when the member announces itself again.
   */
  evict(turn: Turn, record: MemberRecord): void {
    this.#replace(turn, record, { ...record, evictedUpTo: record.number });
  }

  /** Stores a record that this peer has changed. */
  update(turn: Turn, record: MemberRecord): void {
    this.#replace(turn, this.#records.get(record.peer), record);
  }

  /** Deletes the record of a departed member. */
  forget(turn: Turn, record: MemberRecord): void {
    this.#remove(turn, record);
    turn.emit({ kind: 'forgotten', peer: record.peer });
  }

  /** Bans or readmits a peer for the whole cluster. The peer need not be a member yet. */
  setBanStamp(turn: Turn, record: MemberRecord, field: 'bannedAt' | 'readmittedAt'): MemberRecord {
    const lastChange = maxStamp(record.bannedAt, record.readmittedAt);
    const clusterTime = turn.wall + getClockOffset(this.#core, turn);
    const updated = { ...record, [field]: nextStamp(lastChange, clusterTime) };
    this.update(turn, updated);
    return updated;
  }

  isBanned(peer: PeerId): boolean {
    const record = this.#records.get(peer);
    return record !== undefined && isBanned(record);
  }

  /**
   * Marks a member as down. The new status is replicated to all members. A member that is in fact alive
   * clears the status by announcing itself. The garbage collection of tombstones still waits for members that
   * are down. Does nothing if `peer` is this peer or is not a member.
   */
  markDown(turn: Turn, peer: PeerId): void {
    const record = this.#records.get(peer);
    if (!record || isDown(record)) return;
    if (peer === this.#core.self.peer) return;
    const down = { ...record, downUpTo: record.number };
    // Do not call `#replace`, which would log the change. The failure detector already logs it in more
    // detail.
    this.#putRecord(down);
    turn.putMember(down);
    this.#observer.markedDown(turn, down);
    turn.emit({ kind: 'memberDown', peer });
  }

  /** Whether the member was confirmed down and has not announced itself since. `false` for non-members. */
  isDown(peer: PeerId): boolean {
    const record = this.#records.get(peer);
    return record !== undefined && isDown(record);
  }

  /** Merges a full member record that was received on `link`. */
  mergeRecord(turn: Turn, link: Link, received: MemberRecord): void {
    const record = this.#core.options.internRecord?.(received) ?? received;
    const previous = this.#records.get(record.peer);
    // Timestamps from the future are left as they are, so that `#accept` refuses them.
    const isFromFuture = this.isBeyondHorizon(record, turn.wall);
    const incoming = isFromFuture ? record : clampDownStamp(record, record.number);
    const isSelf = record.peer === this.#core.self.peer;
    if (isSelf && !isFromFuture) this.#checkOwnRecord(turn, link, record, previous);
    // A stored record from the future would win every merge, so it is replaced instead.
    const canMerge = previous !== undefined && !this.isBeyondHorizon(previous, turn.wall);
    const next = canMerge ? mergeRecord(previous, incoming) : incoming;
    this.#accept(turn, link, previous, next);
  }

  /**
   * Merges only the status timestamps of a member (down, evicted, banned). Unlike the rest of the record,
   * these are set by other peers.
   */
  mergeVersion(turn: Turn, link: Link, version: MemberVersion): void {
    const previous = this.#records.get(version.peer);
    if (!previous) return;
    const raised = mergeStatusStamps(previous, version);
    // Timestamps from the future are left as they are, so that `#accept` refuses them.
    if (this.isBeyondHorizon(raised, turn.wall)) {
      this.#accept(turn, link, previous, raised);
      return;
    }
    const clamped = clampDownStamp(version, previous.number);
    this.#accept(turn, link, previous, mergeStatusStamps(previous, clamped));
  }

  /**
   * Schedules a refutation if a received copy of this peer's own record is newer than the local record. That
   * happens after the local clock has fallen behind, or the store was restored from an older copy.
   */
  #checkOwnRecord(turn: Turn, link: Link, incoming: MemberRecord, own: MemberRecord | undefined): void {
    const hasUnusedNumber = incoming.number > this.#maxOwnNumber;
    if (hasUnusedNumber) this.#log.unknownOwnRecord(turn, link, incoming);
    const isNewer = !own || incoming.number > own.number;
    if (hasUnusedNumber || isNewer) this.#observer.contradicted(turn);
  }

  /** Stores the record `next`, unless it is dated too far in the future, is too large or does not fit. */
  #accept(turn: Turn, link: Link, previous: MemberRecord | undefined, next: MemberRecord): void {
    if (next === previous) return;
    // A record from the future would override the member's real announcements.
    if (this.isBeyondHorizon(next, turn.wall)) {
      this.#log.refused(turn, link, next, 'is from the future');
      return;
    }
    if (isTooLarge(next)) {
      this.#log.refused(turn, link, next, 'is too large');
      return;
    }
    const hasRoom = this.#makeRoom(turn, previous, next);
    if (!hasRoom) {
      this.#log.refused(turn, link, next, 'does not fit into the member table');
      return;
    }
    const newsVersion = this.#newsVersion;
    this.#replace(turn, previous, next);
    if (this.#newsVersion > newsVersion) this.#observer.learnedNews(turn, next.peer);
    if (!isDown(next)) return;
    if (next.peer === this.#core.self.peer) this.#observer.contradicted(turn);
    else if (previous && !isDown(previous)) turn.emit({ kind: 'memberDown', peer: next.peer });
  }

  #replace(turn: Turn, previous: MemberRecord | undefined, next: MemberRecord): void {
    const stored = this.#putRecord(next);
    turn.putMember(stored);
    this.#log.changed(turn, previous, next);
    const wasBanned = previous !== undefined && isBanned(previous);
    if (isBanned(next) && !wasBanned) turn.emit({ kind: 'banned', peer: next.peer });
  }

  /** Drops the stalest records until `next` fits, and returns whether the table may store it. */
  #makeRoom(turn: Turn, previous: MemberRecord | undefined, next: MemberRecord): boolean {
    const hasSlot = (): boolean => previous !== undefined || this.size < MAX_KEPT_MEMBERS;
    const hasMemory = (): boolean => {
      const growth = this.#pool.measureGrowth(previous, next);
      return growth <= 0 || this.#pool.intervalCount + growth <= MAX_ALL_INTERVALS;
    };
    if (hasSlot() && hasMemory()) return true;
    for (const record of this.#listDisplaceable(turn, next).sort(compareByStaleness)) {
      // Dropping this record would free no memory, and might end a ban.
      if (hasSlot() && record.vectors.length === 0) continue;
      this.#remove(turn, record);
      this.#log.forgotten(turn, record, next);
      if (hasSlot() && hasMemory()) return true;
    }
    return hasSlot() && this.isSelfOrLinked(next.peer);
  }

  #listDisplaceable({ wall }: Turn, next: MemberRecord): MemberRecord[] {
    const others = [...this.all()].filter(({ peer }) => peer !== next.peer && !this.isSelfOrLinked(peer));
    if (this.isSelfOrLinked(next.peer)) return others;
    // Gossip delivers a dropped record again, so records of equal worth would displace each other forever.
    const staleBefore = createStamp(wall - this.#core.options.evictAfterMs);
    if (isEvicted(next) || next.number < staleBefore) return [];
    return others.filter((record) => isEvicted(record) && record.number < staleBefore);
  }

  /** Returns whether any timestamp of the record is further in the future than the permitted clock drift. */
  isBeyondHorizon(record: MemberRecord, wall: number): boolean {
    return this.#core.clock.isBeyondHorizon(getLatestStamp(record), wall);
  }

  /**
   * Returns whether `peer` is this peer or one of its neighbours. Their records are never dropped to make
   * room.
   */
  isSelfOrLinked(peer: PeerId): boolean {
    return peer === this.#core.self.peer || findLink(this.#core, peer) !== undefined;
  }

  #remove(turn: Turn, record: MemberRecord): void {
    this.#drop(record);
    this.#version++;
    this.#newsVersion++;
    turn.removeMember(record.peer);
  }
}

/**
 * Evicts a peer from the cluster. Tombstone collection stops waiting for that peer, and all other peers
 * reject it until an operator adds it back.
 * @param target the peer's id, or an address at which it was reached
 * @throws RumeurError `NOT_FOUND`, `ARGUMENT_INVALID`
 */
export function evict(core: ReplicaCore, members: MemberTable, turn: Turn, target: string): MemberRecord {
  const peer = resolvePeerId(core, target);
  let record: MemberRecord | undefined;
  if (peer) record = members.get(peer) ?? describeNonMember(core, peer);
  if (!record) {
    const hint =
      'only a peer that has connected before can be evicted. To forget an address, remove it without evicting';
    throw new RumeurError('NOT_FOUND', `no peer has ever connected as '${target}'`, { hint });
  }
  if (peer === core.self.peer) {
    const hint = 'stop this peer, then evict it from another peer';
    throw invalidArgument('a peer cannot evict itself', hint);
  }
  return members.setBanStamp(turn, record, 'bannedAt');
}

/**
 * Creates a member record for a peer that has no durable store. Such a peer never announces itself, but it
 * needs a record in order to be evicted from the cluster.
 */
function describeNonMember(core: ReplicaCore, peer: PeerId): MemberRecord | undefined {
  const address = [...core.addresses.active()].find(({ record }) => record.id === peer)?.record;
  const hello = findLink(core, peer)?.hello;
  if (!address && !hello) return undefined;
  return createEmptyRecord({
    peer,
    name: hello?.name ?? address?.name ?? '',
    url: hello?.url ?? address?.url ?? null,
  });
}

export const createEmptyRecord = ({
  peer,
  name,
  url,
}: Pick<MemberRecord, 'peer' | 'name' | 'url'>): MemberRecord => ({
  peer,
  name,
  url,
  number: STAMP_ZERO,
  writerIds: [],
  vectors: [],
  ...NO_STATUS_STAMPS,
});
