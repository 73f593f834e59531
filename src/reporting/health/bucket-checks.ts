import type { NamedBucketWarning } from '../../contract/schemas/buckets.ts';
import type { BucketSummary, ClusterPeer, ClusterStatus } from '../../contract/schemas/diagnostics.ts';
import { getOrCreate } from '../../model/base/collections.ts';
import { formatList } from '../format.ts';
import { listRespondingPeers } from './peer-conditions.ts';

export interface ReportedWarning extends NamedBucketWarning {
  /** The names of the peers that report the warning. */
  readonly peers: Set<string>;
}

/** Lists the distinct bucket warnings of all responding peers. */
export function listBucketWarnings(clusterStatus: ClusterStatus): ReportedWarning[] {
  const all = new Map<string, ReportedWarning>();
  for (const { name, status } of listRespondingPeers(clusterStatus)) {
    for (const warning of status.bucketWarnings ?? []) {
      const reported = getOrCreate(all, warning.message, () => ({ ...warning, peers: new Set<string>() }));
      reported.peers.add(name);
    }
  }
  return Array.from(all.values(), nameReporters);
}

/** In a report about the cluster, "this peer" would read as the peer that was asked. */
function nameReporters(warning: ReportedWarning): ReportedWarning {
  const { peers, message } = warning;
  const subject = `${formatList([...peers])} ${peers.size === 1 ? 'reaches' : 'reach'}`;
  return { ...warning, message: message.replace(/^this peer reaches/, () => subject) };
}

/**
 * Returns the buckets that the connected peer serves. It forwards requests for those that it does not hold.
 */
export function listOwnBuckets({ peers, self, placement = {} }: ClusterStatus): Map<string, BucketSummary> {
  const ownStatus = peers.find(({ id }) => id === self)?.status;
  const buckets = new Map(Object.entries(ownStatus?.buckets ?? {}));
  for (const [name, { policy, keys, access }] of Object.entries(placement)) {
    if (access === 'none') continue;
    const summaries = peers.map(({ status }) => status?.buckets[name]);
    const atHolder = summaries.find((reported) => reported !== undefined);
    const summary = buckets.get(name) ?? atHolder;
    buckets.set(name, { policy, hash: null, ...summary, keys });
  }
  return buckets;
}

/** Whether a peer may hold a bucket. That is unknown, and assumed, if the peer did not respond. */
const mayHold = ({ status }: ClusterPeer, bucket: string): boolean =>
  !status || Object.hasOwn(status.buckets, bucket);

/**
 * Whether every write to a bucket should reach a peer. A write to a sharded bucket reaches only some holders.
 */
export function isKnownTarget({ placement }: ClusterStatus, peer: ClusterPeer, bucket: string): boolean {
  const isSharded = typeof placement?.[bucket]?.shards === 'number';
  return !isSharded && mayHold(peer, bucket);
}

/** Returns how many peers a write to a bucket should reach. */
export function countHolders({ peers, placement }: ClusterStatus, bucket: string): number {
  const replicasPerShard = placement?.[bucket]?.replicas;
  return replicasPerShard ?? peers.filter((peer) => mayHold(peer, bucket)).length;
}
