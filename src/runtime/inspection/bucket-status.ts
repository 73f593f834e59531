import { toHex } from '../../model/base/bytes.ts';
import { type BucketName, isSystemBucket } from '../../model/base/ids.ts';
import { countBucketIntervals, VersionVector } from '../../model/vector/version-vector.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import type { ReplicaCore } from '../../replica/core/replica-core.ts';
import type { Replica } from '../../replica/replica.ts';
import type { MemberTable } from '../../replica/membership/member-table.ts';
import type { StoreView } from '../../replica/state/store-interface.ts';
import type { MemberRecord } from '../../protocol/member-records.ts';
import { mayHold } from './member-reach.ts';
import { isInSync } from './replication-lag.ts';
import { MAX_GC_BLOCKERS } from '../../contract/limits.ts';
import type { BucketInfo, BucketStatus, GcBlocker } from '../../contract/schemas/status.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { stampMillis } from '../../model/timestamp.ts';
import { pairs } from '../../model/base/intervals.ts';

/** The number of writer ids that `status` shows for a large version vector. */
const MAX_SHOWN_WRITERS = 10;
/** If all vectors together have more intervals, `status` shortens the small vectors too. */
const MAX_SHOWN_INTERVALS = 4096;

export interface ReplicationOptions {
  /** If set, `inSync` requires neither equal version vectors, nor that every member is reachable. */
  readonly ignoresLag?: boolean;
  /** Counts the values with a TTL that readers can still see. A caller that shows `keys` must pass it. */
  readonly countExpiring?: (bucket: BucketName) => number;
}

interface Connectivity {
  readonly links: readonly Link[];
  readonly hasStopped: boolean;
  readonly unreachable: readonly MemberRecord[];
}

/**
 * Builds the status of each user bucket. A bucket is in sync if this peer and all its neighbours have seen
 * the same writes. A bucket is never in sync in these cases:
 * - This peer has stopped, or it knows of other peers but is connected to none of them.
 * - A member that may hold the bucket is unreachable.
 * - A neighbour is unresponsive and has not confirmed some of the writes sent to it.
 * - A neighbour has configured the bucket with a different policy.
 * - Other members hold the bucket, but no neighbour does.
 * - The copy of this peer, or of an assigned neighbour, is missing or still joining.
 * @param view the stored data; if it is undefined, `gcBlockedBy` is empty
 */
export function buildBucketStatuses(
  replica: Replica,
  { links, hasStopped, unreachable }: Connectivity,
  view: StoreView | undefined,
  { ignoresLag = false, countExpiring = () => 0 }: ReplicationOptions = {},
): Record<string, BucketStatus> {
  const { core, members } = replica;
  const isDisconnected = hasStopped || isCutOff(core, links);
  const isBucketInSync = (bucket: BucketState): boolean => {
    if (isDisconnected || bucket.copy === 'joining') return false;
    if (isCopyIsolated(core, links, bucket.name)) return false;
    const mayLackWrites = unreachable.some((member) => mayHold(core, member, bucket.name));
    // A member that is cut off commits nothing to a leader bucket, unless its side has the quorum.
    if (mayLackWrites && !hasLeader(replica, bucket)) return false;
    return links.every((link) => isInSync(replica, bucket, link, ignoresLag));
  };
  const shortensAll = countBucketIntervals(core.buckets.values()) > MAX_SHOWN_INTERVALS;
  const buildStatus = (bucket: BucketState): BucketStatus => {
    const expiring = countExpiring(bucket.name);
    return {
      ...buildBucketInfo(bucket, expiring),
      // An expired value acts as a tombstone until it is collected.
      tombstones: bucket.collectable - expiring,
      hash: bucket.stateHash.toText(),
      ...describeVectors(bucket, shortensAll),
      gcBlockedBy: view ? findGcBlockers(view, members, bucket) : [],
      inSync: isBucketInSync(bucket),
    };
  };
  return Object.fromEntries(listUserBuckets(core).map((bucket) => [bucket.name, buildStatus(bucket)]));
}

const hasLeader = ({ raftGroups }: Replica, { name }: BucketState): boolean =>
  raftGroups.get(name)?.confirmedLeader !== undefined;

/** Whether this peer knows of other permanent peers, but has no link to any of them. */
export function isCutOff({ addresses, members, self }: ReplicaCore, links: readonly Link[]): boolean {
  const hasPermanentNeighbour = links.some(({ hello }) => !hello?.temporary);
  if (hasPermanentNeighbour) return false;
  // A member has no address here if it only dialled in, or has left DNS.
  if (members.listActive().some(({ peer }) => peer !== self.peer)) return true;
  if (addresses.awaitsDns) return true;
  return [...addresses.active()].some(({ record }) => {
    const isBanned = record.id !== undefined && members.isBanned(record.id);
    return !record.temporary && !isBanned;
  });
}

