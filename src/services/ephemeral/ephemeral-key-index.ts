import type { BucketName } from '../../model/base/ids.ts';
import type { Owner } from '../../model/entry-metadata.ts';
import type { Version } from '../../model/renewals-and-invalidations.ts';

/** A key whose stored value is ephemeral and has not expired. */
export interface EphemeralKey {
  readonly bucket: BucketName;
  readonly key: string;
  readonly owner: Owner;
  readonly version: Version;
  /** The epoch in which the key was last hidden or shown. See `EphemeralService.epoch`. */
  changedIn: number;
}

/** Indexes the ephemeral keys in the store by bucket and by host. */
export class EphemeralKeyIndex {
  readonly #byBucket = new Map<BucketName, Map<string, EphemeralKey>>();
  readonly #byHost = new Map<string, Set<EphemeralKey>>();

  inBucket(bucket: BucketName): ReadonlyMap<string, EphemeralKey> | undefined {
    return this.#byBucket.get(bucket);
  }

  /** Returns a copy, so the caller may change the index while it iterates. */
  listBucket(bucket: BucketName): EphemeralKey[] {
    const keys = this.#byBucket.get(bucket);
    return keys ? [...keys.values()] : [];
  }

  get byHost(): ReadonlyMap<string, ReadonlySet<EphemeralKey>> {
    return this.#byHost;
  }

  add(added: EphemeralKey): void {
    this.#byBucket.getOrInsertComputed(added.bucket, () => new Map()).set(added.key, added);
    const [host] = added.owner;
    this.#byHost.getOrInsertComputed(host, () => new Set()).add(added);
  }

  delete(removed: EphemeralKey): void {
    const [host] = removed.owner;
    const inBucket = this.#byBucket.get(removed.bucket);
    const ofHost = this.#byHost.get(host);
    inBucket?.delete(removed.key);
    ofHost?.delete(removed);
    if (inBucket?.size === 0) this.#byBucket.delete(removed.bucket);
    if (ofHost?.size === 0) this.#byHost.delete(host);
  }
}
