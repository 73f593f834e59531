import type { Link } from '../../protocol/link.js';
import type { BucketState } from '../../replica/core/bucket-state.js';
import type { ReplicaCore } from '../../replica/core/shared-state.js';
import { isPresumedInSync, countUnconfirmed } from '../../replica/sync/remote-vectors.js';
import { type PeerId, isSystemBucket } from '../../model/base/ids.js';
import { stampMillis } from '../../model/timestamp.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import { isEvicted } from '../../protocol/member-records.js';
import type { Replica } from '../../replica/replica.js';
import type { DeliveryStats } from '../../replica/stats/delivery-stats.js';
import type { BucketLag, PeerInfo, PeerSync } from '../../contract/schemas/status.js';
import { type MembershipView, listPeers } from './peer-list.js';

/** Operations that the other side of a link is known to have and we have not. */
export function countBehind(bucket: BucketState, link: Link): number {
  const known = link.vectors.get(bucket.name);
  return !known || known.within(bucket.vector) ? 0 : known.minus(bucket.vector).count();
}

/** The other way round. */
export function countAhead(bucket: BucketState, link: Link): number {
  const known = link.vectors.get(bucket.name);
  if (!known) return bucket.vector.count();
  return isPresumedInSync(link, bucket) || bucket.vector.within(known)
    ? 0
    : bucket.vector.minus(known).count();
}

/** Whether the hashes of the two vectors differ, and the other side has not sent its vector yet. */
const isVectorPending = ({ name }: BucketState, { differsSince, completeVectors }: Link): boolean =>
  differsSince.has(name) && !completeVectors.has(name);

/** Whether both sides cover the same of a bucket, as far as is known, and the other side answers when there is news. */
export const isInSync = (core: ReplicaCore, bucket: BucketState, link: Link): boolean =>
  !link.refused.has(bucket.name) &&
  !isVectorPending(bucket, link) &&
  countBehind(bucket, link) === 0 &&
  countAhead(bucket, link) === 0 &&
  countUnconfirmed(core, link) === 0;

/** Returns the user buckets that are not replicated over a link, with the reasons. */
export function describeRefusedBuckets(link: Link): { refused?: Record<string, string> } {
  const refused = [...link.refused].filter(([name]) => !isSystemBucket(name));
  return refused.length > 0 ? { refused: Object.fromEntries(refused) } : {};
}

/** What is known of peers that there is no link to. */
export interface PeerHistory {
  readonly lastSeen: Replica['lastSeen'];
  readonly trace: Pick<DeliveryStats, 'get'>;
}

/** What can be told of how far a peer is from us. */
type PeerLag = Pick<PeerSync, 'buckets' | 'refused' | 'traffic' | 'unconfirmed' | 'asOf'>;

/** How far each known peer is from us, in operations; one without a link as far as it was last known to be. */
export function listPeerLags(
  core: ReplicaCore,
  links: readonly Link[],
  health: MembershipView & PeerHistory,
): PeerSync[] {
  const byId = new Map(links.map((link) => [link.hello?.peer, link]));
  return listPeers(core, links, health).flatMap(({ id, url, name, state }: PeerInfo) => {
    if (id === null) return [];
    const link = byId.get(id);
    const { buckets, ...more } = link ? measureLinkLag(core, link) : findLastKnownLag(core, id, health);
    const lags = Object.values(buckets);
    const behind = lags.reduce((sum, lag) => sum + lag.behind, 0);
    const ahead = lags.reduce((sum, lag) => sum + lag.ahead, 0);
    const brought = health.trace.get(id);
    return [
      {
        id,
        url,
        name,
        state,
        behind,
        ahead,
        buckets,
        ...(brought ? { received: { ...brought } } : {}),
        ...more,
      },
    ];
  });
}

function measureLinkLag(core: ReplicaCore, link: Link): PeerLag {
  return {
    buckets: measureBucketLags(core, link),
    ...toUnconfirmedField(countUnconfirmed(core, link)),
    ...describeRefusedBuckets(link),
    traffic: { ...link.traffic },
  };
}

const toUnconfirmedField = (unconfirmed: number): Pick<PeerSync, 'unconfirmed'> =>
  unconfirmed > 0 ? { unconfirmed } : {};

/** The buckets in which we and the other side differ, of those that are replicated between us. */
function measureBucketLags(core: ReplicaCore, link: Link): Record<string, BucketLag> {
  const lags: [string, BucketLag][] = [];
  for (const bucket of core.buckets.values()) {
    if (link.refused.has(bucket.name)) continue;
    const lag = { behind: countBehind(bucket, link), ahead: countAhead(bucket, link) };
    const since = link.differsSince.get(bucket.name) ?? null;
    if (lag.behind + lag.ahead > 0) lags.push([bucket.name, { ...lag, since }]);
  }
  return Object.fromEntries(lags);
}

/**
 * Of a peer that is away, what it had when its link ended or what it has announced, whichever is later. Nobody waits for
 * one that was evicted; of others that never announced anything nothing is known.
 */
function findLastKnownLag(
  core: ReplicaCore,
  peer: PeerId,
  { members, lastSeen }: MembershipView & PeerHistory,
): PeerLag {
  const record = members.get(peer);
  if (record && isEvicted(record)) return { buckets: {} };
  const parting = lastSeen.get(peer);
  const announced = record && { at: stampMillis(record.number), vectors: new Map(record.vectors) };
  const isByLink = parting !== undefined && parting.at >= (announced?.at ?? 0) && parting.vectors.size > 0;
  const last = isByLink ? parting : announced;
  if (!last) return { buckets: {} };
  // A bucket that it says nothing of is not in its config.
  const lags = [...core.buckets.values()].flatMap((bucket): [string, BucketLag][] => {
    const vector = last.vectors.get(bucket.name);
    const lag = vector ? compareVectors(bucket, vector) : { behind: 0, ahead: 0 };
    return lag.behind + lag.ahead > 0 ? [[bucket.name, { ...lag, since: last.at }]] : [];
  });
  return {
    buckets: Object.fromEntries(lags),
    ...(isByLink ? toUnconfirmedField(parting.unconfirmed) : {}),
    asOf: { at: last.at, by: isByLink ? 'link' : 'announcement' },
  };
}

const compareVectors = (
  { vector }: BucketState,
  other: VersionVector,
): Pick<BucketLag, 'behind' | 'ahead'> => ({
  behind: other.minus(vector).count(),
  ahead: vector.minus(other).count(),
});
