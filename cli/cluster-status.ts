import { setTimeout as sleep } from 'node:timers/promises';
import {
  answering,
  isBehind,
  lackOf,
  conditionOf,
  groupsOf,
  namesById,
} from '../console/network/peer-conditions.js';
import { findingsOf } from '../console/network/health-checks.js';
import { type ClusterStatus, LAG_THRESHOLD_MS } from '../src/contract/types/diagnostics.js';
import type { Connection } from '../src/client/connection.js';
import { shownName } from './output.js';
import { table } from './format/table.js';

/** Queries all peers. If one lags, queries again after a second to rule out writes that are in transit. */
export async function fetchClusterStatus(client: Connection): Promise<ClusterStatus> {
  const query = async (): Promise<ClusterStatus> =>
    (await client.call('clusterStatus', {})).value as ClusterStatus;
  const first = await query();
  const isUnclear = answering(first).some((peer) => lackOf(peer) > 0 && !isBehind(peer));
  return isUnclear ? sleep(LAG_THRESHOLD_MS).then(query) : first;
}

/** Formats the problems of a cluster, the worst first, and a row for each peer. */
export function formatClusterStatus(clusterStatus: ClusterStatus): string {
  const [groups, names] = [groupsOf(clusterStatus), namesById(clusterStatus)];
  const rows = clusterStatus.peers.map((peer) => [
    peer.name,
    peer.url ?? '-',
    conditionOf(peer, clusterStatus, groups).note ?? 'in sync',
    peer.status?.links
      .map((link) => names.get(link.peer) ?? link.peer)
      .sort()
      .join(' ') ?? '-',
  ]);
  const sentences = findingsOf(clusterStatus).map(
    ({ sentence, hint }) => `${shownName(sentence)}\n${hint === undefined ? '' : `  ${shownName(hint)}\n`}`,
  );
  return `${sentences.join('')}\n${table(['name', 'url', 'state', 'links'], rows)}`;
}
