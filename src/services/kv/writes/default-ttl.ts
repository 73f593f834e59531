import type { BucketName } from '../../../model/base/ids.ts';
import { NO_TTL } from '../../../model/base/time-units.ts';
import type { SetMembersOp } from '../../../model/consensus/leader-command-types.ts';
import { isInternalRecordKey } from '../../../model/idempotency-record-keys.ts';
import { BUCKET_TTL_FEATURE } from '../../../model/placement/bucket-ttl.ts';
import type { TransactionOp } from '../../../model/transactions/transaction-types.ts';
import type { RawWriteOp } from '../../../model/write-op.ts';
import type { Engine } from '../../../runtime/engine.ts';

type AnyOp = RawWriteOp | SetMembersOp | TransactionOp;

/**
 * Gives the bucket's default TTL to each op that names none. Every write of a client passes here, at the peer that
 * executes or coordinates it, after its own TTL has become `expiresAt`. A restore from a backup does not.
 * @returns `ops` itself if the bucket has no default
 * @throws RumeurError `INVALID_STATE` while a peer of the cluster would ignore the default
 */
export function applyDefaultTtl<T extends AnyOp>(
  engine: Engine,
  stored: string,
  ops: readonly T[],
): readonly T[] {
  const ttlMs = engine.placement.getDefaultTtl(stored as BucketName);
  if (ttlMs === undefined || !ops.some(takesDefault)) return ops;
  engine.inspector.requireUpgradedCluster(BUCKET_TTL_FEATURE);
  // With `NO_TTL`, a retry has the fingerprint of its first attempt, even if the default has changed since.
  const expiry = { ttlMs: NO_TTL, expiresAt: Math.ceil(engine.now() + ttlMs) };
  return ops.map((op) => (takesDefault(op) ? Object.assign({}, op, expiry) : op));
}

function takesDefault(op: AnyOp): boolean {
  if (op.ttlMs !== undefined || op.expiresAt !== undefined) return false;
  // An ephemeral key lasts as long as its owner.
  if ('owner' in op || isInternalRecordKey(op.key)) return false;
  if ('value' in op) return op.value !== null;
  if ('members' in op) return op.areIn;
  // A patch keeps the expiry of its value.
  return 'increment' in op || 'touch' in op;
}
