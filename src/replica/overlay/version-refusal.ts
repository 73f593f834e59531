/*
 * Decides which side of a version conflict is not ready. Only this peer's own dials count, so a stranger cannot
 * take it out of service. docs/guides/monitoring.md lists the rules.
 */
import type { KnownAddress } from '../../protocol/address-book.ts';
import type { Link } from '../../protocol/link-state.ts';
import { activeLinks, findLink, type ReplicaCore } from '../core/replica-core.ts';

export interface VersionRefusal {
  /** The addresses of the peers that have no protocol version in common with this peer. */
  readonly urls: readonly string[];
  /** Whether a running peer must stop serving too. Otherwise only a starting peer must wait. */
  readonly isOutnumbered: boolean;
}

/**
 * Notes that a dial has just failed because of the protocol version.
 * @param peer the id in the `hello`, unless this peer cannot decode that message
 */
export function markIncompatible({ addresses }: ReplicaCore, { url }: Link, peer?: string): void {
  const address = url === undefined ? undefined : addresses.get(url);
  if (!address?.lastFailure) return;
  const { record, lastFailure } = address;
  address.lastFailure = { ...lastFailure, incompatiblePeer: peer ?? record.id ?? record.url };
}

/** Returns the refusal, unless the peers with a common version are the majority. */
export function findVersionRefusal(core: ReplicaCore): VersionRefusal | undefined {
  const refusing = new Map<string, KnownAddress>();
  for (const address of core.addresses.active()) {
    const { record, lastFailure } = address;
    // A peer that has dialled in since then has a common version.
    if (lastFailure?.incompatiblePeer === undefined || (record.id && findLink(core, record.id))) continue;
    refusing.set(lastFailure.incompatiblePeer, address);
  }
  if (refusing.size === 0) return undefined;
  const ownSide = countOwnSide(core, [...refusing.values()]);
  if (refusing.size < ownSide) return undefined;
  // A peer with a new id may be empty, and unable to take over. A temporary peer serves only through others.
  const successors = [...refusing].filter(
    ([peer, { record }]) => peer === record.id || core.options.temporary,
  );
  return {
    urls: [...refusing.values()].map(({ record }) => record.url).sort(),
    isOutnumbered: successors.length > ownSide,
  };
}

/** Counts the permanent peers that replicate with this peer, including itself. */
function countOwnSide(core: ReplicaCore, refusing: readonly KnownAddress[]): number {
  const linked = activeLinks(core).flatMap(({ hello }) => (hello && !hello.temporary ? hello.peer : []));
  const peers = new Set(core.options.temporary ? linked : [core.self.peer, ...linked]);
  // Without a link, the member records say nothing about the present.
  if (linked.length === 0) return peers.size;
  // A partial view has too few links to show the size of its side.
  if (core.isPartialView) return Infinity;
  for (const { peer } of core.members.listActive()) {
    const isRefusing = refusing.some(({ record }) => record.id === peer);
    if (!isRefusing && !core.members.isDown(peer)) peers.add(peer);
  }
  return peers.size;
}
