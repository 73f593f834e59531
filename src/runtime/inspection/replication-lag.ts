import type { Link } from '../../protocol/link-state.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import { carriesWrites, isOnDemand, type ReplicaCore } from '../../replica/core/replica-core.ts';
import { mayShare } from '../../replica/sync/bucket-sharing.ts';
import { isPresumedInSync } from '../../replica/sync/remote-vectors.ts';
import { type PeerId, isSystemBucket } from '../../model/base/ids.ts';
import { stampMillis } from '../../model/timestamp.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import { isEvicted, isOmitted } from '../../protocol/member-records.ts';
import type { Replica } from '../../replica/replica.ts';
import type { BucketLag, PeerInfo, PeerSync } from '../../contract/schemas/status.ts';
import { describeCompleteness } from './member-reach.ts';
import { listPeers, sortByUrl } from './peer-list.ts';

/** Counts the writes that a neighbour is known to have and this peer lacks. */
export function countBehind(bucket: BucketState, link: Link): number {
  const remote = link.vectors.get(bucket.name);
  return remote?.countMissingFrom(bucket.vector) ?? 0;
}

/** Counts the writes that the local peer has but that a neighbour is not known to have. */
export function countAhead(bucket: BucketState, link: Link): number {
  if (!link.shared.has(bucket.name)) return 0;
  const remote = link.vectors.get(bucket.name);
  if (!remote) return bucket.vector.count();
  if (isPresumedInSync(link, bucket)) return 0;
  return bucket.vector.countMissingFrom(remote);
}

/**
 * Returns whether the local peer is still waiting for the neighbour's full version vector after finding that
 * their version vector hashes differ.
 */
const isVectorPending = ({ name }: BucketState, { differsSince, completeVectors }: Link): boolean =>
  differsSince.has(name) && !completeVectors.has(name);

/**
 * Returns whether both peers are known to have seen the same writes of a bucket, and all sent writes are
 * confirmed. A neighbour that neither holds the bucket nor is assigned to it counts as in sync.
 * @param ignoresLag whether the vectors may differ, because the caller compares them itself
 */
export function isInSync(
  { core, overlay }: Replica,
  bucket: BucketState,
  link: Link,
  ignoresLag = false,
): boolean {
  const remoteCopy = link.shared.get(bucket.name);
  if (remoteCopy === undefined) {
    if (!mayShare(link, bucket)) return true;
    if (link.refused.has(bucket.name)) return false;
    const isAssigned = core.placement.listAssigned(bucket.name).some((peer) => peer === link.hello?.peer);
    return !isAssigned;
  }
  if (remoteCopy === 'joining') return false;
  // The known vector of an on-demand link falls behind, although its peer does not.
  if (isOnDemand(core, link) && !carriesWrites(core, link, bucket.name)) return true;
  if (overlay.heartbeat.countUnconfirmed(link) > 0) return false;
  if (ignoresLag) return true;
  return !isVectorPending(bucket, link) && countBehind(bucket, link) === 0 && countAhead(bucket, link) === 0;
}

/** Returns the user buckets that are not replicated over a link, with the reasons. */
export function describeRefusedBuckets(link: Link): { refused?: Record<string, string> } {
  const refused = [...link.refused].filter(([name]) => !isSystemBucket(name));
  return refused.length > 0 ? { refused: Object.fromEntries(refused) } : {};
}

/** The replication lag between this peer and another peer. */
type PeerLag = Pick<PeerSync, 'buckets' | 'refused' | 'traffic' | 'unconfirmed' | 'asOf'>;

/**
 * Returns the lag of each known peer, in writes. For a peer that is suspect or down, the result is the last
 * known lag. A live peer without a link has no lag, because it receives the writes from other peers and
 * announces its vectors rarely.
 */
