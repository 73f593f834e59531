import { isId, type PeerId } from '../../model/base/ids.ts';
import {
  explainGenerationMismatch,
  explainIndirectPeer,
  isRefusal,
  type LinkFailure,
} from '../../model/links/link-failure.ts';
import { explainLastFailure } from '../../replica/overlay/dialer.ts';
import type { KnownAddress } from '../../protocol/address-book.ts';
import type { Link } from '../../protocol/link-state.ts';
import { isHeardByNeighbour, type ReplicaCore } from '../../replica/core/replica-core.ts';
import type { Replica } from '../../replica/replica.ts';
import type { Liveness } from '../../replica/overlay/failure-detector.ts';
import type { MemberTable } from '../../replica/membership/member-table.ts';
import type { MemberRecord } from '../../protocol/member-records.ts';
import type { LinkOutcome, PeerInfo, PeerState, Status } from '../../contract/schemas/status.ts';
import { findLinkUrl, findPeerUrl, seemsReplaced } from '../../replica/core/peer-addresses.ts';
import { listOtherMembers } from './member-reach.ts';
import { isReachableFrom } from '../../replica/core/remote-host.ts';

/** A peer is reported as down after this many failed connection attempts. */
export const MAX_DIAL_FAILURES = 3;
/** A status lists at most this many replaced members. */
const MAX_REPLACED_MEMBERS = 16;
/** See `rankAddress`. */
const RANK_WEIGHTS = { inUse: 4, fromOperator: 2, announced: 1 };

/** The replica's knowledge of the other peers. */
export interface MembershipView {
  readonly liveness: Liveness;
  /** Whether the cluster is too large for a full mesh. */
  readonly isPartialView: boolean;
  readonly members: MemberTable;
}

/** `direct` omits the members of a small cluster to which this peer is not meant to link, because discovery is off. */
export type PeerScope = 'all' | 'direct';

/** Returns one row for each peer that is currently connected, or is disconnected but still known, in any order. */
export function listPeers(
  core: ReplicaCore,
  links: readonly Link[],
  membership: MembershipView,
  scope: PeerScope = 'all',
): PeerInfo[] {
  const byId = new Map(links.map((link) => [link.hello?.peer, link]));
  const rows: PeerInfo[] = [];
  const listed = new Set<PeerId>();
  // Collect the URLs of connected peers. If a remote peer opened the connection, its address record may have
  // no peer id yet. The loop below skips address records that have one of these URLs but no id, so that no
  // peer is listed twice.
  const linkedAt = new Set(links.flatMap(listLinkUrls));
  const ranked = Array.from(core.addresses.active(), (stored) => ({
    stored,
    rank: rankAddress(stored, byId, membership.members),
  }));
  ranked.sort((a, b) => b.rank - a.rank);
  const membersByUrl = new Map(membership.members.listActive().map((member) => [member.url, member]));
  for (const { stored } of ranked) {
    const { record } = stored;
    if (record.temporary) continue;
    // A partial view rarely dials an address, so it keeps the former one of a peer for minutes.
    if (core.isPartialView && !byId.has(record.id) && isOutdated(core, stored)) continue;
    if (record.id === undefined && linkedAt.has(record.url)) continue;
    const address = withPresumedPeer(core, stored, membersByUrl, byId);
    const { id } = address.record;
    // Several peers have claimed the address. It is not a seed, so it implies no further peer.
    if (id === undefined && record.source === 'gossip') continue;
    if (id !== undefined) {
      if (listed.has(id) || core.members.isBanned(id)) continue;
      listed.add(id);
    }
    const link = id === undefined ? undefined : byId.get(id);
    const row = describeAddress(core, address, link, membership);
    if (row.state === 'down' && isHearsay(address, membership.members)) continue;
    const failure = link ? undefined : findCurrentFailure(core, address, row);
    rows.push(failure ? { ...row, failure } : row);
  }
  for (const link of links) {
    if (!link.hello || listed.has(link.hello.peer)) continue;
    listed.add(link.hello.peer);
    rows.push(describeInboundLink(core, link, membership));
  }
  return [...rows, ...listUnaddressedMembers(core, links, listed, membership, scope)];
}

