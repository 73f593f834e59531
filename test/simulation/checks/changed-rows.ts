import type { StoreBatch, VectorMerge, VectorRow } from '../../../src/replica/state/store-interface.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';

/** Lists the rows of the vectors or GC watermarks that a batch changes, including those of its merges. */
export function listChangedRows(
  peer: SimPeer,
  batch: StoreBatch | undefined,
  target: VectorMerge['into'],
): readonly VectorRow[] {
  if (!batch) return [];
  const rows = [...(target === 'vector' ? batch.vectors : batch.gcWatermarks)];
  for (const { bucket, into, dots } of batch.merges ?? []) {
    if (into !== target) continue;
    const current = peer.getBucket(bucket)[into];
    dots.forEach((_, writerId) => rows.push({ bucket, writerId, intervals: current.get(writerId) }));
  }
  return rows;
}
