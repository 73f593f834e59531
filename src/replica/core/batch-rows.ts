/** Converts the changed state of buckets to the rows of a `StoreBatch`. */
import { getOrCreate } from '../../model/base/collections.ts';
import type { WriterId } from '../../model/base/ids.ts';
import type { DroppedRow, RemovalChange, SyncTargetRow, VectorRow } from '../state/store-interface.ts';
import type { BucketState } from './bucket-state.ts';

export function markChanged(
  changed: Map<BucketState, Set<WriterId>>,
  bucket: BucketState,
  writerId: WriterId,
): void {
  getOrCreate(changed, bucket, () => new Set()).add(writerId);
}

export function buildVectorRows(
  changed: ReadonlyMap<BucketState, ReadonlySet<WriterId>>,
  field: 'vector' | 'gcWatermark',
): VectorRow[] {
  const rows: VectorRow[] = [];
  for (const [bucket, writerIds] of changed) {
    const vector = bucket[field];
    for (const writerId of writerIds) {
      rows.push({ bucket: bucket.name, writerId, intervals: vector.get(writerId) });
    }
  }
  return rows;
}

export const toDroppedRow = ({ name, droppedUpTo }: BucketState): DroppedRow => ({
  bucket: name,
  upTo: droppedUpTo,
});

export const toSyncTargetRow = ({ name, syncTarget }: BucketState): SyncTargetRow => ({
  bucket: name,
  target: syncTarget,
});

export const takeRemovalChange = ({ name, removals }: BucketState): RemovalChange => ({
  bucket: name,
  ...removals.takeChange(),
});
