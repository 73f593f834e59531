import type { ClientList } from '../../contract/schemas/clients.js';
import { compareClients, MAX_RECENT_CLEARS } from './client-table.js';
import { type ExpectedPeer, findMissing } from './lag-table.js';
import type { PeerResponse } from './response-collector.js';

/** Combines the clients that the peers have reported. */
export function mergeClients(
  responses: readonly PeerResponse[],
  expected: readonly ExpectedPeer[],
): ClientList {
  const clients: ClientList['clients'][number][] = [];
  const clears: ClientList['clears'][number][] = [];
  const silentPeers = findMissing(responses, expected).map(({ name, url, id }) => name ?? url ?? id);
  let total = 0;
  for (const { name: peer, callers } of responses) {
    if (!callers) {
      silentPeers.push(peer);
      continue;
    }
    total += callers.total;
    for (const client of callers.clients) clients.push({ peer, ...client });
    for (const clear of callers.clears) clears.push({ peer, ...clear });
  }
  clients.sort(compareClients);
  clears.sort((a, b) => b.at - a.at);
  return { total, clients, clears: clears.slice(0, MAX_RECENT_CLEARS), silentPeers };
}
