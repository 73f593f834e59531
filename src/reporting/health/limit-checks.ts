import type { ClusterStatus } from '../../contract/schemas/diagnostics.ts';
import type { LimitWarning } from '../../contract/schemas/shared-reply-fields.ts';
import { listRespondingPeers } from './peer-conditions.ts';

interface NearLimit extends LimitWarning {
  /** The names of the peers that warn of the table. The numbers are those of the first. */
  readonly peers: string[];
}

/** Returns one warning for each table that is close to its limit at any peer, the fullest first. */
export function listNearLimits(clusterStatus: ClusterStatus): NearLimit[] {
  const reports = listRespondingPeers(clusterStatus).flatMap(({ name, status: { limitWarnings = [] } }) =>
    limitWarnings.map((warning) => ({ peer: name, warning })),
  );
  reports.sort((a, b) => b.warning.usage - a.warning.usage);
  const byTable = new Map<string, NearLimit>();
  for (const { peer, warning } of reports) {
    const known = byTable.get(warning.table);
    if (known) known.peers.push(peer);
    else byTable.set(warning.table, { ...warning, peers: [peer] });
  }
  return [...byTable.values()];
}
