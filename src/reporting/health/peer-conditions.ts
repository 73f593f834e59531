import type {
  DemoPeer,
  PeerSummary,
  ClusterStatus,
  ClusterPeer,
} from '../../contract/schemas/diagnostics.ts';
import { LAG_THRESHOLD_MS } from '../../contract/limits.ts';
import { getOrCreate } from '../../model/base/collections.ts';
import type { Leadership } from '../../model/consensus/leadership.ts';
import type { HealthState } from './health-state.ts';
import { formatDuration, formatNumber, formatElapsed, sum } from '../format.ts';

/*
 * Derives the condition of each peer from the cluster status. The headline, the map and the lists all use
 * these functions, so they never contradict each other.
 */

/** A clock offset of this size or more is reported, because it can change which of two writes wins. */
const MAX_CLOCK_OFFSET_MS = 2_000;

/**
 * The start-up grace period. During this period, a peer without links is shown as starting instead of as
 * partitioned.
 */
const STARTUP_GRACE_MS = 3_000;

export type RespondingPeer = ClusterPeer & { readonly status: PeerSummary };

export const listRespondingPeers = ({ peers }: ClusterStatus): RespondingPeer[] =>
  peers.filter((peer): peer is RespondingPeer => peer.status !== null);
export const listNames = (peers: readonly { readonly name: string }[]): string[] =>
  peers.map(({ name }) => name);
export const getNamesById = ({ peers }: ClusterStatus): Map<string, string> =>
  new Map(peers.map(({ id, name }) => [id, name]));
/** Keeps the order of the peers within each zone. */
export const sortByZone = (peers: readonly ClusterPeer[]): ClusterPeer[] =>
  peers.toSorted((a, b) => (a.zone ?? '').localeCompare(b.zone ?? '', 'en'));
export const countMissingWrites = ({ lag }: ClusterPeer): number => sum(Object.values(lag));
/** Whether the peer's host refuses connections. */
export const isDown = ({ dialCode }: ClusterPeer): boolean => dialCode === 'refused';
export const isBehind = (peer: ClusterPeer): boolean =>
  peer.behindMs >= LAG_THRESHOLD_MS && countMissingWrites(peer) > 0;
export const hasWrongClock = ({ clockAheadMs }: ClusterPeer): boolean =>
  Math.abs(clockAheadMs) >= MAX_CLOCK_OFFSET_MS;

/** Whether the querying peer has no link on which another peer responds. */
export const isOffline = ({ peers, self }: ClusterStatus): boolean =>
  peers.find(({ id }) => id === self)?.status?.links.length === 0;

/** Returns the note of a peer without a problem. It may lack the writes of a peer that is silent or cut off. */
export function describeSoundPeer(clusterStatus: ClusterStatus): string {
  const isWhole =
    clusterStatus.peers.every(({ status }) => status) && findPartitions(clusterStatus).length <= 1;
  return isWhole ? 'in sync' : 'up';
}

export function formatClockOffset({ clockAheadMs }: ClusterPeer): string {
  const seconds = Math.round(Math.abs(clockAheadMs) / 1_000);
  const direction = clockAheadMs > 0 ? 'ahead' : 'behind';
  return `${formatDuration(1_000 * seconds)} ${direction}`;
}

/** Returns the state of a peer's process in a demo. Outside a demo, every peer counts as running. */
export function getDemoState({ demo }: ClusterStatus, peer: ClusterPeer): DemoPeer['state'] {
  const demoPeer = demo?.peers.find(({ name }) => name === peer.name);
  return demoPeer?.state ?? 'running';
}

export const isStarting = ({ status }: ClusterPeer): boolean =>
  status !== null && !status.failure && status.links.length === 0 && status.uptimeMs < STARTUP_GRACE_MS;

/**
 * Splits the responding peers into connected groups, largest first. Two peers also count as connected if both
 * have a link to the same unresponsive peer. A starting or failed peer that has no links is omitted, so that
 * it is not reported as a partition.
 */
export function findPartitions(clusterStatus: ClusterStatus): RespondingPeer[][] {
  const all = listRespondingPeers(clusterStatus).filter((peer) => {
    if (peer.status.links.length > 0) return true;
    return !peer.status.failure && !isStarting(peer);
  });
  // A union-find forest, in which linked peers have the same root.
  const parents = new Map<string, string>();
  const findRoot = (id: string): string => {
    const parent = parents.get(id);
    return parent === undefined ? id : findRoot(parent);
  };
  for (const { id, status } of all) {
    for (const { peer } of status.links) {
      if (findRoot(peer) !== findRoot(id)) parents.set(findRoot(peer), findRoot(id));
    }
  }
  const groups = new Map<string, RespondingPeer[]>();
  for (const peer of all) getOrCreate(groups, findRoot(peer.id), () => []).push(peer);
  return [...groups.values()].sort((a, b) => b.length - a.length);
}

/**
 * Detects divergence. Peers that have received the same writes must have the same bucket hash. A bucket of
 * `peer` counts as diverged if at most half of the up-to-date peers have the same hash as `peer`.
 * @returns the name of a diverged bucket, if there is one
 */
export function findDivergedBucket(peer: ClusterPeer, { peers }: ClusterStatus): string | undefined {
  for (const [bucket, { policy }] of Object.entries(peer.status?.buckets ?? {})) {
    const ownHashes = getComparableHashes(peer, bucket, policy);
    const hashesOfPeers = peers.map((holder) => getComparableHashes(holder, bucket, policy));
    for (const [copy, ownHash] of Object.entries(ownHashes)) {
      if (ownHash === null) continue;
      const hashes = hashesOfPeers.flatMap((byCopy) => byCopy[copy] ?? []);
      const agreeing = hashes.filter((hash) => hash === ownHash);
      if (agreeing.length <= hashes.length / 2) return bucket;
    }
  }
  return undefined;
}