/** Whether only gossip names a peer that is not a member. It may have said goodbye before this peer could link. */
function isHearsay({ record, isVerified, claimedBy }: KnownAddress, members: MemberTable): boolean {
  if (record.source !== 'gossip' || isVerified || claimedBy) return false;
  return record.id !== undefined && members.get(record.id) === undefined;
}

function listLinkUrls(link: Link): (string | undefined)[] {
  const claimed = link.hello?.url;
  return claimed && isReachableFrom(link, claimed) ? [link.url, claimed] : [link.url];
}

function findCurrentFailure(
  core: ReplicaCore,
  address: KnownAddress,
  { state }: PeerInfo,
): LinkFailure | undefined {
  const failure = explainLastFailure(core, address);
  if (!failure || state !== 'alive' || isRefusal(failure)) return failure;
  // A partial view does not repeat the dial, and the peer may have restarted since.
  return core.isPartialView ? undefined : explainIndirectPeer(failure);
}

/** Whether the peer of a gossiped address announces another one. */
function isOutdated({ members }: ReplicaCore, { record: { id, url, source } }: KnownAddress): boolean {
  const announced = id && members.get(id)?.url;
  return source === 'gossip' && typeof announced === 'string' && announced !== url;
}

export const sortByUrl = <Row extends Pick<PeerInfo, 'url'>>(rows: readonly Row[]): Row[] =>
  rows.toSorted((a, b) => compareNaturally(a.url ?? '', b.url ?? ''));

/** Fills in the peer of an address. The record itself gets an id only after a successful dial. */
function withPresumedPeer(
  { self }: ReplicaCore,
  address: KnownAddress,
  membersByUrl: ReadonlyMap<string | null, MemberRecord>,
  linksByPeer: ReadonlyMap<PeerId | undefined, Link>,
): KnownAddress {
  const { record, claimedBy } = address;
  if (record.id !== undefined) return address;
  // An in-memory peer is not a member, so only its own report identifies it.
  const owner = membersByUrl.get(record.url) ?? claimedBy;
  if (!owner || owner.peer === self.peer) return address;
  // The peer is linked at another address.
  if (linksByPeer.has(owner.peer)) return address;
  return { ...address, record: { ...record, id: owner.peer, name: owner.name } };
}

/** Returns the result of the last attempt to link to an address or id, or `undefined` while there is none. */
export function findLinkOutcome(
  core: ReplicaCore,
  links: readonly Link[],
  url: string,
): LinkOutcome | undefined {
  const address = core.addresses.get(url);
  // The other peer can still reject a link after its `hello`. Only its first pong shows that it has not.
  const confirmed = links.filter(({ rttMs }) => rttMs !== null);
  const peer = isId(url) ? url : address?.record.id;
  const isConnected = confirmed.some((link) => link.hello?.peer === peer || findLinkUrl(core, link) === url);
  if (isConnected) return { connected: true };
  const failure = address && explainLastFailure(core, address);
  return failure && { connected: false, failure };
}

/** Cached, because `localeCompare` with options creates a collator for each comparison. */
let collator: Intl.Collator | undefined;

function compareNaturally(a: string, b: string): number {
  collator ??= new Intl.Collator('en', { numeric: true });
  return collator.compare(a, b);
}

/**
 * Ranks the addresses of one peer. The highest rank goes to the address that is used or advertised on the
 * open link to that peer. Addresses that an operator supplied come next, and addresses learned by gossip come
 * last. The address that the peer has announced wins a tie, because the peer may have left the others.
 */
