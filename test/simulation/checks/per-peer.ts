import type { SimPeer } from '../../../simulator/sim-peer.ts';

/** Returns the peer's set, creating it if needed. */
export function getPeerSet(map: Map<SimPeer, Set<string>>, peer: SimPeer): Set<string> {
  let set = map.get(peer);
  if (!set) {
    set = new Set();
    map.set(peer, set);
  }
  return set;
}
