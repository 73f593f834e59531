import { RumeurError } from '../../src/model/base/errors.ts';
import { createConflictError } from '../../src/model/placement/conflict-error.ts';
import { toUserName } from '../../src/model/placement/stored-names.ts';
import {
  ALL_KEYS,
  CLUSTER,
  covers,
  EVERYWHERE,
  parseGrant,
  SOME_KEY,
} from '../../src/model/security/grant.ts';
import type { Connection } from '../../src/client/connection.ts';
import type { BucketListing } from '../../src/contract/operations/operation-map.ts';

export type BucketSummaries = ReadonlyMap<string, BucketListing>;

/** Returns the buckets that the caller's token has a grant for. */
export async function listBuckets(client: Connection): Promise<BucketSummaries> {
  const { value } = await client.call('buckets', {});
  return new Map(Object.entries(value));
}

/**
 * Finds a bucket by `name` or by `name@id`. The listing contains ids only for conflicting definitions. Any
 * other id is ignored here, and the peer checks it at the first request.
 * @throws RumeurError `BUCKET_UNKNOWN`, `BUCKET_CONFLICT`, `CATCHING_UP`
 */
export function requireBucket(buckets: BucketSummaries, name: string): BucketListing {
  const found = buckets.get(name) ?? buckets.get(toUserName(name));
  if (found) return found;
  const qualifiedNames = [...buckets.keys()].filter((other) => toUserName(other) === name);
  if (qualifiedNames.length > 1) {
    const idOffset = `${name}@`.length;
    const definitions = qualifiedNames.map((qualified) => ({ name, id: qualified.slice(idOffset) }));
    throw createConflictError(name, definitions);
  }
  if ([...buckets.values()].some(({ notReady }) => notReady)) {
    throw new RumeurError(
      'CATCHING_UP',
      `the bucket ${JSON.stringify(name)} is unknown, and the peer is not ready`,
      {
        hint: 'retry, or use another peer',
      },
    );
  }
  throw new RumeurError('BUCKET_UNKNOWN', `unknown bucket ${JSON.stringify(name)}`, {
    hint: `the available buckets are ${[...buckets.keys()].join(', ')}`,
  });
}

/**
 * Whether `listBuckets` returns every bucket. A peer lists only the buckets that the caller's access token
 * may access.
 */
export async function canListAllBuckets(client: Connection): Promise<boolean> {
  const { value } = await client.call('whoami', {});
  const grants = value.grants.flatMap((text) => parseGrant(text) ?? []);
  const canReadCluster = grants.some((grant) => covers(grant, 'read', CLUSTER, ALL_KEYS));
  const canReadInEveryBucket = grants.some((grant) => covers(grant, 'read', EVERYWHERE, SOME_KEY));
  return canReadCluster || canReadInEveryBucket;
}
