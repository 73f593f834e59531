import { invalidArgument, type RumeurError } from '../../model/base/errors.ts';
import { CONNECTORS_BUCKET } from '../../model/base/ids.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import type { PolicyName } from '../../model/policies/policy.ts';
import { getPolicy } from '../../model/policies/get-policy.ts';

/**
 * Whether a bucket holds the state of connectors. An old copy of that state would repeat requests, such as a
 * pause, and move checkpoints back. All other control state is in internal buckets or under reserved keys.
 */
export const isControlBucket = (name: string, policy: PolicyName): boolean =>
  toUserName(name) === CONNECTORS_BUCKET && getPolicy(policy).usesConsensus;

export const createControlBucketError = (): RumeurError =>
  invalidArgument(
    `cannot restore '${CONNECTORS_BUCKET}', which holds the current state of the connectors`,
    'restore the source buckets: connectors deliver the restored values. `connector resync` copies everything again',
  );
