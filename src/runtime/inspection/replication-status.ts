import type { ReplicationStatus } from '../../contract/schemas/status.ts';
import { CATALOG_BUCKET, TRUST_BUCKET } from '../../model/base/ids.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { Incarnation } from '../incarnation.ts';
import {
  buildBucketStatuses,
  findDeferredUntil,
  isCutOff,
  type ReplicationOptions,
} from './bucket-status.ts';
import { hasNoResponsiveLink, listUnreachableMembers } from './member-reach.ts';
import { describeGeneration, describeOverlay, listReplacedMembers } from './peer-list.ts';
import { describeRefusedBuckets, isInSync, listPeerLags } from './replication-lag.ts';

/** Builds the replication part of the status. */
export function buildReplicationStatus(
  { replica, failure, handle }: Incarnation,
  links: readonly Link[],
  options: ReplicationOptions,
): ReplicationStatus {
  const { core } = replica;
  const { ignoresLag = false } = options;
  // A peer that only has unresponsive links cannot determine whether it is in sync.
  const isIsolated = links.length > 0 && hasNoResponsiveLink(replica, links);
  const hasStopped = failure !== undefined || !core.isRecovered || isIsolated;
  const view = handle.closeReason ? undefined : core.view;
  const peers = listPeerLags(core, links, replica);
  const unreachable = ignoresLag ? [] : listUnreachableMembers(core, peers);
  const buckets = buildBucketStatuses(replica, { links, hasStopped, unreachable }, view, options);
  const isLinkInSync = (link: Link): boolean => {
    if (describeRefusedBuckets(link).refused) return false;
    return [TRUST_BUCKET, CATALOG_BUCKET].every((name) => {
      const bucket = core.buckets.get(name);
      return !bucket || isInSync(replica, bucket, link, ignoresLag);
    });
  };
  // A peer that holds no replicated bucket still replicates the catalog.
  const isReplicating = !hasStopped && !isCutOff(core, links) && unreachable.length === 0;
  const deferredUntil = findDeferredUntil(core);
  return {
    buckets,
    peers,
    inSync:
      isReplicating && Object.values(buckets).every((bucket) => bucket.inSync) && links.every(isLinkInSync),
    ...listReplacedMembers(core),
    ...describeOverlay(core, links, replica),
    ...describeGeneration(replica),
    ...(Object.keys(deferredUntil).length > 0 && { deferredUntil }),
  };
}