/** Whether other members hold a stored bucket, but no link replicates this peer's copy of it. */
export function isCopyIsolated(core: ReplicaCore, links: readonly Link[], stored: BucketName): boolean {
  const { buckets, placement, self } = core;
  if (!buckets.has(stored)) return false;
  const isReplicated = links.some(({ shared, hello }) => shared.has(stored) && !hello?.temporary);
  if (isReplicated) return false;
  if (placement.listAssigned(stored).some((peer) => peer !== self.peer)) return true;
  return placement.listCopies(stored).some(({ peer }) => peer !== self.peer);
}

/** @param expiring the number of values with a TTL that readers can still see */
export function buildBucketInfo(
  { policy, permanentKeys, conflicts }: BucketState,
  expiring: number,
): BucketInfo {
  const info = { policy: policy.name, keys: permanentKeys + expiring };
  const conflictCount = conflicts?.count ?? 0;
  return conflictCount > 0 ? { ...info, conflicts: conflictCount } : info;
}

/**
 * Formats a bucket's version vector and GC watermark. For a large vector, only the most recent writers are
 * shown, so that the status does not keep growing over time.
 */
function describeVectors(
  { vector, gcWatermark, recentWriters }: BucketState,
  shortensAll: boolean,
): Pick<BucketStatus, 'vector' | 'gcWatermark' | 'writers'> {
  const isShortened = shortensAll ? vector.size > MAX_SHOWN_WRITERS : vector.isLarge;
  const recent = isShortened ? recentWriters.newest(MAX_SHOWN_WRITERS) : undefined;
  const show = (all: VersionVector): Record<string, string> => {
    if (!recent) return formatIntervals(all);
    const shown = new VersionVector(recent.map((writerId) => [writerId, all.get(writerId)]));
    return formatIntervals(shown);
  };
  return {
    vector: show(vector),
    ...(gcWatermark.size > 0 && { gcWatermark: show(gcWatermark) }),
    ...(recent && { writers: { count: vector.size, hash: toHex(vector.hash()) } }),
  };
}

function formatIntervals(vector: VersionVector): Record<string, string> {
  const rows = [...vector.entries()].map(([writerId, set]) => {
    const parts = Array.from(pairs(set), ([first, last]) => `${first}-${last}`);
    return [writerId, parts.join(',')] as const;
  });
  return Object.fromEntries(rows);
}

/**
 * Returns the time at which each bucket stops deferring writes, in milliseconds since 1970. A bucket defers
 * writes whose timestamps are too far in the future. Buckets that defer no writes are omitted.
 */
export function findDeferredUntil(core: ReplicaCore): Record<BucketName, number> {
  const deferredUntil: Record<BucketName, number> = {};
  for (const { name, deferred: byLink } of core.buckets.values()) {
    const times = Array.from(byLink.values(), ({ until }) => until);
    if (times.length > 0) deferredUntil[name] = Math.min(...times);
  }
  return deferredUntil;
}

/** Returns the open buckets, excluding system buckets. */
export const listUserBuckets = ({ buckets }: ReplicaCore): BucketState[] =>
  [...buckets.values()].filter(({ name }) => !isSystemBucket(name));

/**
 * The maximum number of version ranges to search for tombstones, in total for all cluster members. Searching
 * this many ranges takes a few milliseconds.
 */
const MAX_RANGES = 10_000;

/**
 * Returns the members that block garbage collection because they have not acknowledged some of a bucket's
 * tombstones. The member that has been silent the longest comes first. Returns an empty list while the store
 * is unreadable.
 */
export function findGcBlockers(
  view: StoreView,
  members: MemberTable,
  bucket: BucketState,
): readonly GcBlocker[] {
  try {
    return bucket.collectable === 0 ? [] : listGcBlockers(view, members, bucket);
  } catch (error) {
    if (error instanceof RumeurError) return [];
    throw error;
  }
}

function listGcBlockers(view: StoreView, members: MemberTable, bucket: BucketState): GcBlocker[] {
  const budget = { ranges: MAX_RANGES };
  const blockers: GcBlocker[] = [];
  const announced = [...members.listAnnouncedVectors(bucket.name)];
  // The oldest announcement comes first.
  announced.sort(([a], [b]) => (a.number < b.number ? -1 : 1));
  for (const [{ peer, name, number }, vector] of announced) {
    if (blockers.length === MAX_GC_BLOCKERS) break;
    if (hasCollectable(view, bucket, bucket.vector.minus(vector), budget)) {
      blockers.push({ peer, name, since: stampMillis(number) });
    }
  }
  return blockers;
}

/**
 * Returns whether any of the given writes is a collectable entry. Once the search budget is used up, returns
 * true without checking.
 */
function hasCollectable(
  view: StoreView,
  bucket: BucketState,
  dots: VersionVector,
  budget: { ranges: number },
): boolean {
  for (const [writerId, set] of dots.entries()) {
    for (const [lo, hi] of pairs(set)) {
      if (budget.ranges === 0) return true;
      budget.ranges--;
      const [first] = view.collectable(bucket.name, writerId, lo, hi);
      if (first) return true;
    }
  }
  return false;
}
