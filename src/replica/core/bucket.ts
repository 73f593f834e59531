import type { BucketName, LinkId } from '../../model/base/ids.js';
import type { SetHash } from '../../model/set-hash.js';
import { policyOf } from '../../model/policies/registry.js';
import type { Policy, PolicyName } from '../../model/policies/policy.js';
import { RecentWriters } from '../../model/vector/recent-writers.js';
import { type Stamp, STAMP_ZERO } from '../../model/timestamp.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { StoredBucket } from '../state/batch.js';
import { ConflictIndex } from '../state/conflicts.js';
import { Forgotten } from '../state/recent-tombstones.js';
import type { Occupancy } from '../sync/sync-fairness.js';
import { PeerBackoff } from '../sync/peer-backoff.js';
import { RangeHashTree } from '../state/range-hash-tree.js';

/** Writes from the future that we know of and do not take yet (rule 8). */
export interface DeferredWrites {
  /** The dots that a peer covers and we leave out for now. */
  readonly dots: VersionVector;
  /** When to ask again, by the wall clock, milliseconds since 1970: that clock may be set right any time. */
  readonly until: number;
}

/** The part of a bucket's state that is kept in memory; entries and the dot index are in the store. */
export interface Bucket {
  readonly name: BucketName;
  readonly policy: Policy;
  readonly vector: VersionVector;
  readonly recentWriters: RecentWriters;
  /** The version vector of what was dropped here: tombstones within it may be gone (rule 11). */
  readonly floor: VersionVector;
  /** Under a leader: values were shed for deletes that lie up to this write. */
  wholeFrom: number;
  /** Tombstones that were dropped lately. */
  readonly forgotten: Forgotten;
  /** Over the live entries. */
  readonly fingerprint: SetHash;
  /** The same, and by blocks of dots. */
  readonly sums: RangeHashTree;
  /** Live keys. */
  keys: number;
  /** Only under `siblings`: other policies make one value of all that stands. */
  readonly conflicts: ConflictIndex | undefined;
  /** Standing tombstones. */
  tombstones: number;
  /** The greatest stamp of a tombstone that was ever dropped here. */
  droppedUpTo: Stamp;
  /** The last seq that we wrote under our origin, and the last one when the store was opened. */
  ownSeq: number;
  ownSeqAtOpen: number;
  /** By link: what one neighbour withholds says nothing about what another one has. */
  readonly held: Map<LinkId, DeferredWrites>;
  /** When people were last told that there is no room for more origins. */
  writerLimitLoggedAt: number;
  /** Who is asked last. */
  readonly setbacks: PeerBackoff;
  /** The delta, or the comparison that may change it entry by entry, that is under way: there is one at a time. */
  occupancy: Occupancy | undefined;
}

export function openBucket(name: BucketName, policy: PolicyName, stored: StoredBucket | undefined): Bucket {
  const sums = stored?.sums ?? new RangeHashTree();
  const floor = stored?.gcWatermark.clone() ?? new VersionVector();
  return {
    name,
    policy: policyOf(policy),
    vector: stored?.vector.clone() ?? new VersionVector(),
    recentWriters: new RecentWriters(stored?.recentWriters),
    floor,
    wholeFrom: stored?.raftLog?.pledge.wholeFrom ?? 0,
    forgotten: new Forgotten(floor),
    fingerprint: sums.total,
    sums,
    keys: stored?.keys ?? 0,
    conflicts: policyOf(policy).keepsSiblings ? new ConflictIndex(stored?.findSiblingCells?.()) : undefined,
    tombstones: stored?.tombstones ?? 0,
    droppedUpTo: stored?.droppedUpTo ?? STAMP_ZERO,
    ownSeq: 0,
    ownSeqAtOpen: 0,
    held: new Map(),
    writerLimitLoggedAt: -Infinity,
    setbacks: new PeerBackoff(),
    occupancy: undefined,
  };
}

/** Whether it shows deletes that its vector does not cover yet: another with that vector may hold more, and both are right. */
export const isAhead = ({ wholeFrom, vector }: Bucket): boolean =>
  wholeFrom > 0 && wholeFrom > vector.count();
