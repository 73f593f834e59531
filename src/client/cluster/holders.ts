/** Finds the endpoints that serve a placed bucket. This module has no I/O, timers or clock. */
import { getKeyBucket, isTag } from '../../contract/operations/call-keys.ts';
import type { PeerReport } from '../../contract/types/peer-report.ts';
import { findShard } from '../../model/base/find-shard.ts';
import type { CallRoute } from './call-route.ts';

interface ReportingEndpoint {
  readonly report: Pick<PeerReport, 'copies'> | undefined;
}

/**
 * Returns one character for each shard of a bucket, which is `1` if the endpoint serves it. The type check
 * excludes inherited properties, because a bucket may be named `constructor`.
 */
function getShards({ report }: ReportingEndpoint, bucket: string): string {
  const shards = report?.copies?.[bucket];
  return typeof shards === 'string' ? shards : '';
}

/**
 * Lists the endpoints that serve the shard of a call's first key, or any shard if it names no key. The list
 * is empty for a bucket that every peer holds.
 */
export function listHolders<E extends ReportingEndpoint>(
  endpoints: readonly E[],
  { bucket = '', keys }: Pick<CallRoute, 'bucket' | 'keys'>,
): E[] {
  if (!endpoints.some((endpoint) => getShards(endpoint, bucket))) return [];
  const key = keys[0];
  let shard: number | undefined;
  return endpoints.filter((endpoint) => {
    const shards = getShards(endpoint, bucket);
    const anyShardSuffices = shards.length <= 1 || key === undefined;
    if (anyShardSuffices) return shards !== '';
    // Each key of a route starts with its bucket and a space.
    shard ??= findShard(key.slice(bucket.length + 1), shards.length);
    return shards[shard] === '1';
  });
}

/**
 * Lists the endpoints that serve every placed key of a transaction, as one in gossip buckets requires. If there is
 * none, it lists the holders of the first key.
 */
export function listCommonHolders<E extends ReportingEndpoint>(
  endpoints: readonly E[],
  route: CallRoute,
): E[] {
  let common = [...endpoints];
  for (const key of route.keys) {
    if (isTag(key)) continue;
    const holders = listHolders(endpoints, { bucket: getKeyBucket(key), keys: [key] });
    if (holders.length > 0) common = common.filter((endpoint) => holders.includes(endpoint));
  }
  const isNarrowed = common.length > 0 && common.length < endpoints.length;
  return isNarrowed ? common : listHolders(endpoints, route);
}

/** Whether `endpoint` serves a bucket that none of the `others` serves. */
export function isOnlyHolder(endpoint: ReportingEndpoint, others: readonly ReportingEndpoint[]): boolean {
  const buckets = Object.keys(endpoint.report?.copies ?? {});
  return buckets.some((bucket) => {
    const otherHolders = listHolders(others, { bucket, keys: [] });
    return otherHolders.length === 0;
  });
}
