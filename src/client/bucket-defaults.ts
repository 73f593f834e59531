/** The options that a bucket handle adds to its calls. Peers store nothing about them. */
import type { BucketDefaults } from '../contract/types/options.ts';
import { NAMED_ACKS } from '../model/base/acks.ts';
import { invalidArgument } from '../model/base/errors.ts';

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
