/* Decides how long a counter keeps its tombstone. See "Deleted counters" in docs/internals/replication.md. */
import type { WriterId } from '../../model/base/ids.ts';
import type { Entry } from '../../model/entry.ts';
import { findSurvivors, listPins } from '../../model/policies/counter-deletes.ts';
import { listOverstated, listVoidRestatements } from '../../model/policies/counter-restatement.ts';
import { stampMillis } from '../../model/timestamp.ts';
import { hasValue } from '../../model/ttl.ts';
import { isSameDot } from '../../model/vector/dot.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { readClusterTime } from '../core/clock-offset.ts';
import { findOutdatedPeer } from '../core/outdated-peers.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { MemberTable } from './member-table.ts';

/**
 * Returns whether readers need the deleted totals of this tombstone, now or for an increment that may still
 * arrive.
 */
export function mustKeepCounterTombstone(
  core: ReplicaCore,
  members: MemberTable,
  turn: Turn,
  bucket: BucketState,
  tombstone: Entry,
): boolean {
  if (!tombstone.meta?.deletedTotals) return false;
  const hasSurvivors = findSurvivors(turn.get(bucket, tombstone.key), tombstone).length > 0;
  if (hasSurvivors) return true;
  // A pinned copy can arrive before its survivors.
  if (listPins(tombstone).some((pin) => !bucket.vector.covers(pin))) return true;
  return isInGracePeriod(core, members, turn, tombstone);
}

/**
 * Removes the deleted amounts from this member's totals of the tombstone's key. After the grace period, it also
 * takes over the totals that no member would restate.
 * @param consented the writes that every member has announced
 * @returns false if that must wait, and the tombstone with it
 */
export function tryRestateCounter(
  core: ReplicaCore,
  members: MemberTable,
  turn: Turn,
  bucket: BucketState,
  { key, meta }: Entry,
  consented: VersionVector,
): boolean {
  if (!meta?.deletedTotals || !members.own || !isMemoryAvailable(core)) return true;
  const cell = turn.get(bucket, key);
  const overstated = listOverstated(cell);
  const isOld = cell.every((entry) => hasValue(entry) || isPastGracePeriod(core, turn, entry));
  const orphanedIds = isOld ? listOrphanedIds(members, bucket, overstated) : [];
  const writerIds = [...members.own.writerIds, ...orphanedIds];
  const isOwn = ({ writerId }: Entry): boolean => writerIds.includes(writerId);
  const isDue = overstated.some(isOwn) || listVoidRestatements(cell).length > 0;
  if (!isDue) return true;
  // A pending rule may erase a part of a total, which needs its earlier totals.
  if (bucket.rules.hasPending || findOutdatedPeer(core)) return false;
  if (!cell.filter(isOwn).every((entry) => consented.covers(entry))) return false;
  turn.emit({ kind: 'writerIdNeeded' });
  if (core.awaitsWriterId || core.hasReleasedWriterId) return false;
  const op = { key, value: null, restatesFor: writerIds };
  turn.emit({ kind: 'internalWrite', write: { bucket: bucket.name, ops: [op] } });
  return true;
}

function listOrphanedIds(members: MemberTable, { name }: BucketState, totals: readonly Entry[]): WriterId[] {
  const holders = Array.from(members.listAnnouncedVectors(name), ([record]) => record);
  const heldIds = new Set(holders.flatMap(({ writerIds }) => writerIds));
  return totals.map(({ writerId }) => writerId).filter((writerId) => !heldIds.has(writerId));
}

const isPastGracePeriod = (core: ReplicaCore, turn: Turn, { stamp }: Entry): boolean =>
  readClusterTime(core, turn) > stampMillis(stamp) + core.options.evictAfterMs;

/** Deleting keys must remain a way out of `MEMORY_FULL`. */
const isMemoryAvailable = ({ memory }: ReplicaCore): boolean => memory !== 'full' && memory !== 'critical';

/**
 * Replaces a tombstone with a pinned copy if it has a new survivor. Other peers may have collected the tombstone
 * before the survivor arrived, and the copy reaches them again.
 */
export function pinCounterTombstone(
  core: ReplicaCore,
  turn: Turn,
  bucket: BucketState,
  tombstone: Entry,
): void {
  if (!tombstone.meta?.deletedTotals) return;
  if (!lacksPin(turn, bucket, tombstone)) return;
  // A peer that has only read so far must not add a writer id. A later scan writes the copy.
  turn.emit({ kind: 'writerIdNeeded' });
  if (core.awaitsWriterId) return;
  const op = { key: tombstone.key, value: null, pins: tombstone };
  turn.emit({ kind: 'internalWrite', write: { bucket: bucket.name, ops: [op] } });
}

/** Whether the tombstone has a survivor that it is not pinned to. */
function lacksPin(turn: Turn, bucket: BucketState, tombstone: Entry): boolean {
  const pins = listPins(tombstone);
  const survivors = findSurvivors(turn.get(bucket, tombstone.key), tombstone);
  return survivors.some((survivor) => !pins.some((pin) => isSameDot(pin, survivor)));
}

/**
 * GC consent proves that the members have stopped continuing their deleted totals, and no peer inherits the former
 * writer id of a member. Any other writer may be partitioned, so it gets as much time as a member has before its eviction.
 */
function isInGracePeriod(core: ReplicaCore, members: MemberTable, turn: Turn, tombstone: Entry): boolean {
  if (!isMemoryAvailable(core) || isPastGracePeriod(core, turn, tombstone)) return false;
  const now = readClusterTime(core, turn);
  const memberIds = new Set(members.listActive().flatMap(({ writerIds }) => writerIds));
  for (const [writerId, , , expiresAt = Infinity] of tombstone.meta?.deletedTotals ?? []) {
    if (!memberIds.has(writerId) && expiresAt > now) return true;
  }
  return false;
}
