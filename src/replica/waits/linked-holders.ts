import type { BucketName } from '../../model/base/ids.ts';
import type { NamedPeer } from '../../protocol/messages.ts';
import type { EventListeners } from '../core/component.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';

export const getOwnZone = ({ placement, self }: ReplicaCore): string | undefined =>
  placement.getLabels(self.peer)['zone'];

/** A peer without a zone counts as part of every zone. */
export const isSameZone = (a: string | undefined, b: string | undefined): boolean =>
  a === undefined || b === undefined || a === b;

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

/** Returns listeners for the events after which `listLinkedHolders` may have another result. */
export const listenToLinkChanges = (listener: () => void): EventListeners => ({
  linked: listener,
  unlinked: listener,
  resumed: listener,
  shared: listener,
  unshared: listener,
});
