import { RumeurError } from '../model/base/errors.ts';
import type { Config } from '../config/config.ts';

/** Data directories and ports of the peers that are open in this process. */
export const OPEN_RESOURCES = new Set<string>();

/**
 * Registers a peer as open in this process. A second attempt to open the same peer then fails with a clear
 * error, instead of a confusing error about a lock or a port.
 * @returns a function that unregisters the peer
 * @throws RumeurError `IN_USE`
 */
export function registerInstance({ storage, dataDir, port }: Config): () => void {
  const resources: string[] = [];
  if (storage !== 'memory') resources.push(dataDir);
  if (port !== 0) resources.push(`port ${port}`);
  const taken = resources.find((resource) => OPEN_RESOURCES.has(resource));
  if (taken !== undefined) {
    throw new RumeurError('IN_USE', `this peer is already open in this process: ${taken} is in use`, {
      hint: 'use the Peer that is open, or close it first. A second peer needs its own port and dataDir, or port: 0 and storage: "memory". To share one peer, as after a hot reload, call openShared() everywhere',
    });
  }
  for (const resource of resources) OPEN_RESOURCES.add(resource);
  return () => resources.forEach((resource) => OPEN_RESOURCES.delete(resource));
}
