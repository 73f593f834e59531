import type { ClientList } from '../../contract/schemas/clients.ts';
import { compareClients, MAX_RECENT_CLEARS } from './client-table.ts';
import type { ClientSource } from './client-usage.ts';
import { type ExpectedPeer, findMissing } from './lag-table.ts';
import type { PeerResponse } from './response-collector.ts';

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

/** Marks the connection of the caller. A caller without a port cannot be told apart from other clients. */
export function markCaller(
  clients: ClientList['clients'],
  ownName: string,
  caller: ClientSource | undefined,
): ClientList['clients'] {
  if (!caller?.port) return clients;
  return clients.map((client) => {
    const isSameSocket = client.address === caller.address && client.port === caller.port;
    return client.peer === ownName && isSameSocket ? { ...client, isCaller: true } : client;
  });
}