function rankAddress(
  { record }: KnownAddress,
  links: ReadonlyMap<PeerId | undefined, Link>,
  members: MemberTable,
): number {
  const link = record.id === undefined ? undefined : links.get(record.id);
  const linkedUrl = link?.url ?? link?.hello?.url;
  let rank = 0;
  if (linkedUrl === record.url) rank += RANK_WEIGHTS.inUse;
  if (record.source !== 'gossip') rank += RANK_WEIGHTS.fromOperator;
  if (record.id && members.get(record.id)?.url === record.url) rank += RANK_WEIGHTS.announced;
  return rank;
}

function describeAddress(
  core: ReplicaCore,
  address: KnownAddress,
  link: Link | undefined,
  membership: MembershipView,
): PeerInfo {
  const { record } = address;
  const member = record.id && membership.members.get(record.id);
  return {
    url: record.url,
    id: record.id ?? null,
    name: link?.hello?.name ?? member?.name ?? record.name ?? null,
    state: link ? getLinkedState(link, membership) : getUnlinkedState(core, address, membership),
    rttMs: getRoundTripMs(link),
    direction: link?.direction ?? null,
    discoveredVia: record.source,
  };
}

/**
 * Returns the state of a peer that is not connected. The state comes from the failure detector's verdict if
 * there is one, then from the neighbours, and otherwise from the number of failed connection attempts.
 */
function getUnlinkedState(
  core: ReplicaCore,
  { record: { id }, failures, isVacant }: KnownAddress,
  { liveness, isPartialView, members }: MembershipView,
): PeerState {
  if (isVacant) return 'connecting';
  const suspicion = id === undefined ? undefined : getSuspicion(id, liveness);
  if (suspicion) return suspicion;
  if (id !== undefined && isHeardByNeighbour(core, id)) return 'alive';
  // A peer with a full view need not dial a restarted seed again, so its failed attempts may be outdated.
  const isMember = id !== undefined && members.get(id) !== undefined;
  if (isPartialView && isMember) return 'alive';
  if (failures >= MAX_DIAL_FAILURES) return 'down';
  if (id === undefined) return 'connecting';
  return isPartialView ? 'alive' : 'suspect';
}

function getSuspicion(peer: PeerId, liveness: Liveness): 'down' | 'suspect' | undefined {
  if (liveness.isDown(peer)) return 'down';
  return liveness.isSuspect(peer) ? 'suspect' : undefined;
}

const getLinkedState = ({ hello }: Link, { liveness }: MembershipView): PeerState =>
  hello && liveness.isSuspect(hello.peer) ? 'suspect' : 'connected';

const describeInboundLink = (core: ReplicaCore, link: Link, membership: MembershipView): PeerInfo => ({
  url: findLinkUrl(core, link),
  id: link.hello?.peer ?? null,
  name: link.hello?.name ?? null,
  state: getLinkedState(link, membership),
  rttMs: getRoundTripMs(link),
  direction: link.direction,
  discoveredVia: 'inbound',
  ...(link.hello?.temporary && { temporary: true }),
});

/** Lists the cluster members that are disconnected and have no entry in the address book. */
function listUnaddressedMembers(
  core: ReplicaCore,
  links: readonly Link[],
  listed: ReadonlySet<PeerId>,
  { members, liveness, isPartialView }: MembershipView,
  scope: PeerScope,
): PeerInfo[] {
  const { discovery, fullMeshMaxPeers, usesDns } = core.options;
  // The small side of a partition may have returned to a full mesh.
  const listsAll = isPartialView || members.listActive().length > fullMeshMaxPeers || usesDns;
  // Without discovery, this peer is not meant to link to every member.
  if (scope === 'direct' && !listsAll && !discovery) return [];
  const presumeState = (peer: PeerId): PeerState => {
    if (isPartialView || isHeardByNeighbour(core, peer)) return 'alive';
    return links.every(({ hears, routes }) => routes !== undefined || hears.has(peer)) ? 'down' : 'suspect';
  };
  return listOtherMembers(core).flatMap((member): PeerInfo[] => {
    const { peer, name } = member;
    if (listed.has(peer) || core.addresses.isRemoved(null, peer)) return [];
    // `listReplacedMembers` reports it.
    if (discovery && !listsAll && seemsReplaced(core, member)) return [];
    const state = getSuspicion(peer, liveness) ?? presumeState(peer);
    const url = findPeerUrl(core, peer);
    return [{ url, id: peer, name, state, rttMs: null, direction: null, discoveredVia: 'gossip' }];
  });
}

