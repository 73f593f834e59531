/** Finds the endpoints that serve a placed bucket. This module has no I/O, timers or clock. */
import type { PeerReport } from '../../contract/types/peer-report.js';
import type { CallRoute } from './call-route.js';

interface ReportingEndpoint {
  readonly report: Pick<PeerReport, 'copies'> | undefined;
}

/** Returns the report of one bucket. A bucket may have a name such as `constructor`. */
function getShards({ report }: ReportingEndpoint, bucket: string): string {
  const shards = report?.copies?.[bucket];
  return typeof shards === 'string' ? shards : '';
}

/** Lists the endpoints that can serve a call without forwarding it. A bucket that every peer holds has none. */
export function listHolders<E extends ReportingEndpoint>(
  endpoints: readonly E[],
  { bucket = '' }: Pick<CallRoute, 'bucket'>,
): E[] {
  return endpoints.filter((endpoint) => getShards(endpoint, bucket) !== '');
}

/** Whether `endpoint` serves a bucket that none of the `others` serves. */
export const isOnlyHolder = (endpoint: ReportingEndpoint, others: readonly ReportingEndpoint[]): boolean =>
  Object.keys(endpoint.report?.copies ?? {}).some((bucket) => listHolders(others, { bucket }).length === 0);
