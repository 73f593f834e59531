import type { ClusterStatus } from '../../src/contract/schemas/diagnostics.ts';
import { formatDuration, formatNumber } from '../../src/reporting/format.ts';
import type { MapLink } from '../visualization/types.ts';
import { listRespondingPeers, getNamesById } from '../../src/reporting/health/peer-conditions.ts';

export interface NamedLink extends MapLink {
  readonly names: readonly [string, string];
  /** A short description of the link's state. */
  readonly note: string;
}

/**
 * Lists the links that the peers report, without duplicates. In a demo, also lists links that are cut or not
 * connected.
 */
export function listLinks(clusterStatus: ClusterStatus): NamedLink[] {
  const names = getNamesById(clusterStatus);
  const links = new Map<string, NamedLink>();
  const getLinkKey = (a: string, b: string): string => (a < b ? `${a} ${b}` : `${b} ${a}`);
  const put = (a: string, b: string, state: MapLink['state'], note: string): void => {
    const nameA = names.get(a);
    const nameB = names.get(b);
    if (nameA === undefined || nameB === undefined) return;
    links.set(getLinkKey(a, b), {
      ends: [a, b],
      names: [nameA, nameB],
      state,
      note,
      title: `${nameA} – ${nameB}: ${note}`,
    });
  };
  for (const { id, status } of listRespondingPeers(clusterStatus)) {
    for (const { peer, rttMs } of status.links) {
      if (links.has(getLinkKey(id, peer))) continue;
      const note = rttMs === null ? 'linked' : `${formatNumber(rttMs)} ms round trip`;
      put(id, peer, 'up', note);
    }
  }
  const findId = (name: string): string | undefined =>
    clusterStatus.peers.find((peer) => peer.name === name)?.id;
  for (const { ends, cut, delayMs } of clusterStatus.demo?.links ?? []) {
    const a = findId(ends[0]);
    const b = findId(ends[1]);
    if (a === undefined || b === undefined) continue;
    if (cut) put(a, b, 'cut', 'cut');
    else if (delayMs > 0) put(a, b, 'slow', `slowed by ${formatDuration(delayMs)}`);
    else if (!links.has(getLinkKey(a, b))) put(a, b, 'gone', 'not linked');
  }
  return [...links.values()];
}
