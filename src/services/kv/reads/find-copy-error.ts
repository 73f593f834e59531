import type { RumeurError } from '../../../model/base/errors.ts';
import type { BucketName } from '../../../model/base/ids.ts';
import { createNotServingError } from '../../../model/placement/not-serving-error.ts';
import type { Engine } from '../../../runtime/engine.ts';

/**
 * Returns an error unless this peer's copy of a stored bucket serves clients. A read must check this again
 * after each `await`, because a copy that was dropped in the meantime would appear to be empty.
 */
export function findCopyError({ placement }: Engine, bucket: BucketName): RumeurError | undefined {
  return placement.getCopyState(bucket) === 'serving'
    ? undefined
    : createNotServingError(placement.catalog, bucket);
}
