import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { isId, type PeerId } from '../../model/base/ids.ts';
import type { Link } from '../../protocol/link-state.ts';
import { findLinkUrl, resolvePeerId } from '../core/peer-addresses.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { RefusedPeer } from './refused-peers.ts';

/**
 * @param target an address, or the id of a removed peer
 * @throws RumeurError `LIMIT_REACHED` if the address book is full; `NOT_FOUND` for any other id
 */
export function addPeer({ addresses }: ReplicaCore, turn: Turn, target: string): void {
  if (isId(target)) {
    if (!addresses.isRemoved(null, target as PeerId)) {
      const hint = 'to add a new or evicted peer, pass its address as host:port';
      throw new RumeurError('NOT_FOUND', `no peer with the id '${target}' was removed here`, { hint });
    }
    addresses.readmit(target as PeerId);
  } else {
    if (addresses.isFull && !addresses.get(target)) {
      const hint = 'evict peers that are gone';
      throw new RumeurError('LIMIT_REACHED', 'the address book is full', { hint });
    }
    addresses.add(target);
  }
  turn.log('info', 'peer-added', `added ${target}`);
}

/**
 * Blocks the id of a peer, and stops dialling its addresses.
 * @returns the peer's links, which the caller must close. Links that are still in the handshake are not
 *   included, and are rejected when their `hello` arrives.
 * @throws RumeurError `NOT_FOUND`; `ARGUMENT_INVALID` for an address that several neighbours have
 */
export function removePeer(
  core: ReplicaCore,
  turn: Turn,
  target: string,
  refusedPeers: readonly RefusedPeer[],
): Link[] {
  const { addresses, members } = core;
  const id = resolvePeerId(core, target);
  if (id === undefined) checkNotShared(core, target);
  const links = [...core.links.values()].filter(({ hello }) => hello && hello.peer === id);
  const refused = refusedPeers.find((peer) => peer.id === id);
  const known = [...addresses.active()].filter(({ record, claimedBy }) => {
    if (record.url === target) return true;
    // The peer list shows a seed of another generation under the id that it has sent.
    if (record.id === undefined && record.url === refused?.url) return true;
    // The peer list shows an address without an id under the peer that has claimed it.
    return id !== undefined && (record.id ?? claimedBy?.peer) === id;
  });
  const member = members.listActive().find(({ peer }) => peer === id && !addresses.isRemoved(null, peer));
  if (known.length === 0 && links.length === 0 && !member) {
    const hint = 'getPeers lists the known peers';
    throw new RumeurError('NOT_FOUND', `unknown peer '${target}'`, { hint });
  }
  const urls = new Set(known.map(({ record }) => record.url));
  for (const link of links) {
    if (link.url !== undefined) urls.add(link.url);
    const url = findLinkUrl(core, link);
    if (url !== null && resolvePeerId(core, url) === id) urls.add(url);
  }
  // A removed address holds the id of an earlier removal, which must stay in force.
  const urlsToBlock = [...urls].filter((url) => !addresses.get(url)?.record.removed);
  addresses.remove(urlsToBlock, id, links[0]?.hello?.name ?? member?.name);
  turn.log('info', 'peer-removed', `removed ${target}`, { id });
  return links;
}

function checkNotShared(core: ReplicaCore, url: string): void {
  const ids = activeLinks(core).flatMap(({ hello }) => (hello?.url === url ? hello.peer : []));
  if (ids.length <= 1) return;
  throw invalidArgument(`several peers have the address ${url}`, `specify one by its id: ${ids.join(', ')}`);
}
