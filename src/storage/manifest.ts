import { RumeurError } from '../model/base/errors.js';
import type { BucketName } from '../model/base/ids.js';
import type { ReplayResult } from './log/replay.js';
import type { StoreMetadata } from './metadata/store-metadata.js';

/**
 * The cluster name and bucket policies that the data was written under. Changing them would change the
 * meaning of the stored data on all peers.
 */
export interface Manifest {
  readonly cluster: string;
  readonly buckets: Readonly<Record<string, { readonly policy: string }>>;
}

/** @throws RumeurError `CONFIG_INVALID` where a store with data in it was under others */
export function checkManifest({ state, aside }: ReplayResult, manifest: Manifest, directory: string): void {
  const { cluster: former, buckets } = state;
  // What a damaged store held is to be put back: under the terms that it had.
  const hasSalvage = aside.length > 0;
  const hasData = hasSalvage || [...buckets.values()].some(({ vector }) => vector.size > 0);
  if (hasData && former !== undefined && former !== manifest.cluster) {
    throw new RumeurError(
      'CONFIG_INVALID',
      `the config says cluster '${manifest.cluster}', and the data in ${directory} belongs to cluster '${former}'`,
      { hint: 'set cluster back, or dataDir to another directory: the data of two clusters would be mixed' },
    );
  }
  for (const [name, { policy }] of Object.entries(manifest.buckets)) {
    const known = buckets.get(name as BucketName);
    if (known?.policy === undefined || known.policy === policy) continue;
    if (known.vector.size === 0 && !hasSalvage) continue;
    throw new RumeurError(
      'CONFIG_INVALID',
      `the config gives bucket '${name}' the policy "${policy}", and its data in ${directory} has "${known.policy}"`,
      {
        hint: 'set the policy back; for another one take a bucket of another name, and carry the data over with export and import',
      },
    );
  }
}

/** From now on the store has been under these. */
export function recordManifest(state: StoreMetadata, { cluster, buckets }: Manifest): void {
  state.cluster = cluster;
  for (const [name, { policy }] of Object.entries(buckets)) state.bucket(name as BucketName).policy = policy;
}
