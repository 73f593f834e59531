import type { LackingPeer } from '../../contract/schemas/status.ts';
import { type BucketName, CATALOG_BUCKET } from '../../model/base/ids.ts';
import type { NamedPeer } from '../../protocol/messages.ts';
import type { Engine } from '../../runtime/engine.ts';
import { MAX_CATCH_UP_STEP_MS } from '../../contract/limits.ts';
import { listMissingWrites, listPeersAhead } from './missing-writes.ts';

/** Lists the peers whose writes may be missing from these stored buckets, sorted by name. */
export type LackingPeerLookup = (storedNames: readonly BucketName[]) => LackingPeer[];

/**
 * Asks all peers for their vectors, and waits a moment for the writes that the local copies lack. A peer that
 * does not answer, or whose writes do not arrive, is reported and causes no error.
 */
export async function catchUpWithCluster(engine: Engine): Promise<LackingPeerLookup> {
  const { inspector } = engine;
  const withinMs = MAX_CATCH_UP_STEP_MS;
  const { peers, silent } = await engine.request({
    kind: 'fetchVectors',
    scope: 'cluster',
    skipsSuspects: true,
    withinMs,
  });
  const catalog = inspector.listBuckets().filter(({ name }) => name === CATALOG_BUCKET);
  const target = listMissingWrites([...catalog, ...engine.buckets()], peers);
  if (target.length > 0) await engine.request({ kind: 'awaitCovered', target, withinMs });
  const answered = new Set(peers.map(({ peer }) => peer));
  // No record says which buckets such a peer holds.
  const silentGuests = silent.filter(({ peer }) => !inspector.hasMemberRecord(peer));
  return (storedNames) => {
    const copies = engine.buckets().filter(({ name }) => storedNames.includes(name));
    const absent = inspector.listPossibleHolders(storedNames).filter(({ peer }) => !answered.has(peer));
    const lacking = [...absent, ...silentGuests, ...listPeersAhead(copies, peers)];
    // The time says nothing about a copy that this peer does not hold.
    const isHeld = copies.length === storedNames.length;
    const describe = ({ peer, name }: NamedPeer): LackingPeer => {
      const { completeUpTo = null } = inspector.describeCompleteness(peer);
      return { id: peer, name, completeUpTo: isHeld ? completeUpTo : null };
    };
    return lacking.map(describe).sort((a, b) => a.name.localeCompare(b.name, 'en'));
  };
}
