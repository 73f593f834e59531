import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { isId, type PeerId } from '../../model/base/ids.ts';
import { isSameAddress } from '../../model/base/address-checks.ts';
import { parsePeerUrl } from '../../model/base/addresses.ts';
import type { PeerInfo } from '../../contract/schemas/status.ts';
import { quote } from '../../plumbing/did-you-mean.ts';

interface MemberName {
  readonly id: PeerId;
  readonly name: string;
  readonly isEvicted: boolean;
}

/**
 * Resolves the id, name, url or fingerprint of a peer, as `getPeers` shows them.
 * @param members the member table, which also has the evicted peers and those without a known address
 * @returns the peer id. If the peer has never been connected, its id is unknown, and the result is its
 *   canonical url or its fingerprint.
 * @throws RumeurError `ARGUMENT_INVALID` for malformed input or an ambiguous name; `NOT_FOUND` for an unknown
 *   name
 */
export function resolvePeerTarget(
  reference: string,
  self: { readonly id: PeerId; readonly name: string; readonly url: string },
  peers: readonly PeerInfo[],
  members: readonly MemberName[] = [],
): string {
  if (isId(reference)) return reference;
  const holder = peers.find(({ fingerprint }) => fingerprint === reference);
  if (holder) return getPeerTarget(holder);
  const sameName = peers.filter(({ name }) => name === reference);
  checkUnique(reference, sameName.map(getPeerTarget));
  if (sameName[0]) return getPeerTarget(sameName[0]);
  if (reference === self.name) return self.id;
  const member = findMember(reference, members);
  if (member) return member;
  if (isPeerName(reference)) {
    const hint = 'getPeers lists the known peers';
    throw new RumeurError('NOT_FOUND', `no peer is known as ${quote(reference)}`, { hint });
  }
  const url = parsePeerUrl(reference);
  const atUrl = peers.filter((peer) => peer.url === url).map(getPeerTarget);
  checkUnique(reference, atUrl);
  if (atUrl[0]) return atUrl[0];
  if (isSameAddress(url, self.url)) return self.id;
  const match = peers.find((peer) => peer.url !== null && isSameAddress(url, peer.url));
  return match ? getPeerTarget(match) : url;
}

/** Prefers a current member. Otherwise returns the evicted one whose record changed last. */
function findMember(name: string, members: readonly MemberName[]): PeerId | undefined {
  const named = members.filter((member) => member.name === name);
  const current = named.filter(({ isEvicted }) => !isEvicted).map(({ id }) => id);
  checkUnique(name, current);
  if (current.length > 0) return current[0];
  return named.at(-1)?.id;
}

/** @throws RumeurError `ARGUMENT_INVALID` if a name or address matches several peers */
export function checkUnique(name: string, targets: readonly string[]): void {
  if (targets.length <= 1) return;
  throw invalidArgument(
    `several peers are called ${quote(name)}`,
    `specify one by its id: ${targets.join(', ')}`,
  );
}

/** 1 to 64 characters, without whitespace, slashes and colons. */
const NAME_CHARACTERS = /^[^\s/:]{1,64}$/;
const PORT_NUMBER = /^\d+$/;

/** An address is never a peer name, because it is a port number or contains a colon. */
const isPeerName = (text: string): boolean => NAME_CHARACTERS.test(text) && !PORT_NUMBER.test(text);

export const getPeerTarget = ({ id, url, fingerprint }: PeerInfo): string => id ?? url ?? fingerprint ?? '';
