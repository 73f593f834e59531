import { ALL_KEYS, CLUSTER, SOME_KEY } from '../../model/security/grant.ts';
import type { ResolvedBucket } from '../placement/bucket-names.ts';
import type { Caller, AuthContext } from '../define-operation.ts';

/**
 * An auth context that allows everything. Used for calls to the embedded library, and for all clients when
 * security is off.
 */
export const ALLOW_ALL: AuthContext = {
  identity: { name: null, grants: ['admin *:*'], expiresAt: null },
  isAllowed: () => true,
  countRequest: () => undefined,
  watch: (startWatch) => startWatch(),
  redactError: (error) => error,
};

/** Whether the caller may see the names and state of all peers and buckets. */
export const canReadCluster = (auth: AuthContext): boolean => auth.isAllowed('read', CLUSTER, ALL_KEYS);

interface VisibleBucket {
  readonly bucket: ResolvedBucket;
  readonly mayCount: boolean;
}

/**
 * Lists the buckets that the caller may use. It may see a bucket's statistics only if it may read
 * the whole bucket or the cluster status.
 */
export function listVisibleBuckets(caller: Pick<Caller<'placement'>, 'services' | 'auth'>): VisibleBucket[] {
  const { services, auth } = caller;
  return services.placement.list().flatMap((bucket) => {
    const { name } = bucket;
    const mayCount = canReadCluster(auth) || auth.isAllowed('read', name, ALL_KEYS);
    const isAccessible = auth.isAllowed('read', name, SOME_KEY) || auth.isAllowed('write', name, SOME_KEY);
    return mayCount || isAccessible ? { bucket, mayCount } : [];
  });
}
