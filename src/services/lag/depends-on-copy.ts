/** Decides which calls give a wrong result on a copy that lacks writes. */
import { namesKeys } from '../../contract/operations/operation-table.ts';
import { getBucket } from '../../contract/shared-options.ts';
import type { RawWriteOp } from '../../model/write-op.ts';
import type { Engine } from '../../runtime/engine.ts';
import { isConditional } from '../decider/is-conditional.ts';
import type { WaitingCall } from '../waiting-calls.ts';

/** A first check, which is cheap enough for the path of a request. */
export function mayDependOnCopy({ operation: { traits }, options }: WaitingCall): boolean {
  if (!traits) return false;
  // A stale call gives up the guarantee, and a linearizable read has its own barrier.
  if (options.consistency !== undefined) return false;
  if (namesKeys(traits) || traits.subject === 'prefix') return true;
  // `invalidate` also deletes the writes that arrive later.
  return traits.subject === 'range' && !traits.isWrite;
}

/**
 * For a call that passes `mayDependOnCopy`: whether it is a read, or a write that depends on what its keys hold.
 * @throws `BUCKET_UNKNOWN`
 */
export function dependsOnCopy(call: WaitingCall, engine: Engine, isStarting: boolean): boolean {
  const { traits } = call.operation;
  const { policy } = engine.bucket(getBucket(call.options));
  // The leader checks the conditions, and a read has its barrier.
  if (!traits || policy.usesConsensus) return false;
  // `clear` deletes the keys that it finds in the local copy.
  if (!traits.isWrite || traits.subject === 'prefix') return true;
  if (traits.effect === 'renew' || traits.effect === 'patch' || isConditional(call, engine)) return true;
  // A `set` of a record changes the fields that differ from the copy.
  if (policy.mergesFields) return true;
  // An increment returns the sum. After a lag, its wait would slow down a busy counter.
  if (traits.effect === 'increment') return isStarting;
  // Without blind writes, a removal cancels only the writes that this peer has.
  const isRemoval = traits.effect === 'delete' || traits.effect === 'removeMembers';
  if (traits.effect !== 'batch') return isRemoval && !policy.hasBlindWrites;
  // The same rules apply to the ops of a batch, or of a part of a transaction.
  return (call.args[0] as readonly RawWriteOp[]).some((op) => {
    if ('increment' in op) return isStarting;
    if ('value' in op) return op.value === null && !policy.hasBlindWrites;
    return true;
  });
}
