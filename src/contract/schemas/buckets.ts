/* The replies of the operations that create, show, update and delete buckets. */
import * as z from 'zod';
import { COPY_STATES } from '../../model/placement/copy-state.ts';
import { count, type Infer, peerRef, policy } from './shared-reply-fields.ts';

export const bucketHolder = peerRef.extend({
  /** The peer's `zone` label; `null` if it has none. */
  zone: z.string().nullable(),
  /** Only a `serving` copy answers requests. `pending` means that the peer has not announced a copy yet. */
  state: z.enum(['pending', ...COPY_STATES]),
  /** False if the peer will drop its copy, or if it is a temporary peer, whose copy is never counted. */
  assigned: z.boolean(),
  /** False if the peer that replies suspects this peer, or knows that it is down. */
  reachable: z.boolean(),
});
/** A peer that holds, or will hold, a bucket or a shard. @interface */
export type BucketHolder = Infer<typeof bucketHolder>;

export const bucketWarning = z.strictObject({
  code: z.enum([
    'conflict',
    'no-matching-peer',
    'too-few-peers',
    'unavailable',
    'isolated',
    'config-differs',
  ]),
  message: z.string(),
  /** The remedy. */
  hint: z.string(),
});
/** A problem with the definition or the placement of a bucket. @interface */
export type BucketWarning = Infer<typeof bucketWarning>;

/** A warning in a status. `bucket` is the name under which the status shows the bucket. */
export const namedBucketWarning = bucketWarning.extend({ bucket: z.string() });
/** A problem of a named bucket. @interface */
export type NamedBucketWarning = Infer<typeof namedBucketWarning>;

export const bucketIdentity = z.strictObject({
  name: z.string(),
  /**
   * Distinguishes the definitions of one name. `<name>@<id>` selects this one wherever a name is expected.
   */
  id: z.string(),
  policy,
  /** Milliseconds since 1970; `null` for a bucket that only config files declare. */
  createdAt: z.number().nullable(),
});
/** Identifies one definition of a bucket. @interface */
export type BucketIdentity = Infer<typeof bucketIdentity>;

export const bucketDetails = bucketIdentity.extend({
  /** Increases with each update; 0 for a bucket that only config files declare. */
  revision: count,
  /** The label selectors. A holder must match one of them. An empty list selects every peer. */
  on: z.array(z.string()),
  /** Both are `null` unless the bucket is sharded. */
  shards: count.nullable(),
  replicas: count.nullable(),
  /** The TTL of the writes that name none, in milliseconds. Absent if they do not expire. */
  ttlMs: count.exactOptional(),
  /** The holders of each shard in order. An unsharded bucket has one item, whose `shard` is `null`. */
  placement: z.array(z.strictObject({ shard: count.nullable(), holders: z.array(bucketHolder) })),
  /** The other definitions of this name. While there are any, the plain name fails with `BUCKET_CONFLICT`. */
  conflicts: z.array(bucketIdentity),
  warnings: z.array(bucketWarning),
});
/** The definition and the holders of a bucket, as far as one peer knows. @interface */
export type BucketDetails = Infer<typeof bucketDetails>;

export const placementSummary = bucketDetails
  .pick({ policy: true, on: true, shards: true, replicas: true })
  .extend({
    /**
     * How this peer serves the bucket: from a copy of at least one shard, only by forwarding, or not at all.
     * With discovery off, a peer serves no bucket whose holders are not among its peers.
     */
    access: z.enum(['local', 'forwarded', 'none']),
    /**
     * The copies in the cluster, over all shards: how many should exist, how many of those are complete, and
     * how many others exist. `here` counts those of this peer. Data is moving while `complete` is less than
     * `assigned`.
     */
    copies: z.strictObject({ assigned: count, complete: count, surplus: count, here: count }),
  });
/** The placement of a bucket that has selectors or shards. @interface */
export type PlacementSummary = Infer<typeof placementSummary>;
