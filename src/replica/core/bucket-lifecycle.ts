/**
 * Opens and closes stored buckets while the replica runs. Only these functions change `ReplicaCore.buckets`
 * and `BucketState.copy`, because the components and the neighbours must learn of each change.
 *
 * The functions change only the in-memory state. The caller persists the change in the same turn. It must not
 * call them from an event listener, because the component that emitted the event may still use the bucket.
 */
import type { CopyState } from '../../model/placement/copy-state.ts';
import type { BucketState } from './bucket-state.ts';
import type { ReplicaCore } from './replica-core.ts';
import type { Turn } from './turn.ts';

/** Starts to replicate a bucket. The caller creates it with `openBucket`, and sets its `copy` first. */
export function addBucket(core: ReplicaCore, turn: Turn, bucket: BucketState): void {
  core.buckets.set(bucket.name, bucket);
  turn.emit({ kind: 'bucketOpened', bucket });
}

/** Stops replicating a bucket. A later turn may add a new bucket with the same name. */
export function removeBucket(core: ReplicaCore, turn: Turn, bucket: BucketState): void {
  core.buckets.delete(bucket.name);
  turn.emit({ kind: 'bucketClosed', bucket });
}

export function setCopyState(turn: Turn, bucket: BucketState, copy: CopyState): void {
  if (bucket.copy === copy) return;
  bucket.copy = copy;
  turn.emit({ kind: 'copyChanged', bucket });
}
