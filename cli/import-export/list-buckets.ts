import { RumeurError } from '../../src/model/base/errors.js';
import { createConflictError } from '../../src/model/placement/conflict-error.js';
import { toUserName } from '../../src/model/placement/stored-names.js';
import {
  ALL_KEYS,
  CLUSTER,
  covers,
  EVERYWHERE,
  parseGrant,
  SOME_KEY,
} from '../../src/model/security/grant.js';
import type { Connection } from '../../src/client/connection.js';
import type { BucketListing } from '../../src/contract/operations/operation-map.js';

export type BucketSummaries = ReadonlyMap<string, BucketListing>;

/** Returns the buckets that the caller's token has a grant for. */
export async function listBuckets(client: Connection): Promise<BucketSummaries> {
  const { value } = await client.call('buckets', {});
  return new Map(Object.entries(value));
}

/**
 * Finds a bucket by its plain or qualified name. A listing has ids only during a conflict, so otherwise the
 * peer checks the id at the first request.
 * @throws RumeurError `BUCKET_UNKNOWN`, `BUCKET_CONFLICT`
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
  return value.grants
    .flatMap((text) => parseGrant(text) ?? [])
    .some((grant) => covers(grant, 'read', CLUSTER, ALL_KEYS) || covers(grant, 'read', EVERYWHERE, SOME_KEY));
}