/**
 * Returns the seed addresses that this peer has never reached, and the size limits of the active view (the
 * set of directly connected peers).
 */
export function describeOverlay(
  core: ReplicaCore,
  links: readonly Link[],
  membership: MembershipView & { readonly activeView: Status['activeView'] },
): Pick<Status, 'unreachedSeeds' | 'activeView'> {
  const unreachedSeeds = listPeers(core, links, membership).flatMap(({ id, url, state }) =>
    id === null && url !== null ? [{ url, state }] : [],
  );
  const { activeView } = membership;
  return {
    ...(unreachedSeeds.length > 0 && { unreachedSeeds: sortByUrl(unreachedSeeds) }),
    ...(activeView && { activeView }),
  };
}

/** Returns the cluster members that seem to have restarted with a new id. */
export function listReplacedMembers(core: ReplicaCore): Pick<Status, 'replacedMembers'> {
  const { self, members } = core;
  // Do not report a member as replaced while the address book still has an address for it. Such a member
  // appears in the peer list instead.
  const addressed = new Set([...core.addresses.active()].map(({ record }) => record.id));
  const replacedMembers = members
    .listActive()
    .filter((member) => member.peer !== self.peer && !addressed.has(member.peer))
    // In a partial view, most live members have no link and no address here.
    .filter((member) => !core.isPartialView || members.isDown(member.peer))
    .filter((member) => seemsReplaced(core, member))
    .slice(0, MAX_REPLACED_MEMBERS)
    .map(({ peer: id, name }) => ({ id, name }));
  return replacedMembers.length > 0 ? { replacedMembers } : {};
}

/** Returns the `labels` field of a report about a peer. */
export function describeLabels({ placement }: ReplicaCore, peer: PeerId | null): Pick<PeerInfo, 'labels'> {
  if (peer === null) return {};
  const labels = placement.getLabels(peer);
  return Object.keys(labels).length > 0 ? { labels } : {};
}

/** Adds the peers of other generations, with the reason for their refusal. */
export function addRefusedPeers({ overlay }: Replica, rows: PeerInfo[]): PeerInfo[] {
  let result = rows;
  for (const { id, name, url, code, reason } of overlay.refusedPeers.list) {
    // A peer of an unrelated cluster is not missing from this one.
    if (code !== 'GENERATION_MISMATCH') continue;
    const isSame = (row: PeerInfo): boolean => {
      // A linked peer has not been refused.
      if (row.direction !== null) return false;
      if (row.id === id) return true;
      if (url === null || row.url !== url) return false;
      // Peers behind one router have the same address.
      return row.id === null || row.name === name;
    };
    const base = result.find(isSame) ?? { url, rttMs: null, direction: null, discoveredVia: 'inbound' };
    result = result.filter((row) => !isSame(row));
    result.push({ ...base, id, name, state: 'down', failure: explainGenerationMismatch(reason) });
  }
  return result;
}

export function describeGeneration({
  core,
  overlay,
}: Replica): Pick<Status, 'restoredBackup' | 'refusedPeers'> {
  const refusedPeers = overlay.refusedPeers.list.map(({ id, name, url, code, reason }) => {
    return { id, name, url, code, reason };
  });
  return {
    ...(core.generation && { restoredBackup: core.generation.id }),
    ...(refusedPeers.length > 0 && { refusedPeers }),
  };
}

function getRoundTripMs(link: Link | undefined): number | null {
  const rtt = link?.rttMs ?? null;
  return rtt === null ? null : Math.round(rtt * 100) / 100;
}
