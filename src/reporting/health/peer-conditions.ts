import { DIAL_FAILURES } from '../../model/links/dial-failures.js';
import type { PeerSummary, ClusterStatus, ClusterPeer } from '../../contract/schemas/diagnostics.js';
import { LAG_THRESHOLD_MS } from '../../contract/limits.js';
import { getOrCreate } from '../../model/base/collections.js';
import type { Leadership } from '../../model/consensus/leadership.js';
import type { HealthState } from './health-state.js';
import { formatDuration, formatNumber, formatElapsed, sum } from '../format.js';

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
export const isDown = ({ lastError }: ClusterPeer): boolean => lastError === DIAL_FAILURES.refused;
export const isBehind = (peer: ClusterPeer): boolean =>
  peer.behindMs >= LAG_THRESHOLD_MS && countMissingWrites(peer) > 0;
export const hasWrongClock = ({ clockAheadMs }: ClusterPeer): boolean =>
  Math.abs(clockAheadMs) >= MAX_CLOCK_OFFSET_MS;
export const formatClockOffset = ({ clockAheadMs: ms }: ClusterPeer): string =>
  `${formatDuration(1_000 * Math.round(Math.abs(ms) / 1_000))} ${ms > 0 ? 'ahead' : 'behind'}`;

export const isStarting = ({ status }: ClusterPeer): boolean =>
  status !== null && !status.failure && status.links.length === 0 && status.uptimeMs < STARTUP_GRACE_MS;

/**
 * Splits the responding peers into connected groups, largest first. Two peers also count as connected if both
 * have a link to the same unresponsive peer. A starting or failed peer that has no links is omitted, so that
 * it is not reported as a partition.
 */
export function findPartitions(clusterStatus: ClusterStatus): RespondingPeer[][] {
  const all = listRespondingPeers(clusterStatus).filter(
    (peer) => peer.status.links.length > 0 || !(peer.status.failure ?? isStarting(peer)),
  );
  const parents = new Map<string, string>();
  const findRoot = (id: string): string => (parents.has(id) ? findRoot(parents.get(id) as string) : id);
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
  const getHashes = ({ status, lag }: ClusterPeer, bucket: string): Record<string, string | null> => {
    const { policy, hash = null, copyHashes } = status?.buckets[bucket] ?? {};
    return policy !== peer.status?.buckets[bucket]?.policy || Object.hasOwn(lag, bucket)
      ? {}
      : (copyHashes ?? { [bucket]: hash });
  };
  return Object.keys(peer.status?.buckets ?? {}).find((bucket) =>
    Object.entries(getHashes(peer, bucket)).some(([copy, own]) => {
      const all = peers.flatMap((one) => getHashes(one, bucket)[copy] ?? []);
      return own !== null && 2 * all.filter((hash) => hash === own).length <= all.length;
    }),
  );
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
  const { status, name, unresponsiveMs } = peer;
  const missing = countMissingWrites(peer);
  const demoState = clusterStatus.demo?.peers.find((one) => one.name === name)?.state ?? 'running';
  if (!status) {
    return {
      state: 'down',
      note:
        demoState === 'running'
          ? `${isDown(peer) ? 'down' : 'unreachable'} for ${formatElapsed(unresponsiveMs)}`
          : demoState,
    };
  }
  if (status.failure) {
    return { state: 'fault', note: status.failure.code === 'DISK_FULL' ? 'disk full' : 'rejects writes' };
  }
  if (status.memory) {
    return { state: 'fault', note: status.memory === 'warning' ? 'low on memory' : 'out of memory' };
  }
  if (isStarting(peer)) return { state: 'idle', note: 'starting' };
  if (!groups[0]?.includes(peer)) {
    return { state: 'cut', note: missing > 0 ? `cut off, ${formatNumber(missing)} behind` : 'cut off' };
  }
  if (hasWrongClock(peer)) return { state: 'fault', note: `clock ${formatClockOffset(peer)}` };
  if (isBehind(peer)) return { state: 'behind', note: `${formatNumber(missing)} behind` };
  const refused = status.links.filter((link) => link.refused);
  return 2 * refused.length > status.links.length || findDivergedBucket(peer, clusterStatus) !== undefined
    ? { state: 'fault', note: 'a bucket differs' }
    : { state: 'sync' };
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

export function listLeaderBuckets(
  clusterStatus: ClusterStatus,
  groups: readonly (readonly RespondingPeer[])[],
): LeaderBucketView[] {
  const peers = listRespondingPeers(clusterStatus);
  const buckets = new Set(peers.flatMap(({ status }) => Object.keys(status.buckets)));
  return [...buckets].flatMap((bucket) => {
    const reports = peers
      .flatMap((peer) => {
        const view = peer.status.buckets[bucket]?.leadership;
        return view ? { peer, view } : [];
      })
      .sort(({ view: a }, { view: b }) => b.term - a.term || b.commitIndex - a.commitIndex);
    if (!reports[0]) return [];
    // Prefer the report of a healthy peer, because a peer whose store has failed reports no voters.
    const latest = (reports.find(({ peer }) => !peer.status.failure) ?? reports[0]).view;
    const needed = (latest.voters.length >> 1) + 1;
    const countSpareVoters = ({ voters }: Leadership): number =>
      voters.filter(({ state, id }) => state === 'up' && peers.some((peer) => peer.id === id)).length -
      needed;
    const isStale = ({ term }: Leadership): boolean =>
      reports.filter(({ view }) => view.term > term).length >= needed;
    const leading = reports.find(
      ({ view }) => view.role === 'leader' && countSpareVoters(view) >= 0 && !isStale(view),
    );
    const sides = groups.map((group) =>
      listNames(group.filter(({ id }) => latest.voters.some((voter) => voter.id === id))),
    );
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
