import { RumeurError } from '../../model/base/errors.js';
import { isId } from '../../model/base/ids.js';
import type { Link } from '../../protocol/link.js';
import { type ReplicaCore, resolvePeerId } from '../core/core.js';
import type { Turn } from '../core/turn.js';

/** @throws RumeurError `OVERLOADED` when no further address can be kept */
export function addPeer({ addresses }: ReplicaCore, turn: Turn, url: string): void {
  if (addresses.isFull && !addresses.get(url)) {
    const hint = 'remove peers that are gone, or raise limits.addresses';
    throw new RumeurError('OVERLOADED', 'no further address can be kept', { hint });
  }
  addresses.add(url);
  turn.log('info', 'peer-added', `added ${url}`);
}

/**
 * Forgets a peer and keeps it out, by address and by id.
 * @returns the links to it, which are to end; one without a HELLO yet is refused when that comes, as it tells the id to keep out
 * @throws RumeurError `NOT_FOUND`
 */
export function removePeer(core: ReplicaCore, turn: Turn, target: string): Link[] {
  const { addresses } = core;
  const id = resolvePeerId(core, target);
  const links = [...core.links.values()].filter(({ hello }) => hello && hello.peer === id);
  const isKnown = [...addresses.active()].some(
    ({ record }) => record.url === target || (id !== undefined && record.id === id),
  );
  if (!isKnown && links.length === 0) {
    const hint = 'getPeers lists those that are';
    throw new RumeurError('NOT_FOUND', `no peer is known as '${target}'`, { hint });
  }
  const urls = new Set<string>(isId(target) ? [] : [target]);
  for (const { url, hello } of links) {
    if (url !== undefined) urls.add(url);
    // What it says of itself counts unless somebody else answers there.
    const owner = addresses.get(hello?.url ?? '')?.record.id;
    if (hello?.url && (owner === undefined || owner === id)) urls.add(hello.url);
  }
  addresses.remove([...urls], id);
  turn.log('info', 'peer-removed', `removed ${target}`, { id });
  return links;
}
