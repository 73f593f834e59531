/** The options that a bucket handle adds to its calls. Peers store nothing about them. */
import type { OperationName } from '../contract/operations/operation-map.js';
import type { BucketDefaults } from '../contract/types/options.js';
import { invalidArgument } from '../model/base/errors.js';

const READS: ReadonlySet<OperationName> = new Set([
  'get',
  'entry',
  'getMany',
  'smembers',
  'keys',
  'entries',
  'explain',
]);
const WRITES: ReadonlySet<OperationName> = new Set(['set', 'setMany', 'batch', 'delete', 'incr']);
const NAMED_ACKS = /^(visible|majority|all|zones:[1-9]\d?)$/;

/** @throws `ARGUMENT_INVALID` */
export function parseDefaults({ acks, consistency }: BucketDefaults): BucketDefaults {
  const isValidAcks =
    typeof acks === 'number' ? Number.isInteger(acks) && acks > 0 : NAMED_ACKS.test(String(acks));
  if (acks !== undefined && !isValidAcks) {
    throw invalidArgument(
      'option "acks" must be a positive integer, "visible", "majority", "all" or "zones:<n>"',
    );
  }
  if (![undefined, 'linearizable', 'stale'].includes(consistency)) {
    throw invalidArgument('option "consistency" must be "linearizable" or "stale"');
  }
  return Object.freeze({ acks, consistency });
}

/** Returns the defaults that an operation can take. */
export function selectDefaults(
  name: OperationName,
  { acks, consistency }: BucketDefaults,
): BucketDefaults | undefined {
  if (consistency !== undefined && READS.has(name)) return { consistency };
  if (acks !== undefined && WRITES.has(name)) return { acks };
  if (acks === 'visible' && name === 'clear') return { acks };
  return undefined;
}
