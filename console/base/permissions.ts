import { ALL_KEYS, covers, EVERYWHERE, parseGrant, SOME_KEY } from '../../src/model/security/grant.ts';
import { isConnectorsBucket, toUserName } from '../../src/model/placement/stored-names.ts';

/** What the console offers to a caller. The peer still checks each call. */
export interface Permissions {
  readonly isAdmin: boolean;
  /** Without a key: whether the caller may write any key of the bucket. */
  readonly mayWrite: (bucket: string, key?: string) => boolean;
}

/** @param texts the grants that `whoami` returns */
export function toPermissions(texts: readonly string[]): Permissions {
  const grants = texts.flatMap((text) => parseGrant(text) ?? []);
  return {
    isAdmin: grants.some((grant) => covers(grant, 'admin', EVERYWHERE, ALL_KEYS)),
    mayWrite(bucket, key) {
      const access = isConnectorsBucket(bucket) ? 'admin' : 'write';
      return grants.some((grant) => covers(grant, access, toUserName(bucket), key ?? SOME_KEY));
    },
  };
}
