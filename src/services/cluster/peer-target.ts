import { RumeurError } from '../../model/base/errors.js';
import { isId, type PeerId } from '../../model/base/ids.js';
import { isSameAddress, parsePeerUrl } from '../../model/base/addresses.js';
import type { PeerInfo } from '../../contract/schemas/status.js';
import { quote } from '../../contract/suggest.js';

/**
 * The peer that people name, by whatever `getPeers` shows of it: its id, its name, its url or its fingerprint.
 * @returns its id or, of one that was never met, its canonical url or its fingerprint
 * @throws RumeurError `ARGUMENT_INVALID` for what is none of these, and for a name that several have; `NOT_FOUND` for a name that nobody has
 */
export function resolvePeerTarget(
  given: string,
  self: { readonly id: PeerId; readonly name: string; readonly url: string },
  peers: readonly PeerInfo[],
): string {
  if (isId(given)) return given;
  const holder = peers.find(({ fingerprint }) => fingerprint === given);
  if (holder) return getPeerTarget(holder);
  const called = peers.filter(({ name }) => name === given);
  if (called.length > 1) {
    throw new RumeurError('ARGUMENT_INVALID', `several peers are called ${quote(given)}`, {
      hint: `name one by its id: ${called.map(getPeerTarget).join(', ')}`,
    });
  }
  if (called[0]) return getPeerTarget(called[0]);
  if (given === self.name) return self.id;
  if (PEER_NAME.test(given)) {
    const hint = 'getPeers lists those that are';
    throw new RumeurError('NOT_FOUND', `no peer is known as ${quote(given)}`, { hint });
  }
  const url = parsePeerUrl(given);
  const there = peers.find((peer) => peer.url === url);
  if (!there && isSameAddress(url, self.url)) return self.id;
  const near = there ?? peers.find((peer) => peer.url !== null && isSameAddress(url, peer.url));
  return near ? getPeerTarget(near) : url;
}

/** What cannot be an address, as that has a port. */
const PEER_NAME = /^(?!\d+$)[^\s/:]{1,64}$/;

export const getPeerTarget = ({ id, url, fingerprint }: PeerInfo): string => id ?? url ?? fingerprint ?? '';
