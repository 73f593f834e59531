import type { BucketName, LinkId, PeerId, WriterId } from '../../model/base/ids.ts';
import type { Intervals } from '../../model/base/intervals.ts';
import { getCellKey, hasPermanent } from '../../model/cell.ts';
import { isInternalRecordKey } from '../../model/idempotency-record-keys.ts';
import type { SetHash } from '../../model/state-hash.ts';
import type { CopyState } from '../../model/placement/copy-state.ts';
import { getPolicy } from '../../model/policies/get-policy.ts';
import type { Policy, PolicyName } from '../../model/policies/policy.ts';
import { RecentWriters, VersionVector } from '../../model/vector/version-vector.ts';
import { type Stamp, STAMP_ZERO } from '../../model/timestamp.ts';
import type { StoredBucket, SyncTarget } from '../state/store-interface.ts';
import { BucketRules } from '../state/bucket-rules.ts';
import { ConflictIndex } from '../state/conflict-index.ts';
import { RemovalHistory } from '../state/removal-history.ts';
import type { PurgeRecord } from '../sync/purge-record.ts';
import { type ActiveSync, PeerBackoff } from '../sync/sync-fairness.ts';
import { RangeHashTree } from '../state/range-hash-tree.ts';

/**
 * Writes that this peer has postponed because their timestamps are too far in the future (rule "deferred
 * writes" in docs/internals/replication.md).
 */
interface DeferredWrites {
  /** The versions of the postponed writes. The neighbour that offered these writes has all of them. */
  readonly dots: VersionVector;
  /**
   * When to request the writes again, in milliseconds since 1970. It uses the wall clock, so that a clock
   * correction takes effect at once.
   */
  readonly until: number;
}

/** The log indexes that the recoveries of a leader bucket have skipped. The version vector covers them. */
export interface SkippedIndexes {
  readonly writerId: WriterId;
  /** The index that precedes the first write after the last recovery. */
  readonly baseIndex: number;
  /** A reader whose highest index is among these has seen a write that the bucket has lost. */
  readonly lost: Intervals;
}

/**
 * The in-memory state of a bucket. It does not include the entries or the index of entries by version, which
 * are in the store.
 */
export interface BucketState {
  readonly name: BucketName;
  readonly policy: Policy;
  /** The state of this peer's copy. Once the bucket is open, only `setCopyState` changes it. */
  copy: CopyState;
  /** Whether this peer may be a voter of a leader bucket. It must keep its copy for as long as it is one. */
  isVoter: boolean;
  /** When the last waiting command of a leader bucket was answered. It is `Infinity` while one waits. */
  idleSince: number;
  /** Whether a crash would make this peer forget its voter id in a leader bucket. */
  hasUnflushedVoterId: boolean;
  /** Leader buckets only. Returns whether a neighbour is known not to be a voter, and so may drop its copy. */
  mayRelease: ((peer: PeerId) => boolean) | undefined;
  /** Only a leader bucket that has been recovered or rebuilt has them. */
  skippedIndexes: SkippedIndexes | undefined;
  readonly vector: VersionVector;
  readonly recentWriters: RecentWriters;
  /** The set of versions whose tombstones this peer may have garbage-collected (rule "watermark update"). */
  readonly gcWatermark: VersionVector;
  /**
   * The index that the Raft log must reach before the data is consistent again. It is set when repair has
   * removed deleted values, but the writes that deleted them have not arrived yet. Used only by leader
   * buckets.
   */
  consistentFrom: number;
  /** The last purge, while it may still permit claims in the GC watermark (rule "fresh purge"). */
  lastPurge: PurgeRecord | undefined;
  /** Set from the adoption of a GC watermark until the sync ends. Only `Turn.setSyncTarget` changes it. */
  syncTarget: SyncTarget | undefined;
  readonly removals: RemovalHistory;
  /** The rules of `clear` and `invalidate`. */
  readonly rules: BucketRules;
  /** Whether a repair may have removed values. It is not stored, so a peer that restarts during a sync assumes so. */
  mayHavePurged: boolean;
  /** The hash of the permanent values. */
  readonly stateHash: SetHash;
  /** The hashes of the permanent values, one for each block of consecutive versions. */
  readonly hashTree: RangeHashTree;
  /** The number of keys that have a permanent value. */
  permanentKeys: number;
  /**
   * An index of the keys that have concurrent values. Only the `siblings` policy has one, because the other
   * policies resolve each key to a single value.
   */
  readonly conflicts: ConflictIndex | undefined;
  /** The number of stored tombstones and values with a TTL. */
  collectable: number;
  /** The greatest timestamp of any tombstone that this peer has garbage-collected. */
  droppedUpTo: Stamp;
  /**
   * The last sequence number issued under the current writer id. `ownSeqAtOpen` is its value when the store
   * was opened.
   */
  ownSeq: number;
  ownSeqAtOpen: number;
  /**
   * Whether no local write since the start has left this peer. The store may have been rolled back, so these
   * writes are not pushed until a neighbour has sent its vector. `RollbackDetector` maintains this flag.
   */
  withholdsWrites: boolean;
  /** The flush that stores the last commit across buckets with a part in this one (rule "flush before send"). */
  commitFlush: number;
  /**
   * The postponed writes. They are tracked per link, because another neighbour may be able to deliver the
   * same writes now.
   */
  readonly deferred: Map<LinkId, DeferredWrites>;
  /** When this peer last logged that the bucket has reached its limit on writer ids. */
  writerLimitLoggedAt: number;
  /** Lowers the priority of neighbours whose deltas or repairs have failed. */
  readonly backoff: PeerBackoff;
  /** The delta or repair session that is currently changing this bucket. Only one runs at a time. */
  activeSync: ActiveSync | undefined;
}

