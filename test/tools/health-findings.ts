import type { ClusterStatus } from '../../src/contract/schemas/diagnostics.ts';
import { runHealthChecks } from '../../src/reporting/health/health-checks.ts';

/** Codes that a busy test machine can cause at any time. */
export const DEPENDS_ON_LOAD = ['DISK_SLOW', 'EVENT_LOOP_BLOCKED', 'LINK_SLOW', 'PEER_STALLED'];

/** Runs the health checks without the measurements that cause the codes in `DEPENDS_ON_LOAD`. */
export function checkHealthIgnoringLoad(clusterStatus: ClusterStatus): ReturnType<typeof runHealthChecks> {
  const omitted = ['flushMs', 'eventLoop', 'keepsPausing', 'slowRttMs'];
  const text = JSON.stringify(clusterStatus, (key, value: unknown) =>
    omitted.includes(key) ? undefined : value,
  );
  return runHealthChecks(JSON.parse(text) as ClusterStatus);
}
