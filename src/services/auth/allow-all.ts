import { ALL_KEYS, CLUSTER, SOME_KEY } from '../../model/security/grant.js';
import type { BucketInfo } from '../../contract/schemas/status.js';
import type { Caller, AuthContext } from '../define-operation.js';

/**
 * An auth context that allows everything. Used for calls to the embedded library, and for all clients when
 * security is off.
 */
export const ALLOW_ALL: AuthContext = {
  identity: { name: null, grants: ['admin *:*'], expiresAt: null },
  isAllowed: () => true,
  countRequest: () => undefined,
  perform: (operation, caller, args, options) => operation.run(caller, args, options),
  watch: (startWatch) => startWatch(),
  redactError: (error) => error,
};

/** Whether the caller may see the names and state of all peers and buckets. */
export const canReadCluster = (auth: AuthContext): boolean => auth.isAllowed('read', CLUSTER, ALL_KEYS);

/**
 * Lists the buckets that the caller may use. A bucket's statistics are included only if the caller may read
 * the whole bucket or the cluster status.
 */
export function listVisibleBuckets({
  service,
  auth,
}: Pick<Caller, 'service' | 'auth'>): Record<string, Partial<BucketInfo>> {
  const copies = service.kv.buckets();
  const shown = service.placement.list().flatMap((bucket): [string, Partial<BucketInfo>][] => {
    const { name, label, policy, stored } = bucket;
    const unmeasured = { policy: policy.name };
    if (canReadCluster(auth) || auth.isAllowed('read', name, ALL_KEYS))
      return [[label, stored.map((one) => copies[one])[0] ?? unmeasured]];
    const isAccessible = auth.isAllowed('read', name, SOME_KEY) || auth.isAllowed('write', name, SOME_KEY);
    return isAccessible ? [[label, unmeasured]] : [];
  });
  return Object.fromEntries(shown);
}
