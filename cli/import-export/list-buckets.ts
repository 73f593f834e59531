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
import { createBucketFilter } from '../../src/model/base/wildcard-pattern.ts';
import { MAX_CATCH_UP_STEP_MS } from '../../src/contract/limits.ts';
import type { LackingPeer } from '../../src/contract/schemas/status.ts';
import type { BucketListing } from '../../src/contract/operations/operation-map.ts';

export type BucketSummaries = ReadonlyMap<string, BucketListing>;

/** Returns the buckets that the caller's token has a grant for. */
export async function listBuckets(client: Connection): Promise<BucketSummaries> {
  const { value } = await client.call('buckets', {});
  return new Map(Object.entries(value));
}

/** Like `listBuckets`, but the peer first fetches the writes of the others, and reports those that it may lack. */
export async function listCaughtUpBuckets(client: Connection, timeoutMs: number): Promise<BucketSummaries> {
  const withinMs = timeoutMs + 2 * MAX_CATCH_UP_STEP_MS;
  const { value } = await client.callWithin(withinMs, 'buckets', { catchUp: true });
  return new Map(Object.entries(value));
}

/** Lists each peer whose recent writes any of the buckets may lack. An unknown time wins. */
export function listLackingPeers(buckets: BucketSummaries): LackingPeer[] {
  const byId = new Map<string, LackingPeer>();
  for (const peer of buckets.values().flatMap(({ mayLack = [] }) => mayLack)) {
    if (!byId.has(peer.id) || peer.completeUpTo === null) byId.set(peer.id, peer);
  }
  return [...byId.values()];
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
  throw createUnknownError(buckets, `unknown bucket ${JSON.stringify(name)}`);
}

function createUnknownError(buckets: BucketSummaries, message: string): RumeurError {
  if ([...buckets.values()].some(({ notReady }) => notReady)) {
    return new RumeurError('CATCHING_UP', `${message}, and the peer is not ready`, {
      hint: 'retry, or use another peer',
    });
  }
  return new RumeurError('BUCKET_UNKNOWN', message, {
    hint: `the available buckets are ${[...buckets.keys()].join(', ')}`,
  });
}

export const isBucketPattern = (name = ''): boolean => name.includes('*');

/**
 * Selects buckets as a connector does: `*` matches any characters, and never the state of connectors.
 * @throws RumeurError `BUCKET_UNKNOWN` or `CATCHING_UP` if no bucket matches
 */
export function matchBuckets(buckets: BucketSummaries, pattern: string): BucketSummaries {
  const isSelected = createBucketFilter(pattern);
  const matches = [...buckets].filter(([name]) => isSelected(toUserName(name)));
  if (matches.length > 0) return new Map(matches);
  throw createUnknownError(buckets, `no bucket matches ${JSON.stringify(pattern)}`);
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
