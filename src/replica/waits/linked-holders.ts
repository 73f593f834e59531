import type { BucketName, PeerId } from '../../model/base/ids.ts';
import { isCrossZone, type Link } from '../../protocol/link-state.ts';
import type { NamedPeer } from '../../protocol/messages.ts';
import type { EventListeners } from '../core/component.ts';
import type { HolderScope } from '../core/inputs-and-effects.ts';
import { activeLinks, findLink, type ReplicaCore } from '../core/replica-core.ts';

export const getOwnZone = ({ placement, self }: ReplicaCore): string | undefined =>
  placement.getLabels(self.peer)['zone'];

/** A peer without a zone counts as part of every zone. */
export const isSameZone = (a: string | undefined, b: string | undefined): boolean =>
  a === undefined || b === undefined || a === b;

/** Whether a link or a member record shows that a peer is outside this peer's zone. */
export function isInOtherZone(core: ReplicaCore, peer: PeerId): boolean {
  const zone = findLink(core, peer)?.hello?.zone ?? core.placement.getLabels(peer)['zone'];
  return !isSameZone(zone, getOwnZone(core));
}

/** Lists the neighbours that replicate a bucket in a zone. */
export function listLinkedHolders(
  core: ReplicaCore,
  bucket: BucketName,
  zone: string | undefined,
): NamedPeer[] {
  const holders: NamedPeer[] = [];
  for (const { hello, shared } of activeLinks(core)) {
    if (hello && shared.has(bucket) && isSameZone(zone, hello.zone)) {
      holders.push({ peer: hello.peer, name: hello.name });
    }
  }
  return holders;
}

/** Whether a link may lead to a holder in a scope. A link counts during its handshake too. */
export function hasLinkIn({ links, isPartialView }: ReplicaCore, scope: HolderScope): boolean {
  if (links.size === 0) return false;
  if (scope !== 'near') return true;
  if (isPartialView) return false;
  for (const link of links.values()) {
    if (!link.distance.isFar && !isCrossZone(link)) return true;
  }
  return false;
}

/** Whether a neighbour is in another zone, or seems far. By default, its writes then do not wait for this peer. */
export const isDistant = (link: Link): boolean => link.distance.seemsFar || isCrossZone(link);

/** Lists the neighbours whose link is far. */
export function listFarNeighbours(core: ReplicaCore): PeerId[] {
  return activeLinks(core).flatMap(({ hello, distance }) => (hello && distance.isFar ? hello.peer : []));
}

/** Returns listeners for the events after which these lists may differ. */
export const listenToLinkChanges = (listener: () => void): EventListeners => ({
  linked: listener,
  unlinked: listener,
  resumed: listener,
  shared: listener,
  unshared: listener,
  distanceChanged: listener,
});
