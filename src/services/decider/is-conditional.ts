import type { SpecWithTraits } from '../../contract/operations/operation-table.ts';
import { RETRY_KEY_PREFIX } from '../../contract/retry-key-prefix.ts';
import { getBucket, type Options } from '../../contract/shared-options.ts';
import type { Engine } from '../../runtime/engine.ts';

interface ParsedCall {
  readonly operation: Pick<SpecWithTraits, 'traits'>;
  readonly args: readonly unknown[];
  readonly options: Options;
}

/**
 * Whether a call is a write to a gossip bucket whose outcome depends on the writes of other peers, and whose caller
 * wants that checked for the whole cluster. Every write passes here, so it allocates nothing.
 * @throws `BUCKET_UNKNOWN`
 */
export function isConditional({ operation, args, options }: ParsedCall, engine: Engine): boolean {
  const effect = operation.traits?.effect;
  if (effect === undefined || options.consistency === 'stale') return false;
  // A recreation of an ephemeral key is judged by the version that it restores.
  if ('restores' in options && options.restores !== undefined) return false;
  const { policy } = engine.bucket(getBucket(options));
  if (policy.usesConsensus) return false;
  if (hasCondition(options)) return true;
  // A policy that merges fields loses no patch. Only a client's schema makes it depend on the others.
  const mayLosePatch = !policy.mergesFields;
  if (effect === 'patch') return mayLosePatch || 'base' in options;
  const isFirstWriteWins = policy.superseder === 'older';
  if (effect === 'put') return isFirstWriteWins;
  if (effect !== 'batch') return false;
  const ops = args[0] as readonly Options[];
  return isFirstWriteWins || ops.some(hasCondition) || (mayLosePatch && ops.some(isPatch));
}

const isPatch = (op: object): boolean => 'patch' in op;

function hasCondition({ ifVersion, min, max, idempotencyKey }: Options): boolean {
  if (ifVersion !== undefined || min !== undefined || max !== undefined) return true;
  return idempotencyKey !== undefined && !isRetryKey(idempotencyKey);
}

/** The authorizer puts the id of the caller in front of the key. */
const isRetryKey = (idempotencyKey: string): boolean => idempotencyKey.includes(RETRY_KEY_PREFIX);
