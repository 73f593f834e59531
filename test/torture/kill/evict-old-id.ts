import { eventually } from '../../tools/eventually.ts';
import type { TestPeer } from '../../tools/test-peer.ts';

/** Has `witness` evict the id that a peer had before it was wiped, so that no peer waits for that id. */
export async function evictOldId(witness: TestPeer, wiped: TestPeer, oldId: string): Promise<void> {
  const isLinked = async (): Promise<boolean> => {
    const peers = await witness.getPeers();
    return peers.some(({ id, state }) => id === wiped.id && state === 'connected');
  };
  await eventually(`${witness.name} knows the new ${wiped.name}`, isLinked, { everyMs: 50 });
  const { ok, error } = await witness.call('removePeer', oldId, { evict: true });
  if (ok) return;
  // If the peer lost its disk before it announced itself, the old id never became a member.
  if (error?.code === 'NOT_FOUND') return;
  throw new Error(`failed to evict ${oldId}: ${error?.message}`);
}
