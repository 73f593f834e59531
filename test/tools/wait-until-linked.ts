import type { Peer } from '../../src/index.ts';
import { eventually } from './eventually.ts';

export const isLinked = async (peer: Peer, remote: Peer): Promise<boolean> =>
  (await peer.getPeers()).some(({ id, state }) => id === remote.id && state === 'connected');

/** The status is never in sync while a member is unreachable, so a comparison must decide then. */
async function isInSyncWithLivePeers(peer: Peer): Promise<boolean> {
  const { inSync, peers } = await peer.status();
  if (inSync) return true;
  const hasAbsentPeer = peers.some(({ state }) => state === 'down' || state === 'suspect');
  return hasAbsentPeer && (await peer.checkSync()).inSync;
}

/** Waits until the peers form a full mesh and are in sync. */
export const waitUntilLinked = (...peers: Peer[]): Promise<unknown> =>
  eventually(`${peers.map(({ name }) => name).join(', ')} are linked`, async () => {
    for (const peer of peers) {
      if (!(await isInSyncWithLivePeers(peer))) return false;
      for (const remote of peers) {
        if (peer !== remote && !(await isLinked(peer, remote))) return false;
      }
    }
    return true;
  });
