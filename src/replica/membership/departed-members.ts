import type { PeerId } from '../../model/base/ids.ts';
import { createStamp, type Stamp } from '../../model/timestamp.ts';
import type { Link } from '../../protocol/link-state.ts';
import {
  getLatestStamp,
  isBanned,
  isEvicted,
  isOmitted,
  maxStamp,
  type MemberRecord,
  type MemberVersion,
} from '../../protocol/member-records.ts';
import { getClockOffset, listClockOffsets } from '../core/clock-offset.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { mayReturn } from '../sync/outdated-neighbours.ts';
import type { MemberTable } from './member-table.ts';

/** A record expires when it has not changed for this many periods of `evictAfterMs`. */
export const EXPIRY_PERIODS = 4;
/** A record that is in use is renewed at this age, so that the renewal reaches all peers before the expiry. */
const RENEWAL_PERIODS = 2;
/** The newest bans never expire. */
export const MAX_LASTING_BANS = 256;

/**
 * Reclaims the records of evicted members. See "Departed peers" in docs/internals/membership.md.
 *
 * Whether a record has expired follows from its timestamps, so all peers delete it at about the same time
 * without a message. Deleting it is as safe as the eviction: a member that returns is behind the GC watermarks,
 * runs a repair and announces itself again.
 */
export class DepartedMembers {
  readonly #core: ReplicaCore;
  readonly #members: MemberTable;
  readonly #listVoters: () => PeerId[];

  /** @param listVoters lists the voters of all local leader buckets */
  constructor(core: ReplicaCore, members: MemberTable, listVoters: () => PeerId[]) {
    this.#core = core;
    this.#members = members;
    this.#listVoters = listVoters;
  }

