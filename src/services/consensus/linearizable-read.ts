import { DEFAULT_BUCKET } from '../../model/base/ids.js';
import type { Reads } from '../../contract/types/rows.js';
import type { MaybePromise } from '../../contract/maybe-promise.js';

interface ConsistencyOptions {
  readonly bucket?: string | undefined;
  readonly consistency?: 'linearizable' | undefined;
}

/** Reads at once or, with `consistency`, when the leader has said how far this peer must be. No value travels for that. */
export const readWithConsistency = <T>(
  service: Reads,
  { consistency, bucket = DEFAULT_BUCKET }: ConsistencyOptions,
  read: () => MaybePromise<T>,
): MaybePromise<T> => (consistency === undefined ? read() : service.readBarrier(bucket).then(read));
