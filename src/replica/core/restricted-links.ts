/**
 * What this peer accepts from a neighbour with the role `member`, which may run modified code. The handshake
 * authenticates only the neighbour's key. Peer ids, member records and acks are not signed. See "Members" in
 * docs/internals/placement.md.
 */
import type { BucketName } from '../../model/base/ids.js';
import { STAMP_ZERO } from '../../model/timestamp.js';
import { getAccess } from '../../protocol/authenticated-peer-identity.js';
import type { Link } from '../../protocol/link-state.js';
import { isEvicted, type MemberRecord, type MemberVersion } from '../../protocol/member-records.js';
import type { Hello } from '../../protocol/messages.js';
import type { ReplicaCore } from './replica-core.js';

/** Whether the link is authenticated, and the remote peer is not an admin. */
export function isRestricted({ options }: ReplicaCore, { identity }: Link): boolean {
  if (!options.trustStore || !identity) return false;
  const access = getAccess(options.trustStore.state, identity);
  return access?.role !== 'admin';
}

/** Whether a peer with the role `member` may hold the bucket. Its forgeries can then arrive on any link. */
export function isOpenToMemberRole({ options, placement }: ReplicaCore, name: BucketName): boolean {
  const trust = options.trustStore?.state;
  if (!trust) return false;
  const restrictedKeys = [...trust.members.keys()].filter((key) => trust.getRole(key) === 'member');
  return restrictedKeys.some((key) => placement.mayHold({ key }, name));
}

/** Whether a `member` claims the peer id of another key. */
export function usesForeignId(core: ReplicaCore, link: Link, { peer }: Hello): boolean {
  const { trustStore } = core.options;
  if (!trustStore || !isRestricted(core, link)) return false;
  const isForeignKey = (key: string | undefined): boolean => {
    if (key === undefined || key === link.identity?.key) return false;
    // A peer that has renewed its key keeps its id.
    return !trustStore.state.isEvicted(key);
  };
  const owner = peer === core.self.peer ? trustStore.self : trustStore.state.findKey(peer);
  if (owner !== undefined) return isForeignKey(owner);
  // The id is not declared yet, or is disputed. The first link keeps it.
  for (const existing of core.links.values()) {
    if (existing === link || existing.closing) continue;
    if (existing.hello?.peer === peer && isForeignKey(existing.identity?.key)) return true;
  }
  return false;
}

/** A `member` may report that another peer is down, which that peer can refute. It may evict only itself. */
export function limitStamps<V extends MemberVersion>(core: ReplicaCore, link: Link, version: V): V {
  if (!isRestricted(core, link) || isOwnRecord(core, link, version)) return version;
  return { ...version, evictedUpTo: STAMP_ZERO, bannedAt: STAMP_ZERO, readmittedAt: STAMP_ZERO };
}

/**
 * Whether to accept a member record from this link. A neighbour with the role `member` may relay the records
 * of known peers, because it may be their only path. The exception: an admin refuses the relayed record of
 * another admin, because forged labels in it would change the placement.
 */
export function acceptsAnnouncement(core: ReplicaCore, link: Link, record: MemberRecord): boolean {
  const state = core.options.trustStore?.state;
  if (!state || !isRestricted(core, link)) return true;
  if (isOwnRecord(core, link, record)) return true;
  if (isEvicted(record)) return false;
  const key = state.findKey(record.peer);
  if (key === undefined) return false;
  const role = state.getRole(key);
  const hasLocalMemberRole = state.isRestricted;
  if (role === 'admin') return hasLocalMemberRole;
  return role === 'member';
}

const isOwnRecord = ({ options }: ReplicaCore, { identity }: Link, { peer }: MemberVersion): boolean =>
  options.trustStore?.state.findKey(peer) === identity?.key;
