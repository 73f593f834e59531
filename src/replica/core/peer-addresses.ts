/*
 * An address does not identify a peer. Peers behind one router have the same source address, and peers on
 * different machines may advertise the same loopback or private address.
 */
import { isCanonicalUrl, isLoopbackUrl } from '../../model/base/address-checks.ts';
import { isId, type PeerId } from '../../model/base/ids.ts';
import type { AddressRecord, KnownAddress } from '../../protocol/address-book.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { MemberRecord } from '../../protocol/member-records.ts';
import { isReachableFrom } from './remote-host.ts';
import { activeLinks, findLink, isHeardByNeighbour, type ReplicaCore } from './replica-core.ts';

/** Returns the address of a neighbour, unless it may lead to another peer. */
export function findLinkUrl(core: ReplicaCore, link: Link): string | null {
  if (!link.hello?.url) return null;
  const { peer, url } = link.hello;
  if (link.url === url) return url;
  return isReachableFrom(link, url) && !isContested(core, url, peer) ? url : null;
}

/** Returns the address to report for a peer, or `null` if each known one may lead to another peer. */
export function findPeerUrl(core: ReplicaCore, peer: PeerId): string | null {
  if (peer === core.self.peer) return core.options.url;
  const link = findLink(core, peer);
  const claimed = link ? findLinkUrl(core, link) : findMemberUrl(core, peer);
  if (claimed !== null) return claimed;
  const address = [...core.addresses.active()].find(({ record }) => record.id === peer);
  return address?.record.url ?? null;
}

function findMemberUrl(core: ReplicaCore, peer: PeerId): string | null {
  const url = core.members.get(peer)?.url;
  if (!url || mayBeRemoteLoopback(core, url)) return null;
  return isContested(core, url, peer) ? null : url;
}

/** Whether another running peer has the same address, and no dial has decided between them. */
function isContested({ addresses, links, options }: ReplicaCore, url: string, peer: PeerId): boolean {
  const address = addresses.get(url);
  if (address?.isVerified && address.record.id === peer) return false;
  if (url === options.url) return true;
  return [...links.values()].some((link) => {
    if (link.closing || link.hello?.url !== url) return false;
    return link.hello.peer !== peer && isReachableFrom(link, url);
  });
}

/** A member record does not say on which machine its loopback address is valid. */
export function mayBeRemoteLoopback(core: ReplicaCore, url: string): boolean {
  if (!isCanonicalUrl(url) || !isLoopbackUrl(url)) return false;
  return activeLinks(core).some((link) => !isReachableFrom(link, url));
}

export const listSeeds = ({ addresses }: ReplicaCore): KnownAddress[] =>
  [...addresses.active()].filter(({ record }) => record.source !== 'gossip');

/** DNS lists a dual-stack host twice, but its peer may listen only on IPv4. */
export const mayBeUnusedIpv6 = (core: ReplicaCore, { source, url }: AddressRecord): boolean =>
  source === 'dns' && isIpv6(url) && hasIpv4FromDns(core);

const isIpv6 = (url: string): boolean => url.includes('[');

const hasIpv4FromDns = ({ addresses }: ReplicaCore): boolean =>
  [...addresses.active()].some(({ record }) => record.source === 'dns' && !isIpv6(record.url));

/** Resolves a peer id or canonical URL to a peer id, using the address book and the open links. */
export function resolvePeerId(core: ReplicaCore, target: string): PeerId | undefined {
  if (isId(target)) return target as PeerId;
  const storedId = core.addresses.get(target)?.record.id;
  if (storedId !== undefined) return storedId;
  const leadsToTarget = (link: Link): boolean => {
    if (link.url === target) return true;
    return link.hello?.url === target && findLinkUrl(core, link) !== null;
  };
  return [...core.links.values()].find(leadsToTarget)?.hello?.peer;
}

/**
 * Whether this peer or a neighbour seems to be `former`, restarted with a new id. It must advertise the same
 * address, or be the only running peer with that name and have no other address. Use the result only for advice.
 */
export function seemsReplaced(
  core: ReplicaCore,
  former: Pick<MemberRecord, 'peer' | 'name' | 'url'>,
): boolean {
  if (findLink(core, former.peer) || isHeardByNeighbour(core, former.peer)) return false;
  const links = activeLinks(core);
  const advertised = [core.options.url, ...links.map(({ advertisedUrl }) => advertisedUrl)];
  const { name, url } = former;
  if (url !== null && advertised.includes(url) && !mayBeRemoteLoopback(core, url)) return true;
  const running = [core.options, ...links.flatMap(({ hello }) => hello ?? [])];
  const [namesake, secondNamesake] = running.filter((peer) => peer.name === name);
  if (!namesake || secondNamesake) return false;
  return namesake.url === null || url === null || namesake.url === url;
}
