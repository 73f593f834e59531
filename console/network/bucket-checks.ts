import type { NamedBucketWarning } from '../../src/contract/schemas/buckets.js';
import type { ClusterStatus } from '../../src/contract/schemas/diagnostics.js';
import { getOrCreate } from '../../src/model/base/collections.js';
import { listRespondingPeers } from './peer-conditions.js';

export interface ReportedWarning extends NamedBucketWarning {
  /** The names of the peers that report the warning. */
  readonly peers: Set<string>;
}

/** Lists the distinct bucket warnings of all responding peers. */
export function listBucketWarnings(clusterStatus: ClusterStatus): ReportedWarning[] {
  const all = new Map<string, ReportedWarning>();
  for (const { name, status } of listRespondingPeers(clusterStatus))
    for (const warning of status.bucketWarnings ?? [])
      getOrCreate(all, warning.message, () => ({ ...warning, peers: new Set<string>() })).peers.add(name);
  return [...all.values()];
}