function indexConflicts(policy: Policy, stored: StoredBucket | undefined): ConflictIndex | undefined {
  if (!policy.keepsSiblings) return undefined;
  return new ConflictIndex(stored?.findSiblingCells?.());
}

/** The store counts a key if any of its entries is permanent, but their merge may be deleted or have a TTL. */
function countPermanentKeys(policy: Policy, stored: StoredBucket): number {
  let count = stored.permanentKeys;
  if (!policy.mergesFields) return count;
  for (const cell of stored.findSiblingCells?.() ?? []) {
    if (isInternalRecordKey(getCellKey(cell))) continue;
    if (hasPermanent(cell)) count--;
    if (hasPermanent(policy.resolve(cell))) count++;
  }
  return count;
}

export function openBucket(
  name: BucketName,
  policyName: PolicyName,
  stored: StoredBucket | undefined,
): BucketState {
  const policy = getPolicy(policyName);
  const hashTree = stored?.hashTree ?? new RangeHashTree();
  const gcWatermark = stored?.gcWatermark.clone() ?? new VersionVector();
  return {
    name,
    policy,
    copy: 'serving',
    isVoter: policy.usesConsensus,
    idleSince: -Infinity,
    hasUnflushedVoterId: false,
    mayRelease: undefined,
    skippedIndexes: undefined,
    vector: stored?.vector.clone() ?? new VersionVector(),
    recentWriters: new RecentWriters(stored?.recentWriters),
    gcWatermark,
    consistentFrom: stored?.raftLog?.hardState.consistentFrom ?? 0,
    lastPurge: undefined,
    syncTarget: stored?.syncTarget,
    removals: new RemovalHistory(gcWatermark, stored?.removals),
    rules: new BucketRules(),
    mayHavePurged: stored !== undefined && !gcWatermark.within(stored.vector),
    stateHash: hashTree.total,
    hashTree,
    permanentKeys: stored ? countPermanentKeys(policy, stored) : 0,
    conflicts: indexConflicts(policy, stored),
    collectable: stored?.collectable ?? 0,
    droppedUpTo: stored?.droppedUpTo ?? STAMP_ZERO,
    ownSeq: 0,
    ownSeqAtOpen: 0,
    withholdsWrites: false,
    commitFlush: 0,
    deferred: new Map(),
    writerLimitLoggedAt: -Infinity,
    backoff: new PeerBackoff(),
    activeSync: undefined,
  };
}

/**
 * Returns whether repair has removed values of a leader bucket whose deletes are not in its vector yet. In that
 * state, another peer with the same vector may still store those values. That difference is not a divergence.
 */
export const hasUncoveredDeletes = ({ consistentFrom, vector }: BucketState): boolean =>
  consistentFrom > 0 && consistentFrom > vector.count();

/** Whether the bucket stores anything that waits for GC consent. */
export const awaitsConsent = ({ collectable, rules }: BucketState): boolean =>
  collectable > 0 || rules.size > 0;

/** Whether this peer has adopted a GC watermark, and has not received all of the writes in it yet. */
export const isBehindOwnWatermark = ({ gcWatermark, vector }: BucketState): boolean =>
  !gcWatermark.within(vector);

/** The same as `hasUncoveredDeletes`, for a gossip bucket. It lasts forever if every copy of a delete is lost. */
export function isPurgedAheadOfVector(bucket: BucketState): boolean {
  if (bucket.policy.usesConsensus) return false;
  return bucket.mayHavePurged && isBehindOwnWatermark(bucket);
}
