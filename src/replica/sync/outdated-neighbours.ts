/*
 * Implements the rule "outdated neighbour" in docs/internals/replication.md.
 *
 * A peer adopts a GC watermark before it receives the writes in it. Until it has them, it may cover a
 * collected tombstone but not the value that the tombstone deleted. A neighbour that missed the delete would
 * send that value as a missing write, or would cover the tombstone and keep the value.
 */
import type { PeerId } from '../../model/base/ids.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { Link } from '../../protocol/link-state.js';
import { isBanned, isEvicted, type MemberRecord } from '../../protocol/member-records.js';
import { type BucketState, isBehindOwnWatermark } from '../core/bucket-state.js';
import { activeLinks, findLink, type ReplicaCore } from '../core/shared-state.js';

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
    const announced = record.vectors.find(([bucket]) => bucket === name)?.[1];
    if (!announced || !hasWrites(announced)) continue;
    // A neighbour's own vector is newer than its announcement.
    if (findLink(core, record.peer)?.completeVectors.has(name)) continue;
    if (mayReturn(core, record) && core.placement.mayPeerHold(record.peer, name)) return record;
  }
  return undefined;
}

/** Silence does not prove that a member has lost its disk. Only an operator or a successor does. */
function mayReturn({ self, members }: ReplicaCore, record: MemberRecord): boolean {
  if (record.peer === self.peer || isBanned(record)) return false;
  if (!isEvicted(record) || record.url === null) return true;
  return !members.listActive().some(({ name, url }) => name === record.name && url === record.url);
}

/**
 * Returns a peer that covers strictly more of this peer's GC watermark than the neighbour, while this peer is
 * behind that watermark. After two watermarks have merged, possibly no peer covers all of it.
 */
export function findCurrentPeer(core: ReplicaCore, link: Link, bucket: BucketState): AwaitedPeer | undefined {
  // In a leader bucket, the source of a delta makes its own check.
  if (bucket.policy.usesConsensus || !isBehindOwnWatermark(bucket)) return undefined;
  const { gcWatermark } = bucket;
  const known = link.vectors.get(bucket.name) ?? new VersionVector();
  const lacking = gcWatermark.minus(known);
  if (lacking.size === 0) return undefined;
  const required = gcWatermark.intersect(known);
  // Waiting helps only if the other peer can end this peer's sync.
  required.merge(gcWatermark.minus(bucket.vector));
  const isAhead = (vector: VersionVector): boolean =>
    required.within(vector) && lacking.intersect(vector).size > 0;
  return findPeerWithWrites(core, bucket, isAhead);
}

/** Whether this peer must catch up with a current peer before it exchanges old writes on this link. */
export function isOutdatedNeighbour(core: ReplicaCore, link: Link, bucket: BucketState): boolean {
  return findCurrentPeer(core, link, bucket) !== undefined;
}
