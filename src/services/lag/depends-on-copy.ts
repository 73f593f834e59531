/** Decides which calls give a wrong result on a copy that lacks writes. */
import { namesKeys } from '../../contract/operations/operation-table.ts';
import type { Policy } from '../../model/policies/policy.ts';
import type { WaitingCall } from '../waiting-calls.ts';

/** Whether the call has no protection of its own. It is cheap enough for the path of a request. */
export function mayDependOnCopy({ operation: { traits }, options }: WaitingCall): boolean {
  if (!traits) return false;
  // A stale call gives up the guarantee, and a linearizable read has its own barrier.
  if (options.consistency !== undefined) return false;
  if (namesKeys(traits) || traits.subject === 'prefix') return true;
  // `invalidate` also deletes the writes that arrive later.
  return traits.subject === 'range' && !traits.isWrite;
}

/** For a call that passes `mayDependOnCopy`: whether it is a read, or a write that depends on what its keys hold. */
export function dependsOnCopy(call: WaitingCall, policy: Policy): boolean {
  const { traits } = call.operation;
  // The leader checks the conditions, and a read has its barrier.
  if (!traits || policy.usesConsensus) return false;
  // `clear` deletes the keys that it finds in the local copy.
  if (!traits.isWrite || traits.subject === 'prefix') return true;
  if (traits.effect === 'renew' || policy.superseder === 'older' || hasCondition(call)) return true;
  // Without blind writes, a removal cancels only the writes that this peer has.
  return !policy.hasBlindWrites && removesValues(call);
}

interface BatchItem {
  readonly value?: unknown;
  readonly ifVersion?: unknown;
}

const listItems = ({ operation, args }: WaitingCall): readonly BatchItem[] =>
  operation.traits?.effect === 'batch' ? (args[0] as readonly BatchItem[]) : [];

function hasCondition(call: WaitingCall): boolean {
  const { ifVersion, min, idempotencyKey } = call.options;
  if (ifVersion !== undefined || min !== undefined || idempotencyKey !== undefined) return true;
  return listItems(call).some((item) => item.ifVersion !== undefined);
}

function removesValues(call: WaitingCall): boolean {
  const effect = call.operation.traits?.effect;
  if (effect === 'delete' || effect === 'removeMembers') return true;
  return listItems(call).some(({ value }) => value === null);
}
