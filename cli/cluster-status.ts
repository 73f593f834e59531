import { setTimeout as sleep } from 'node:timers/promises';
import {
  listRespondingPeers,
  isBehind,
  countMissingWrites,
  describeSoundPeer,
  getPeerCondition,
  findPartitions,
  getNamesById,
  sortByZone,
} from '../src/reporting/health/peer-conditions.ts';
import { formatCompleteUpTo } from '../src/reporting/format-completeness.ts';
import { runHealthChecks } from '../src/reporting/health/health-checks.ts';
import type { ClusterStatus, LinkSummary } from '../src/contract/schemas/diagnostics.ts';
import { LAG_THRESHOLD_MS } from '../src/contract/limits.ts';
import type { Connection } from '../src/client/connection.ts';
import { formatName } from './output.ts';
import { colors } from './format/colors.ts';
import { formatTable } from './format/table.ts';
import type { OptionsOf } from '../src/contract/operations/operation-map.ts';
import { chooseShownUrl } from '../src/model/base/address-checks.ts';

/** In a larger cluster, the table omits the peers that are in sync. */
const MAX_HEALTHY_ROWS = 16;
const SEVERITY_COLORS = { error: colors.red, warning: colors.yellow };

/**
 * Fetches the status of all peers. If a peer is missing writes that may simply be in transit, waits one
 * second and fetches the status again.
 */
export async function fetchClusterStatus(
  client: Connection,
  options: OptionsOf<'clusterStatus'> = {},
): Promise<ClusterStatus> {
  const query = async (): Promise<ClusterStatus> => {
    const { value } = await client.call('clusterStatus', options);
    const peers = value.peers.map((peer) =>
      peer.id === value.self && peer.url ? { ...peer, url: chooseShownUrl(peer.url, client.url) } : peer,
    );
    return { ...value, peers };
  };
  const first = await query();
  const mayBeInTransit = listRespondingPeers(first).some(
    (peer) => countMissingWrites(peer) > 0 && !isBehind(peer),
  );
  if (!mayBeInTransit) return first;
  await sleep(LAG_THRESHOLD_MS);
  return query();
}

/** Formats the cluster's problems, most severe first, followed by a table of the peers. */
export function formatClusterStatus(clusterStatus: ClusterStatus): string {
  const groups = findPartitions(clusterStatus);
  const names = getNamesById(clusterStatus);
  const hasZones = clusterStatus.peers.some(({ zone }) => zone);
  const zoneColumn = (cell: string): string[] => (hasZones ? [cell] : []);
  const hasMembers = clusterStatus.peers.some(({ completeUpTo }) => completeUpTo !== undefined);
  const timeColumn = (cell: string): string[] => (hasMembers ? [cell] : []);
  const formatLinks = (links: readonly LinkSummary[]): string => {
    const neighbours = links.map(({ peer }) => names.get(peer) ?? peer);
    return neighbours.sort().join(' ');
  };
  const peers = sortByZone(clusterStatus.peers).map((peer) => ({
    ...peer,
    note: getPeerCondition(peer, clusterStatus, groups).note,
  }));
  const showsAll = peers.length <= MAX_HEALTHY_ROWS;
  const shown = peers.filter(({ id, note }) => showsAll || note !== undefined || id === clusterStatus.self);
  const rows = shown.map((peer) => [
    peer.name,
    ...zoneColumn(peer.zone ?? '-'),
    peer.url ?? '-',
    peer.note ?? describeSoundPeer(clusterStatus),
    ...timeColumn(formatCompleteUpTo(peer.completeUpTo)),
    peer.status ? formatLinks(peer.status.links) : '-',
  ]);
  let report = '';
  for (const { severity, sentence, hint } of runHealthChecks(clusterStatus)) {
    const label = severity ? `${SEVERITY_COLORS[severity](severity)}: ` : '';
    report += `${label}${formatName(sentence)}\n`;
    if (hint !== undefined) report += `  ${formatName(hint)}\n`;
  }
  const head = ['name', ...zoneColumn('zone'), 'url', 'state', ...timeColumn('complete up to'), 'links'];
  const omitted = peers.length - shown.length;
  const footer =
    omitted > 0
      ? `and ${omitted} more, all ${describeSoundPeer(clusterStatus)} (--json lists every peer)\n`
      : '';
  const reasons = shown.flatMap(({ name, status }) =>
    status?.notReady === undefined ? [] : `${formatName(`${name} is not ready: ${status.notReady}`)}\n`,
  );
  return `${report}\n${formatTable(head, rows)}${footer}${reasons.join('')}`;
}
