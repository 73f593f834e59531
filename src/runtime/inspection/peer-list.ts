import type { PeerId } from '../../model/base/ids.js';
import type { KnownAddress } from '../../protocol/address-book.js';
import type { Link } from '../../protocol/link.js';
import type { ReplicaCore } from '../../replica/core/shared-state.js';
import type { Liveness } from '../../replica/overlay/failure-detector.js';
import type { MemberTable } from '../../replica/membership/member-table.js';
import { isReplaced } from '../../protocol/member-records.js';
import type { PeerInfo, PeerState, Status } from '../../contract/schemas/status.js';

/** Attempts that may fail before a peer counts as down. */
const MAX_DIAL_FAILURES = 3;
/** A status lists at most this many replaced members. */
const MAX_REPLACED_MEMBERS = 16;

/** What a replica knows of the peers that there are. */
export interface MembershipView {
  readonly liveness: Liveness;
  /** Whether there are too many to be linked to all. */
  readonly isCrowded: boolean;
  readonly members: MemberTable;
}

/** One row for each peer, linked or remembered. */
export function listPeers(core: ReplicaCore, links: readonly Link[], health: MembershipView): PeerInfo[] {
  const byId = new Map(links.map((link) => [link.hello?.peer, link]));
  const rows: PeerInfo[] = [];
  const listed = new Set<PeerId>();
  // Who has dialled us before we found it there.
  const linkedAt = new Set<string | null | undefined>(links.flatMap(({ url, hello }) => [url, hello?.url]));
  const addresses = [...core.addresses.active()].sort((a, b) => rankAddress(b, byId) - rankAddress(a, byId));
  for (const address of addresses) {
    const { id, url } = address.record;
    if (id === undefined ? linkedAt.has(url) : listed.has(id) || core.members.isBanned(id)) continue;
    if (id !== undefined) listed.add(id);
    rows.push(describeAddress(address, id === undefined ? undefined : byId.get(id), health));
  }
  for (const link of links) {
    if (!link.hello || listed.has(link.hello.peer)) continue;
    listed.add(link.hello.peer);
    rows.push(describeInboundLink(link, health));
  }
  // In a crowd the addresses are a sample; the members are all that there are.
  if (health.isCrowded) rows.push(...listUnaddressedMembers(core, listed, health));
  return rows.sort((a, b) => compareNaturally(a.url ?? '', b.url ?? ''));
}

/** Kept: `localeCompare` with options makes one for each comparison. */
let collator: Intl.Collator | undefined;
const compareNaturally = (a: string, b: string): number =>
  (collator ??= new Intl.Collator('en', { numeric: true })).compare(a, b);

/** Of several addresses of one peer the one in use is shown, or that it says is its own, else the one that people named. */
function rankAddress({ record }: KnownAddress, links: ReadonlyMap<PeerId | undefined, Link>): number {
  const link = record.id === undefined ? undefined : links.get(record.id);
  const isItsOwn = (link?.url ?? link?.hello?.url) === record.url;
  return (isItsOwn ? 2 : 0) + (record.source === 'gossip' ? 0 : 1);
}

function describeAddress(address: KnownAddress, link: Link | undefined, health: MembershipView): PeerInfo {
  const { record } = address;
  return {
    url: record.url,
    id: record.id ?? null,
    name: link?.hello?.name ?? record.name ?? null,
    state: link ? getLinkedState(link, health) : getUnlinkedState(address, health),
    rttMs: getRoundTripMs(link),
    direction: link?.direction ?? null,
    discoveredVia: record.source,
  };
}

/** Of a peer that we have been linked to a verdict is reached together with others; else dials tell. */
function getUnlinkedState(
  { record: { id }, failures }: KnownAddress,
  { liveness, isCrowded }: MembershipView,
): PeerState {
  const doubt = id === undefined ? undefined : getSuspicion(id, liveness);
  if (doubt) return doubt;
  if (failures >= MAX_DIAL_FAILURES) return 'down';
  if (id === undefined) return 'connecting';
  return isCrowded ? 'alive' : 'suspect';
}

function getSuspicion(peer: PeerId, liveness: Liveness): 'down' | 'suspect' | undefined {
  if (liveness.isDown(peer)) return 'down';
  return liveness.isSuspect(peer) ? 'suspect' : undefined;
}

const getLinkedState = ({ hello }: Link, { liveness }: MembershipView): PeerState =>
  hello && liveness.isSuspect(hello.peer) ? 'suspect' : 'connected';

const describeInboundLink = (link: Link, health: MembershipView): PeerInfo => ({
  url: link.hello?.url ?? null,
  id: link.hello?.peer ?? null,
  name: link.hello?.name ?? null,
  state: getLinkedState(link, health),
  rttMs: getRoundTripMs(link),
  direction: link.direction,
  discoveredVia: 'inbound',
});

/** Members that we have neither a link to nor the address of. */
function listUnaddressedMembers(
  core: ReplicaCore,
  listed: ReadonlySet<PeerId>,
  { members, liveness }: MembershipView,
): PeerInfo[] {
  return members.listActive().flatMap(({ peer, name, url }): PeerInfo[] => {
    if (peer === core.self.peer || listed.has(peer) || core.addresses.isRemoved(null, peer)) return [];
    const state = getSuspicion(peer, liveness) ?? 'alive';
    return [{ url, id: peer, name, state, rttMs: null, direction: null, discoveredVia: 'gossip' }];
  });
}

/** What there is beside the peers that were ever met, and how many of them are to be linked to us. */
export function describeOverlay(
  core: ReplicaCore,
  links: readonly Link[],
  health: MembershipView & { readonly activeView: Status['activeView'] },
): Pick<Status, 'unreachedSeeds' | 'activeView'> {
  const unreachedSeeds = listPeers(core, links, health).flatMap(({ id, url, state }) =>
    id !== null || url === null ? [] : [{ url, state }],
  );
  const { activeView } = health;
  return { ...(unreachedSeeds.length > 0 ? { unreachedSeeds } : {}), ...(activeView ? { activeView } : {}) };
}

/** Returns the members whose address now belongs to a running peer with another id. */
export function listReplacedMembers(
  core: ReplicaCore,
  links: readonly Link[],
): Pick<Status, 'replacedMembers'> {
  const { self, options, members } = core;
  const running = new Map([[self.peer, { name: options.name, url: options.url }]]);
  for (const { hello } of links) if (hello) running.set(hello.peer, hello);
  // A member that still has an address of its own is listed among the peers.
  const known = new Set([...core.addresses.active()].map(({ record }) => record.id));
  const locations = [...running.values()];
  const replacedMembers = members
    .listActive()
    .filter((member) => !running.has(member.peer) && !known.has(member.peer) && isReplaced(member, locations))
    .slice(0, MAX_REPLACED_MEMBERS)
    .map(({ peer: id, name }) => ({ id, name }));
  return replacedMembers.length > 0 ? { replacedMembers } : {};
}

function getRoundTripMs(link: Link | undefined): number | null {
  const rtt = link?.rttMs ?? null;
  return rtt === null ? null : Math.round(rtt * 100) / 100;
}
