/** Enforces a `ReplayCondition`. Only the peer knows where a write runs, because a client's probe may be stale. */
import { CONDITION_NOT_MET, type ReplayCondition } from '../../contract/client-handshake.ts';
import { getTextOption } from '../../contract/operations/call-keys.ts';
import { getBucket, type Options } from '../../contract/shared-options.ts';
import { RumeurError } from '../../model/base/errors.ts';
import type { Operation } from '../define-operation.ts';
import type { PlacementService } from './placement-service.ts';

/** The options of a call in the router. A client cannot set `staysLocal`, which forbids forwarding. */
export type RoutingOptions = Options & { readonly staysLocal?: true };

export const createUnsafeReplayError = (): RumeurError =>
  new RumeurError(
    'UNSUPPORTED_BY_POLICY',
    'the bucket has no leader, and two attempts of this write could run at different holders',
    { hint: 'read the current state, or use a leader bucket', details: CONDITION_NOT_MET },
  );

/** The buckets of a transaction are all of one kind, so its first item determines that kind. */
function findBucket({ resource }: Operation, [items]: readonly unknown[], options: Options): string {
  const first: unknown = resource === 'transaction' && Array.isArray(items) ? items[0] : undefined;
  return getTextOption(first, 'bucket') ?? getBucket(options);
}

/** Returns a variant of the operation that has no effect unless the condition holds. */
export function withReplayCondition(
  placement: PlacementService,
  operation: Operation,
  condition: ReplayCondition,
): Operation {
  const run: Operation['run'] = (caller, args, options) => {
    const { policy } = placement.resolve(findBucket(operation, args, options));
    // The leader recognizes an earlier attempt, whichever peer received it.
    if (policy.usesConsensus) return operation.run(caller, args, options);
    if (condition === 'leader') throw createUnsafeReplayError();
    // The router checks this, because the copy can stop serving while the call waits.
    const local: RoutingOptions = { ...options, staysLocal: true };
    return operation.run(caller, args, local);
  };
  return { ...operation, run };
}