export function listPeerLags(core: ReplicaCore, links: readonly Link[], membership: Replica): PeerSync[] {
  const byId = new Map(links.map((link) => [link.hello?.peer, link]));
  const peers = sortByUrl(listPeers(core, links, membership));
  return peers.flatMap(({ id, url, name, state }: PeerInfo) => {
    if (id === null) return [];
    const link = byId.get(id);
    let peerLag: PeerLag = { buckets: {} };
    if (link) peerLag = measureLinkLag(membership, link);
    else if (state !== 'alive') peerLag = findLastKnownLag(core, id, membership);
    const { buckets, ...more } = peerLag;
    const lags = Object.values(buckets);
    const behind = lags.reduce((sum, lag) => sum + lag.behind, 0);
    const ahead = lags.reduce((sum, lag) => sum + lag.ahead, 0);
    const received = membership.deliveryStats.get(id);
    return [
      {
        id,
        url,
        name,
        state,
        ...describeCompleteness(membership, id),
        behind,
        ahead,
        buckets,
        ...(received && { received: { ...received } }),
        ...more,
      },
    ];
  });
}

function measureLinkLag({ core, overlay }: Replica, link: Link): PeerLag {
  return {
    buckets: measureBucketLags(core, link),
    ...toUnconfirmedField(overlay.heartbeat.countUnconfirmed(link)),
    ...describeRefusedBuckets(link),
    traffic: { ...link.traffic },
  };
}

const toUnconfirmedField = (unconfirmed: number): Pick<PeerSync, 'unconfirmed'> =>
  unconfirmed > 0 ? { unconfirmed } : {};

/** Returns the lag of each bucket that is replicated over the link. Buckets with no lag are omitted. */
function measureBucketLags(core: ReplicaCore, link: Link): Record<string, BucketLag> {
  const lags: [string, BucketLag][] = [];
  for (const bucket of core.buckets.values()) {
    // The known vector of an on-demand link falls behind, although its peer does not.
    if (!carriesWrites(core, link, bucket.name)) continue;
    const lag = { behind: countBehind(bucket, link), ahead: countAhead(bucket, link) };
    const since = link.differsSince.get(bucket.name) ?? null;
    if (lag.behind + lag.ahead > 0) lags.push([bucket.name, { ...lag, since }]);
  }
  return Object.fromEntries(lags);
}

/**
 * Returns the last known lag of an offline peer. The lag is measured when the last link to that peer closed
 * or when the peer last announced its state, whichever is later. The result is empty if the peer was evicted
 * from the cluster, or if neither measurement exists.
 */
function findLastKnownLag(core: ReplicaCore, peer: PeerId, { members, lastSeen }: Replica): PeerLag {
  const record = members.get(peer);
  if (record && isEvicted(record)) return { buckets: {} };
  const lastLink = lastSeen.get(peer);
  const announced = record && { at: stampMillis(record.number), vectors: new Map(record.vectors) };
  const announcedAt = announced?.at ?? 0;
  const hasLinkVectors = lastLink !== undefined && lastLink.vectors.size > 0;
  if (hasLinkVectors && lastLink.at >= announcedAt) {
    return {
      buckets: measureOfflineLags(core, lastLink),
      ...toUnconfirmedField(lastLink.unconfirmed),
      asOf: { at: lastLink.at, by: 'link' },
    };
  }
  if (!announced) return { buckets: {} };
  return { buckets: measureOfflineLags(core, announced), asOf: { at: announced.at, by: 'announcement' } };
}

/** Compares each bucket with the last known vector of an offline peer. Buckets with no lag are omitted. */
function measureOfflineLags(
  core: ReplicaCore,
  last: { readonly at: number; readonly vectors: ReadonlyMap<string, VersionVector> },
): Record<string, BucketLag> {
  const lags: [string, BucketLag][] = [];
  for (const bucket of core.buckets.values()) {
    const vector = last.vectors.get(bucket.name);
    // The offline peer does not hold the bucket.
    if (!vector) continue;
    // The lag is unknown.
    if (isOmitted(vector)) continue;
    const lag = compareVectors(bucket, vector);
    if (lag.behind + lag.ahead > 0) lags.push([bucket.name, { ...lag, since: last.at }]);
  }
  return Object.fromEntries(lags);
}

const compareVectors = (
  { vector }: BucketState,
  remote: VersionVector,
): Pick<BucketLag, 'behind' | 'ahead'> => ({
  behind: remote.minus(vector).count(),
  ahead: vector.minus(remote).count(),
});
