import { isInternalRecordKey } from '../../../model/idempotency-record-keys.ts';
import type { RawWriteOp } from '../../../model/write-op.ts';
import type { BucketState } from '../../../replica/core/bucket-state.ts';
import type { Engine } from '../../../runtime/engine.ts';

/**
 * A peer of 0.1.0 neither stores, relays nor backs up a bucket of records. While one is in the cluster, such a bucket
 * can be read and emptied, but takes no new values.
 * @throws RumeurError `INVALID_STATE`
 */
export function requireRecordSupport(
  engine: Engine,
  { policy }: BucketState,
  ops: readonly RawWriteOp[],
): void {
  if (!policy.mergesFields) return;
  const storesValue = ops.some((op) => 'value' in op && op.value !== null && !isInternalRecordKey(op.key));
  if (storesValue) engine.inspector.requireUpgradedCluster(`the policy '${policy.name}'`);
}
