import type { ExplainedWrite, ReplacedWrite } from '../schemas/kv-replies.js';
import type { BucketPolicy } from './bucket-policy.js';

/** A write that has not been superseded. */
export interface CurrentWrite extends ExplainedWrite {
  /**
   * The value as JSON text; `null` for a delete or an expired value. For a counter, this is the subtotal
   * contributed by the author of this write.
   */
  readonly value: string | null;
  /** The size in bytes of a value that exceeds `maxValueBytes`. `value` is then empty. */
  readonly omitted?: number;
}

/** The current writes of a key, the writes that they replaced, and the origin of each write. */
export interface Explanation {
  readonly bucket: string;
  /** The shard of the key, if the bucket is sharded. */
  readonly shard?: number;
  readonly key: string;
  readonly policy: BucketPolicy;
  /**
   * The current writes, including deletes, in timestamp order. For a set, the writes of up to 100 members,
   * sorted by member. Empty for an unknown key.
   */
  readonly writes: readonly CurrentWrite[];
  /**
   * The last few writes that were replaced since this peer started, newest first. Empty if `explain` was
   * called on a whole set.
   * Above 1,000 overwrites per second in the bucket, the list is only a sample.
   */
  readonly replaced: readonly ReplacedWrite[];
  /** The causal context, in a `siblings` bucket. Pass it to a write to replace exactly these values. */
  readonly context?: string;
  /** Whether a set has more members than `writes` shows. */
  readonly more: boolean;
}
