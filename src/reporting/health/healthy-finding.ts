import type { BucketSummary, ClusterStatus } from '../../contract/schemas/diagnostics.ts';
import { isConnectorsBucket } from '../../model/placement/stored-names.ts';
import { countsMembers } from '../../model/policies/policy.ts';
import { pluralize, sum } from '../format.ts';
import { listOwnBuckets } from './bucket-checks.ts';
import type { HealthFinding } from './health-finding.ts';
import { countMissingWrites, listRespondingPeers } from './peer-conditions.ts';

function describeContents(buckets: readonly BucketSummary[]): string {
  const keys = sum(buckets.filter(({ policy }) => !countsMembers(policy)).map((bucket) => bucket.keys));
  const members = sum(buckets.filter(({ policy }) => countsMembers(policy)).map((bucket) => bucket.keys));
  const memberNote = members > 0 ? ` and ${pluralize(members, 'set member')}` : '';
  return `${pluralize(keys, 'key')}${memberNote} in ${pluralize(buckets.length, 'bucket')}.`;
}

/** Returns the headline of a cluster in which no check has found anything. */
export function buildHealthyFinding(clusterStatus: ClusterStatus): HealthFinding {
  const up = listRespondingPeers(clusterStatus);
  const ownBuckets = [...listOwnBuckets(clusterStatus)];
  const buckets = ownBuckets.filter(([name]) => !isConnectorsBucket(name)).map(([, bucket]) => bucket);
  const hasWritesInTransit = up.some((peer) => countMissingWrites(peer) > 0);
  const contents = describeContents(buckets);
  if (up.length === 1) {
    return {
      state: 'idle',
      sentence: `${up[0]?.name} is running alone`,
      detail: `${contents} To replicate them, add this peer's address to another peer's config. In a secure cluster, invite the other peer.`,
    };
  }
  const isEmpty = buckets.every(({ keys }) => keys === 0);
  if (isEmpty && !hasWritesInTransit && clusterStatus.writes.length === 0) {
    return {
      state: 'idle',
      sentence: `${up.length} peers are running and have no data yet`,
      detail: 'Write a value and watch it reach the other peers.',
    };
  }
  const bucketLists = up.map(({ status }) => Object.keys(status.buckets).sort().join());
  const isPartial = clusterStatus.placement !== undefined || new Set(bucketLists).size > 1;
  const verdict = isPartial ? 'are in sync' : 'hold the same data';
  const all = up.length === 2 ? 'Both peers' : `All ${up.length} peers`;
  return {
    state: 'sync',
    // Check the write rate too. Under load, the peers occasionally have identical data
    // for a moment. Without the rate check, the headline would flicker between the two sentences below.
    sentence:
      hasWritesInTransit || clusterStatus.writesPerSecond >= 2
        ? `${all} are linked and keeping up with writes`
        : `${all} ${verdict}`,
    detail: contents,
  };
}