  sweep(turn: Turn): void {
    const evicted = [...this.#members.all()].filter(isEvicted);
    this.#reclaim(turn, evicted);
  }

  /** Whether a received record must be ignored, because this peer may have deleted it already. */
  isObsolete(turn: Turn, record: MemberRecord): boolean {
    if (this.#members.get(record.peer)) return false;
    // A connected member is alive, however old its announcement is.
    if (this.#members.isSelfOrLinked(record.peer)) return false;
    if (getLatestStamp(record) > this.#getCutoff(turn, EXPIRY_PERIODS)) return false;
    return !isBanned(record) || !this.#hasRoomForBan(record);
  }

  /**
   * Reclaims the expired records that a neighbour lacks. A peer that returns after a long time has missed those
   * evictions, and would otherwise count the departed members in its quorums and layouts.
   */
  onFullRoster(turn: Turn, link: Link, listed: ReadonlyMap<PeerId, MemberVersion>): void {
    // A neighbour that is not a member may have just started with an empty table.
    if (!link.hello || !listed.has(link.hello.peer)) return;
    const expiredUpTo = this.#getCutoff(turn, EXPIRY_PERIODS);
    const unlisted = [...this.#members.all()].filter(({ peer }) => !listed.has(peer));
    const expired = unlisted.filter((record) => getLatestStamp(record) <= expiredUpTo);
    this.#reclaim(turn, expired);
  }

  /** Keeps the ban of a peer that still tries to connect. */
  onBanEnforced(turn: Turn, peer: PeerId): void {
    const record = this.#members.get(peer);
    if (record && this.#isClockConfirmed(turn)) this.#renew(turn, record);
  }

  #reclaim(turn: Turn, records: readonly MemberRecord[]): void {
    if (records.length === 0) return;
    // A fast clock makes every record look expired. An isolated peer also needs its addresses to rejoin.
    if (!this.#isClockConfirmed(turn)) return;
    const staleUpTo = this.#getCutoff(turn, 1);
    const expiredUpTo = this.#getCutoff(turn, EXPIRY_PERIODS);
    const referenced = this.#listReferencedPeers();
    const lastingBans = this.#listLastingBans();
    for (const record of records) {
      if (record.number > staleUpTo) continue;
      if (this.#members.isSelfOrLinked(record.peer)) continue;
      const isInUse = referenced.has(record.peer) || this.#hasAwaitedWrites(record);
      const hasExpired = getLatestStamp(record) <= expiredUpTo && !lastingBans.has(record);
      if (isInUse) this.#renew(turn, record);
      else if (hasExpired) this.#members.forget(turn, record);
      else this.#dropUnusedVectors(turn, record);
    }
  }

  /**
   * Postpones the expiry at all peers. The new `evictedUpTo` cancels only announcements that are stale anyway.
   * Unlike a new `bannedAt`, it cannot undo a readmission that this peer has missed.
   */
  #renew(turn: Turn, record: MemberRecord): void {
    if (getLatestStamp(record) > this.#getCutoff(turn, RENEWAL_PERIODS)) return;
    this.#members.update(turn, { ...record, evictedUpTo: this.#getCutoff(turn, 1) });
  }

  /** The vectors are most of a record. They matter only if the member may return with its data. */
  #dropUnusedVectors(turn: Turn, record: MemberRecord): void {
    if (record.vectors.length === 0 || mayReturn(this.#core, record)) return;
    // A readmission must not make the incomplete announcement valid again.
    const evictedUpTo = maxStamp(record.evictedUpTo, record.number);
    const reduced = { ...record, vectors: [], evictedUpTo };
    delete reduced.copies;
    this.#members.update(turn, reduced);
  }

  /** Lists the voters, seeds and holders of shards. Only its record shows that such a peer has left. */
  #listReferencedPeers(): Set<PeerId> {
    const { addresses, placement } = this.#core;
    const peers = new Set(this.#listVoters());
    for (const { record } of addresses.active()) {
      if (record.id && record.source !== 'gossip') peers.add(record.id);
    }
    for (const definition of placement.catalog.list()) {
      const holders = placement.catalog.getLayout(definition)?.peers ?? [];
      for (const holder of holders) peers.add(holder);
    }
    return peers;
  }

  /** Whether an interrupted sync waits for the member (rule "outdated neighbour"). */
  #hasAwaitedWrites(record: MemberRecord): boolean {
    return record.vectors.some(([name, announced]) => {
      const bucket = this.#core.buckets.get(name);
      if (!bucket?.syncTarget) return false;
      const missing = bucket.syncTarget.awaited.minus(bucket.vector);
      const awaited = isOmitted(announced) ? missing : missing.intersect(announced);
      return awaited.size > 0 && mayReturn(this.#core, record);
    });
  }

  #listLastingBans(): Set<MemberRecord> {
    const newestFirst = this.#listBans().sort(compareBans);
    return new Set(newestFirst.slice(0, MAX_LASTING_BANS));
  }

  #hasRoomForBan(record: MemberRecord): boolean {
    if (this.#members.size < MAX_LASTING_BANS) return true;
    const newer = this.#listBans().filter((ban) => compareBans(ban, record) < 0);
    return newer.length < MAX_LASTING_BANS;
  }

  #listBans(): MemberRecord[] {
    return [...this.#members.all()].filter(isBanned);
  }

  /** Returns the cluster's time, minus this many periods of `evictAfterMs`. */
  #getCutoff(turn: Turn, periods: number): Stamp {
    const clusterTime = turn.wall + getClockOffset(this.#core, turn);
    return createStamp(clusterTime - periods * this.#core.options.evictAfterMs);
  }

  /** Whether the local clock agrees with the cluster's median, and with at least one neighbour. */
  #isClockConfirmed(turn: Turn): boolean {
    const isTolerated = (offset: number): boolean => Math.abs(offset) <= this.#core.options.maxClockDriftMs;
    if (!isTolerated(getClockOffset(this.#core, turn))) return false;
    return listClockOffsets(this.#core, turn).some(isTolerated);
  }
}

/** Sorts the newest ban first, in the same order at all peers. */
function compareBans(a: MemberRecord, b: MemberRecord): number {
  if (a.bannedAt !== b.bannedAt) return a.bannedAt > b.bannedAt ? -1 : 1;
  return a.peer < b.peer ? -1 : 1;
}
