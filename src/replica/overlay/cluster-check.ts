/*
 * Keeps two unrelated clusters apart when one takes over an address of the other. See "Unrelated clusters" in
 * docs/internals/gossip.md.
 *
 * The verdict depends only on the two `hello` messages, so both ends reach it before they handle or send anything
 * else. A listener that accepted the link would spread the address of the dialler in its own cluster.
 */
import { crc32 } from 'node:zlib';
import type { PeerId } from '../../model/base/ids.ts';
import { MAX_KNOWN_PEER_HASHES } from '../../protocol/limits.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { Hello } from '../../protocol/messages.ts';
import { activeLinks, type ReplicaCore } from '../core/replica-core.ts';
import { reportsData } from './generation-check.ts';

interface KnownPeer {
  readonly peer: PeerId;
  readonly name: string;
  readonly url: string | null;
}

/** A peer that has lost its data directory returns with a new id, but with the same name and address. */
const hashPlace = ({ name, url }: KnownPeer): number[] => (url === null ? [] : [crc32(`${url} ${name}`)]);

/** Returns the fields of this peer's `hello` that `findUnrelatedCluster` compares. */
export function describeCluster(core: ReplicaCore, link: Link): Pick<Hello, 'knownPeers' | 'expectsMember'> {
  const expected = link.url === undefined ? undefined : findExpectedPeer(core, link.url);
  if (link.direction === 'out' && expected === undefined) return {};
  const hashes = new Set(expected === undefined ? [] : [crc32(expected)]);
  for (const known of listKnownPeers(core)) {
    if (known.peer === core.self.peer) continue;
    for (const hash of [crc32(known.peer), ...hashPlace(known)]) hashes.add(hash);
  }
  if (hashes.size === 0) return {};
  const knownPeers = [...hashes].slice(0, MAX_KNOWN_PEER_HASHES);
  return expected === undefined ? { knownPeers } : { knownPeers, expectsMember: true };
}

function findExpectedPeer({ addresses, members, self }: ReplicaCore, url: string): PeerId | undefined {
  const address = addresses.get(url);
  // After `addPeer`, the operator wants the peer at that address, whichever it is.
  if (!address || address.record.readmits) return undefined;
  // The record has no id if the neighbour has always dialled first.
  const member = members.listActive().find((known) => known.url === url && known.peer !== self.peer);
  return address.record.id ?? address.claimedBy?.peer ?? member?.peer;
}

/** Yields the permanent peers that this peer knows, starting with those that most likely still run. */
function* listKnownPeers(core: ReplicaCore): Iterable<KnownPeer> {
  for (const { hello } of activeLinks(core)) {
    if (hello && !hello.temporary) yield hello;
  }
  yield* core.members.listActive();
  for (const { record } of core.addresses.active()) {
    const { id, name = '', url, temporary } = record;
    if (id !== undefined && !temporary) yield { peer: id, name, url };
  }
  yield* core.members.all();
}

/** Returns the reason to refuse the link, if the dialler has found a cluster that is unrelated to its own. */
export function findUnrelatedCluster(dialler: Hello, listener: Hello): string | undefined {
  // Peers that meet for the first time follow a config or `addPeer`.
  if (!dialler.expectsMember) return undefined;
  // A lone peer may be the former neighbour after the loss of its data. Protocol 18 lists no peers either.
  if (!listener.knownPeers) return undefined;
  // The generation identifies a rebuilt cluster.
  if (listener.generation) return undefined;
  const known = new Set([crc32(dialler.peer), ...(dialler.knownPeers ?? [])]);
  const found = [crc32(listener.peer), ...listener.knownPeers];
  // A default name depends on the port or the config file, so it identifies only a peer that has no data yet.
  if (!reportsData(listener)) found.push(...hashPlace(listener));
  if (found.some((hash) => known.has(hash))) return undefined;
  return (
    `${dialler.name} found ${listener.name} at the address of a former neighbour, and their clusters have no member in common; ` +
    `to merge the data and the members of both, run addPeer with that address at ${dialler.name}`
  );
}
