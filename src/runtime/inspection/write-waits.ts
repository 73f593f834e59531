import type { WriteWaits } from '../../contract/schemas/shared-reply-fields.ts';
import { isSystemBucket, type PeerId } from '../../model/base/ids.ts';
import type { Link } from '../../protocol/link-state.ts';
import { findLink, isHeardByNeighbour } from '../../replica/core/replica-core.ts';
import type { Replica } from '../../replica/replica.ts';
import { isInOtherZone } from '../../replica/waits/linked-holders.ts';

type SkipReason = WriteWaits['skipped'][number]['reason'];

/** Sorts the neighbours that hold a gossip bucket by whether a write waits for them by default. */
export function describeWriteWaits(replica: Replica, links: readonly Link[]): WriteWaits | undefined {
  const { core } = replica;
  if (core.isPartialView) return { awaited: [], skipped: [], isPartialView: true };
  const gossipBuckets = [...core.buckets.values()].filter(
    ({ name, policy }) => !isSystemBucket(name) && !policy.usesConsensus,
  );
  const awaited: string[] = [];
  const skipped: { name: string; reason: SkipReason }[] = [];
  for (const link of links) {
    if (!link.hello || !gossipBuckets.some(({ name }) => link.shared.has(name))) continue;
    const { name } = link.hello;
    const reason = findSkipReason(replica, link.hello.peer, link);
    if (reason) skipped.push({ name, reason });
    else awaited.push(name);
  }
  if (awaited.length + skipped.length === 0) return undefined;
  awaited.sort();
  skipped.sort((a, b) => a.name.localeCompare(b.name));
  const includesUnlinked = awaited.length > 0 && mayHaveUnlinkedHolders(replica);
  return { awaited, skipped, ...(includesUnlinked && { includesUnlinked }) };
}

function mayHaveUnlinkedHolders({ core }: Replica): boolean {
  // Temporary peers never link to each other.
  if (core.options.temporary) return true;
  const isUnlinked = (peer: PeerId): boolean => peer !== core.self.peer && !findLink(core, peer);
  return core.members.listActive().some(({ peer }) => isUnlinked(peer) && isHeardByNeighbour(core, peer));
}

function findSkipReason({ core, visibility }: Replica, peer: PeerId, link: Link): SkipReason | undefined {
  if (isInOtherZone(core, peer)) return 'otherZone';
  if (link.distance.isFar) return 'far';
  return visibility.isOutOfSync(peer) ? 'outOfSync' : undefined;
}
