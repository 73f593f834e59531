import { DEFAULT_BUCKET } from '../../model/base/ids.js';
import type { Reads } from '../../contract/types/rows.js';
import type { MaybePromise } from '../../contract/maybe-promise.js';
import type { Options } from '../../contract/shared-options.js';

/**
 * Runs `read` at once or, if it is linearizable, after a read barrier. The barrier transfers no values.
 * @param keys the keys that `read` accesses. A scan omits them.
 */
export const readWithConsistency = <T>(
  service: Reads,
  { consistency, bucket = DEFAULT_BUCKET }: Pick<Options, 'bucket' | 'consistency'>,
  read: () => MaybePromise<T>,
  keys?: readonly string[],
): MaybePromise<T> =>
  consistency === 'linearizable' ? service.readBarrier(bucket, keys).then(read) : read();
