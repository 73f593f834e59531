import { RumeurError } from '../model/base/errors.ts';
import type { BucketName } from '../model/base/ids.ts';
import type { ConfigBucket } from '../model/placement/config-buckets.ts';
import { countSystemBuckets } from '../protocol/bucket-limits.ts';
import { MAX_BUCKETS } from '../protocol/limits.ts';
import type { ReplayResult } from './log/replay.ts';
import type { StoreMetadata } from './metadata/store-metadata.ts';

/**
 * The cluster name and bucket policies under which the data was written. These settings are fixed, because
 * changing them would alter the meaning of the stored data on all peers.
 */
export interface Manifest {
  readonly cluster: string;
  readonly buckets: Readonly<
    Record<string, Pick<ConfigBucket, 'on' | 'shards'> & { readonly policy: string }>
  >;
  /** Default: false. */
  readonly isSecure?: boolean;
}

/** @throws RumeurError `CONFIG_INVALID` if the store has data that was written under a different manifest, or too many buckets */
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
  checkBucketCount(state, manifest, directory);
}

/** The peer opens its stored copies beside the buckets of its config, and must list all of them to link. */
function checkBucketCount({ buckets }: StoreMetadata, manifest: Manifest, directory: string): void {
  const held = new Set<string>();
  for (const [name, { on = [], shards }] of Object.entries(manifest.buckets)) {
    const isPlain = on.length === 0 && shards === undefined;
    if (isPlain) held.add(name);
  }
  for (const [name, { copy }] of buckets) {
    if (copy?.state === 'dropped') held.delete(name);
    else if (copy) held.add(name);
  }
  const count = held.size + countSystemBuckets(manifest.isSecure === true);
  if (count <= MAX_BUCKETS) return;
  throw new RumeurError(
    'CONFIG_INVALID',
    `the config and the data in ${directory} have ${count} buckets and shards, but a peer holds at most ${MAX_BUCKETS}`,
    {
      hint: 'remove buckets from the config. To make room, start the peer and delete a bucket, or move it to other peers',
    },
  );
}

/** Stores the manifest in the metadata. The next checkpoint persists it. */
export function recordManifest(state: StoreMetadata, { cluster, buckets }: Manifest): void {
  state.cluster = cluster;
  for (const [name, { policy }] of Object.entries(buckets)) state.bucket(name as BucketName).policy = policy;
}
