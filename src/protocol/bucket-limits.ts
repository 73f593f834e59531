/** The limits on buckets that both a config and a running cluster must keep. */
import { SYSTEM_BUCKETS } from '../model/base/ids.ts';
import { MAX_BUCKETS } from './limits.ts';

/**
 * The maximum number of unsharded buckets and shards in the catalog. The rest of `MAX_BUCKETS` is left for
 * config buckets, and for definitions that other peers create at the same time.
 */
export const MAX_DEFINED_BUCKETS = (MAX_BUCKETS * 3) / 4;

/** Tombstone collection reads every hold of a bucket in each of its turns. */
export const MAX_HOLDS_PER_BUCKET = 64;

/** Counts the internal buckets among the `MAX_BUCKETS` of a peer. Only a secure peer has trust records. */
export const countSystemBuckets = (isSecure: boolean): number => SYSTEM_BUCKETS.length - (isSecure ? 0 : 1);
