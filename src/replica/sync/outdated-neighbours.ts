/*
 * Implements the rules "sync target" and "outdated neighbour" in docs/internals/replication.md.
 *
 * A peer adopts a GC watermark before it receives its source's writes. Until it has them, it may cover a
 * collected tombstone but not the value that the tombstone deleted. A neighbour that missed the delete would
 * send that value as a missing write, or would cover the tombstone and keep the value.
 */
import type { LogThrottle } from '../../model/base/log-throttle.ts';
import type { PeerId } from '../../model/base/ids.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { Link } from '../../protocol/link-state.ts';
import { isBanned, isEvicted, isOmitted, type MemberRecord } from '../../protocol/member-records.ts';
import type { RepairStart } from '../../protocol/messages.ts';
import type { BucketState } from '../core/bucket-state.ts';
import { activeLinks, findLink, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { findOverWriterLimit, hasTooManyGaps } from '../state/vector-limits.ts';

/** Another peer that has writes which this peer is waiting for. */
export interface AwaitedPeer {
  readonly peer: PeerId;
  readonly name: string;
}

/**
 * Returns another peer whose version vector passes `hasWrites`. The peer may be unreachable. Without such a
 * peer the writes are lost, and the caller must not wait for them.
 */
export function findPeerWithWrites(
  core: ReplicaCore,
  { name }: BucketState,
  hasWrites: (vector: VersionVector) => boolean,
): AwaitedPeer | undefined {
  for (const { hello, vectors } of activeLinks(core)) {
    const vector = vectors.get(name);
    if (vector && hasWrites(vector)) return hello;
  }
  for (const record of core.members.all()) {
    const row = record.vectors.find(([bucket]) => bucket === name);
    if (!row) continue;
    const [, announced] = row;
    if (!hasWrites(announced) && !isOmitted(announced)) continue;
    // A neighbour's own vector is newer than its announcement.
    if (findLink(core, record.peer)?.completeVectors.has(name)) continue;
    if (mayReturn(core, record)) return record;
  }
  return undefined;
}

/** Whether a member may return with its data. Only a ban, or a new peer in its place, rules that out. */
export function mayReturn({ self, members }: ReplicaCore, record: MemberRecord): boolean {
  if (record.peer === self.peer || isBanned(record)) return false;
  if (!isEvicted(record) || record.url === null) return true;
  const hasSuccessor = members
    .listActive()
    .some(({ name, url }) => name === record.name && url === record.url);
  return !hasSuccessor;
}

/**
 * Merges the source's GC watermark into this peer's, and stores the target of the sync that follows.
 *
 * The merged watermark cannot serve as that target. It omits a deleted value that some member lacked when the
 * tombstone was collected, and it includes this peer's own collections, which the source may lack.
 */
export function adoptWatermark(turn: Turn, bucket: BucketState, source: RepairStart): void {
  turn.raiseGcWatermark(bucket, source.gcWatermark);
  // In a leader bucket, the source of a delta makes its own check.
  if (bucket.policy.usesConsensus) return;
  clearReachedTarget(turn, bucket);
  // The source cannot claim the part of its watermark that it lacks itself.
  const collected = source.gcWatermark.intersect(source.vector);
  const awaited = source.vector.minus(bucket.vector);
  const previous = bucket.syncTarget;
  if (previous) {
    extendWithinLimits(collected, previous.collected.intersect(source.vector));
    extendWithinLimits(awaited, previous.awaited.minus(bucket.vector));
    // A long purge adopts the same watermark with each response.
    if (collected.equals(previous.collected) && awaited.within(previous.awaited)) return;
  }
  if (awaited.size > 0) turn.setSyncTarget(bucket, { collected, awaited });
}

/** Without limits, a faulty source could grow the target with every purge. */
function extendWithinLimits(vector: VersionVector, more: VersionVector): void {
  if (hasTooManyGaps(more)) return;
  const overLimit = findOverWriterLimit(vector, more);
  vector.merge(more.minus(overLimit));
}

export function clearReachedTarget(turn: Turn, bucket: BucketState): void {
  if (bucket.syncTarget?.awaited.within(bucket.vector)) turn.setSyncTarget(bucket, undefined);
}

/**
 * Returns a peer that can continue this peer's sync, and that has received strictly more of the collected
 * deletes than the neighbour. That order has no cycles, so two neighbours never exclude each other.
 */
export function findCurrentPeer(core: ReplicaCore, link: Link, bucket: BucketState): AwaitedPeer | undefined {
  if (!bucket.syncTarget) return undefined;
  const { collected, awaited } = bucket.syncTarget;
  const known = link.vectors.get(bucket.name) ?? new VersionVector();
  const lacking = collected.minus(known);
  // The neighbour has received every collected delete, so it is not outdated.
  if (lacking.size === 0) return undefined;
  const missing = awaited.minus(bucket.vector);
  // A current peer has every collected delete that the neighbour has, and every one that this peer lacks.
  const required = collected.intersect(known);
  required.merge(collected.minus(bucket.vector));
  return findPeerWithWrites(core, bucket, (vector) => {
    // A part is enough, because the source may have lost its newest writes in a crash.
    const hasAwaitedWrites = missing.intersect(vector).size > 0;
    if (!hasAwaitedWrites || !required.within(vector)) return false;
    const deletesUnknownToNeighbour = lacking.intersect(vector);
    return deletesUnknownToNeighbour.size > 0;
  });
}

/** Names the peer that an operator must connect or evict to end the wait. */
export function logSyncWait(
  turn: Turn,
  throttle: LogThrottle,
  bucket: BucketState,
  current: AwaitedPeer,
): void {
  const message = `sync of bucket '${bucket.name}' is waiting for '${current.name}', because the neighbours may store deleted values; connect that peer, or evict it if its data is lost`;
  const level = throttle.level(current.peer, 'outdated', turn.now);
  turn.log(level, 'outdated-neighbour', message, { peer: current.peer });
}

/** Whether this peer must catch up with a current peer before it exchanges old writes on this link. */
export function isOutdatedNeighbour(core: ReplicaCore, link: Link, bucket: BucketState): boolean {
  return findCurrentPeer(core, link, bucket) !== undefined;
}
