import type { PeerReport, ReportedLeader } from '../../contract/types/peer-report.ts';
import { listStoredNames, toUserName } from '../../model/placement/stored-names.ts';
import { type Access, ALL_KEYS, CLUSTER, type Keys, SOME_KEY } from '../../model/security/grant.ts';
import { toDisplayName } from './display-names.ts';
import type { OverlayPeer, StatusSnapshot } from './status-snapshot.ts';

const MAX_REPORTED_PEERS = 64;

/** The digits that describe the shards of a bucket. */
const SERVED = '1';
const NOT_SERVED = '0';

export interface Permissions {
  isAllowed(access: Access, bucket: string, keys: Keys): boolean;
}

interface Probe {
  readonly auth: Permissions;
  readonly listsPeers: boolean;
  /** The monotonic clock of this peer, in milliseconds. */
  readonly clockMs: number;
}

/** The part of a report that is the same for every client. */
export type Reach = Required<Pick<PeerReport, 'zone' | 'isServing' | 'known' | 'reachable' | 'peers'>> & {
  /** `shards` has one digit for each shard: 1 if this peer serves it, and otherwise 0. */
  readonly copies: readonly (readonly [bucket: string, shards: string])[];
};

/**
 * Lists the peers that this peer reaches, for a report that may have room for only some. The neighbours come
 * first, because only they have authenticated addresses. The others start at a random peer.
 */
function listReachable(
  { peers: rows, isPartialView }: StatusSnapshot['overlay'],
  random: number,
): OverlayPeer[] {
  const neighbours = rows.filter(({ state }) => state === 'connected');
  // A peer reaches the others only through a neighbour. It receives no news of them while it has none.
  if (neighbours.length === 0) return [];
  // In a full mesh, a live peer without a link cannot be dialled.
  if (!isPartialView) return neighbours;
  const others = rows.filter(({ state }) => state === 'alive');
  const start = Math.floor(random * others.length);
  return [...neighbours, ...others.slice(start), ...others.slice(0, start)];
}

/**
 * Builds the reply to the probe of a library client. A report needs no grant. It reveals the ids and
 * addresses of the peers, and names only the buckets that the caller may use.
 */
export function buildPeerReport(
  snapshot: StatusSnapshot,
  { peers, copies: placed, ...reach }: Reach,
  { auth, listsPeers, clockMs }: Probe,
): PeerReport {
  const { self, placement, lockBucket } = snapshot;
  const mayUse = (bucket: string): boolean =>
    auth.isAllowed('write', toUserName(bucket), SOME_KEY) ||
    auth.isAllowed('read', toUserName(bucket), SOME_KEY);
  const usable = placed.filter(([bucket]) => mayUse(bucket));
  const copies = usable.filter(([, shards]) => shards.includes(SERVED));
  const forwarded = usable.filter(([, shards]) => shards.includes(NOT_SERVED)).map(([bucket]) => bucket);
  const leaders = new Map<string, ReportedLeader>();
  for (const [stored, { leader, presumedLeader, term }] of snapshot.leaderships) {
    if (!mayUse(stored)) continue;
    const likelyLeader = leader ?? presumedLeader;
    leaders.set(toDisplayName(placement, stored), { id: likelyLeader?.id ?? null, term });
  }
  return {
    id: self.id,
    ...(auth.isAllowed('read', CLUSTER, ALL_KEYS) && { name: self.name }),
    clockMs,
    ...reach,
    leaders: Object.fromEntries(leaders),
    ...(lockBucket !== undefined && leaders.has(lockBucket) && { lockBucket }),
    ...(copies.length > 0 && { copies: Object.fromEntries(copies) }),
    ...(forwarded.length > 0 && { forwarded }),
    ...(listsPeers && { peers, identity: snapshot.clusterIdentity }),
  };
}

/** @param random a number from 0 up to 1 */
export function summarizeReach(snapshot: StatusSnapshot, random: number): Reach {
  const { self, overlay, placement, readiness, peerWriteError } = snapshot;
  const reachable = new Set(listReachable(overlay, random));
  const unreachable = overlay.peers.filter((row) => !reachable.has(row));
  const peers = [...reachable, ...unreachable].flatMap((row) => {
    const { id, url, authenticatedUrl } = row;
    if (id === null) return [];
    return {
      id,
      url: reachable.has(row) ? url : null,
      authenticatedUrl,
      zone: placement.getLabels(id)['zone'],
    };
  });
  return {
    zone: self.labels?.['zone'],
    isServing: readiness.notReady === undefined && peerWriteError === undefined,
    // Both counts include this peer.
    known: 1 + overlay.peers.length,
    reachable: 1 + reachable.size,
    peers: peers.slice(0, MAX_REPORTED_PEERS),
    copies: listCopies(snapshot),
  };
}

function listCopies({ placement }: StatusSnapshot): Reach['copies'] {
  return placement.catalog.list().flatMap((definition) => {
    const storedNames = listStoredNames(definition);
    const serving = storedNames.map((shard) => placement.getCopyState(shard) === 'serving');
    const firstServed = storedNames.find((_, i) => serving[i]);
    const shard = firstServed ?? storedNames[0];
    if (shard === undefined || !placement.isPlaced(shard)) return [];
    const digits = serving.map((isServing) => (isServing ? SERVED : NOT_SERVED)).join('');
    return [[toDisplayName(placement, shard), digits] as const];
  });
}
