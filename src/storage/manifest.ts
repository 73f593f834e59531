import { RumeurError } from '../model/base/errors.js';
import type { BucketName } from '../model/base/ids.js';
import type { ReplayResult } from './log/replay.js';
import type { StoreMetadata } from './metadata/store-metadata.js';

/**
 * The cluster name and bucket policies under which the data was written. These settings are fixed, because
 * changing them would alter the meaning of the stored data on all peers.
 */
export interface Manifest {
  readonly cluster: string;
  readonly buckets: Readonly<Record<string, { readonly policy: string }>>;
}

/** @throws RumeurError `CONFIG_INVALID` if the store has data that was written under a different manifest */
export function checkManifest(
  { state, quarantined }: ReplayResult,
  manifest: Manifest,
  directory: string,
): void {
  const { cluster: former, buckets } = state;
  // Quarantined segments of a corrupt log also count as stored data, because their writes must be recovered
  // under the original manifest.
  const hasSalvage = quarantined.length > 0;
  const hasData = hasSalvage || [...buckets.values()].some(({ vector }) => vector.size > 0);
  const isOtherCluster = former !== undefined && former !== manifest.cluster;
  if (hasData && isOtherCluster) {
    throw new RumeurError(
      'CONFIG_INVALID',
      `the cluster name in the config is '${manifest.cluster}', but the data in ${directory} belongs to cluster '${former}'`,
      {
        hint: 'restore the cluster name or use another dataDir, so that the data of two clusters is not mixed',
      },
    );
  }
  for (const [name, { policy }] of Object.entries(manifest.buckets)) {
    const stored = buckets.get(name as BucketName);
    if (stored?.policy === undefined) continue;
    if (stored.policy === policy) continue;
    // The policy of an empty bucket may change.
    if (stored.vector.size === 0 && !hasSalvage) continue;
    throw new RumeurError(
      'CONFIG_INVALID',
      `bucket '${name}' has the policy "${policy}" in the config, but its data in ${directory} was written with "${stored.policy}"`,
      {
        hint: 'restore the policy in the config. To change the policy, create a bucket with a new name, then move the data with the "export" and "import" commands',
      },
    );
  }
}

/** Stores the manifest in the metadata. The next checkpoint persists it. */
export function recordManifest(state: StoreMetadata, { cluster, buckets }: Manifest): void {
  state.cluster = cluster;
  for (const [name, { policy }] of Object.entries(buckets)) state.bucket(name as BucketName).policy = policy;
}
