import type { Peer } from '../../src/index.ts';
import { eventually } from './eventually.ts';

export const isLinked = async (peer: Peer, remote: Peer): Promise<boolean> =>
  (await peer.getPeers()).some(({ id, state }) => id === remote.id && state === 'connected');

/** Waits until the peers form a full mesh and are in sync. */
export const waitUntilLinked = (...peers: Peer[]): Promise<unknown> =>
  eventually(`${peers.map(({ name }) => name).join(', ')} are linked`, async () => {
    for (const peer of peers) {
      if (!(await peer.status()).inSync) return false;
      for (const remote of peers) {
        if (peer !== remote && !(await isLinked(peer, remote))) return false;
      }
    }
    return true;
  });
