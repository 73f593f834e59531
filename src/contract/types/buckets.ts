import type { BucketPolicy } from './bucket-policy.ts';

/** The options of `createBucket`. */
export interface CreateBucketOptions {
  /** How concurrent writes to a key are resolved. Default: `lww`. It cannot be changed later. */
  readonly policy?: BucketPolicy | undefined;
  /**
   * Up to 64 label selectors, such as `shop=lyon`. The peers that match any of them hold the bucket. Default:
   * every peer.
   */
  readonly on?: readonly string[] | undefined;
  /**
   * Spreads the keys over 1 to 256 shards. The number cannot be changed later. Leader buckets cannot be
   * sharded.
   */
  readonly shards?: number | undefined;
  /** How many peers hold each shard, from 1 to 15. Default: 2. Requires `shards`. */
  readonly replicas?: number | undefined;
  /**
   * The default TTL in milliseconds: that of the later writes which name none. Stored keys keep their expiry.
   * `'never'` removes the default. Not for the policies `fww`, `siblings` and `set`.
   */
  readonly ttlMs?: number | 'never' | undefined;
  /** Leader buckets only: the number of voters. Default: 3. */
  readonly voters?: number | undefined;
  /** Leader buckets only: whether followers forward writes to the leader. Default: true. */
  readonly forward?: boolean | undefined;
}

/** The options of `updateBucket`. An omitted option keeps its value. */
export interface UpdateBucketOptions extends Pick<CreateBucketOptions, 'on' | 'replicas' | 'ttlMs'> {
  /** Removes all selectors, so that every peer matches. */
  readonly everywhere?: boolean | undefined;
  /**
   * Starts an empty copy of the bucket, or of each shard, that no member holds any more. Use it after you
   * have evicted all holders. Then restore the data from a backup.
   */
  readonly recover?: boolean | undefined;
  /**
   * With `recover`, confirms that the unreachable in-memory peers have stopped. One that still runs can grant
   * the locks of a leader bucket a second time.
   */
  readonly force?: boolean | undefined;
}

/** The options of `deleteBucket`. */
export interface DeleteBucketOptions {
  /** Makes the checks of a deletion, and deletes nothing. */
  readonly dryRun?: boolean | undefined;
  /** Deletes a leader bucket without asking its leader. Other buckets may then keep half of a transaction. */
  readonly force?: boolean | undefined;
}
