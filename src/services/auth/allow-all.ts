import { ALL_KEYS, CLUSTER, SOME_KEY } from '../../model/security/grant.js';
import type { BucketInfo } from '../../contract/types/status.js';
import type { Caller, Pass } from '../operation.js';

/** That of everybody at a peer with security off. */
export const FREE_PASS: Pass = {
  identity: { name: null, grants: ['admin *:*'], expiresAt: null },
  may: () => true,
  count: () => undefined,
  perform: (operation, caller, args, options) => operation.run(caller, args, options),
  watch: (begin) => begin(),
  told: (error) => error,
};

/** Whether somebody may know how peers and buckets are called, and how they are. */
export const seesCluster = (pass: Pass): boolean => pass.may('read', CLUSTER, ALL_KEYS);

/** The buckets in which a caller may do something; their counts only where he could count himself. */
export function bucketsFor({
  service,
  pass,
}: Pick<Caller, 'service' | 'pass'>): Record<string, Partial<BucketInfo>> {
  const shown = Object.entries(service.kv.buckets()).flatMap(
    ([name, info]): [string, Partial<BucketInfo>][] => {
      if (seesCluster(pass) || pass.may('read', name, ALL_KEYS)) return [[name, info]];
      const isHis = pass.may('read', name, SOME_KEY) || pass.may('write', name, SOME_KEY);
      return isHis ? [[name, { policy: info.policy }]] : [];
    },
  );
  return Object.fromEntries(shown);
}
