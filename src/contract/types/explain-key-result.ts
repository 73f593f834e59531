import type { ExplainedWrite } from '../schemas/kv-replies.ts';
import type { KeyExplanation } from './options.ts';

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
export interface Explanation extends Omit<KeyExplanation, 'writes'> {
  /** The shard of the key, if the bucket is sharded. */
  readonly shard?: number;
  /** As in `KeyExplanation`, with the values as text. */
  readonly writes: readonly CurrentWrite[];
}