/** Returns the hash of each copy of a bucket at a peer. */
function getComparableHashes(
  { status, lag }: ClusterPeer,
  bucket: string,
  policy: string,
): Record<string, string | null> {
  const summary = status?.buckets[bucket];
  // Buckets with different policies do not replicate to each other.
  if (summary?.policy !== policy) return {};
  // A peer that lacks writes is expected to differ.
  if (Object.hasOwn(lag, bucket)) return {};
  return summary.copyHashes ?? { [bucket]: summary.hash };
}

export interface PeerCondition {
  readonly state: HealthState;
  /** A short description of the problem. Absent for a healthy peer. */
  readonly note?: string;
}

/** @param groups the result of `findPartitions` */
export function getPeerCondition(
  peer: ClusterPeer,
  clusterStatus: ClusterStatus,
  groups: readonly (readonly ClusterPeer[])[],
): PeerCondition {
  const { status, unresponsiveMs } = peer;
  const missing = countMissingWrites(peer);
  if (!status) {
    const demoState = getDemoState(clusterStatus, peer);
    if (demoState !== 'running') return { state: 'down', note: demoState };
    const condition = isDown(peer) ? 'down' : 'unreachable';
    const duration = unresponsiveMs > 0 ? ` for ${formatElapsed(unresponsiveMs)}` : '';
    return { state: 'down', note: condition + duration };
  }
  if (status.failure) {
    return { state: 'fault', note: status.failure.code === 'DISK_FULL' ? 'disk full' : 'rejects writes' };
  }
  if (status.memory) {
    return { state: 'fault', note: status.memory === 'warning' ? 'low on memory' : 'out of memory' };
  }
  if (isStarting(peer)) return { state: 'idle', note: 'starting' };
  const [largestGroup = []] = groups;
  if (!largestGroup.includes(peer)) {
    return { state: 'cut', note: missing > 0 ? `cut off, ${formatNumber(missing)} behind` : 'cut off' };
  }
  if (hasWrongClock(peer)) return { state: 'fault', note: `clock ${formatClockOffset(peer)}` };
  if (status.notReady !== undefined) return { state: 'behind', note: 'not ready' };
  if (isBehind(peer)) return { state: 'behind', note: `${formatNumber(missing)} behind` };
  const refused = status.links.filter((link) => link.refused);
  const isMostlyRefused = refused.length > status.links.length / 2;
  const differs = isMostlyRefused || findDivergedBucket(peer, clusterStatus) !== undefined;
  if (differs) return { state: 'fault', note: 'a bucket differs' };
  return status.keepsPausing ? { state: 'behind', note: 'keeps pausing' } : { state: 'sync' };
}

/** The state of a leader bucket, combined from the reports of all peers. */
export interface LeaderBucketView {
  readonly bucket: string;
  /** Each peer's report, by peer id. `latest` is the most up-to-date of these reports. */
  readonly views: ReadonlyMap<string, Leadership>;
  readonly latest: Leadership;
  readonly needed: number;
  /**
   * The names of the voters, grouped by their side of a network partition. Sides without voters are left out.
   */
  readonly sides: readonly (readonly string[])[];
  /**
   * `leader` is set only if the leader can reach a majority. `spare` is the number of additional voter
   * failures that the bucket can tolerate.
   */
  readonly leader: RespondingPeer | undefined;
  readonly spare: number;
}

const compareNewestFirst = (a: Leadership, b: Leadership): number =>
  b.term - a.term || b.commitIndex - a.commitIndex;

export function listLeaderBuckets(
  clusterStatus: ClusterStatus,
  groups: readonly (readonly RespondingPeer[])[],
): LeaderBucketView[] {
  const peers = listRespondingPeers(clusterStatus);
  const respondingIds = new Set(peers.map(({ id }) => id));
  const buckets = new Set(peers.flatMap(({ status }) => Object.keys(status.buckets)));
  return [...buckets].flatMap((bucket) => {
    const reports = peers
      .flatMap((peer) => {
        const view = peer.status.buckets[bucket]?.leadership;
        return view ? { peer, view } : [];
      })
      .sort((a, b) => compareNewestFirst(a.view, b.view));
    if (!reports[0]) return [];
    // Prefer the report of a healthy peer, because a peer whose store has failed reports no voters.
    const best = reports.find(({ peer }) => !peer.status.failure) ?? reports[0];
    const latest = best.view;
    const needed = Math.floor(latest.voters.length / 2) + 1;
    const voterIds = new Set<string>(latest.voters.map(({ id }) => id));
    const countSpareVoters = ({ voters }: Leadership): number => {
      const available = voters.filter(({ state, id }) => state === 'up' && respondingIds.has(id));
      return available.length - needed;
    };
    const isStale = ({ term }: Leadership): boolean => {
      const inLaterTerm = reports.filter(({ view }) => view.term > term);
      return inLaterTerm.length >= needed;
    };
    const leading = reports.find(
      ({ view }) => view.role === 'leader' && countSpareVoters(view) >= 0 && !isStale(view),
    );
    const sides = groups.map((group) => listNames(group.filter(({ id }) => voterIds.has(id))));
    const views = new Map(reports.map(({ peer, view }) => [peer.id, view]));
    return {
      bucket,
      views,
      latest,
      needed,
      sides: sides.filter((side) => side.length > 0),
      leader: leading?.peer,
      spare: leading ? countSpareVoters(leading.view) : 0,
    };
  });
}
