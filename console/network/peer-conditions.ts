import { DIAL_FAILURES } from '../../src/net/disconnect-reasons.js';
import type { PeerSummary, ClusterStatus, ClusterPeer } from '../../src/contract/schemas/diagnostics.js';
import { LAG_THRESHOLD_MS } from '../../src/contract/limits.js';
import { getOrCreate } from '../../src/model/base/collections.js';
import type { Leadership } from '../../src/model/consensus/leadership.js';
import type { HealthState } from '../base/health-state.js';
import { formatDuration, formatNumber, formatElapsed, sum } from '../base/format.js';

/* What follows from a status query. The headline, the map and the lists all go by these, and so agree. */

/** From here on a clock decides which of two writes is taken for the later one, milliseconds. */
const MAX_CLOCK_OFFSET_MS = 2_000;

/** So long after its start a peer may be without a link, milliseconds. */
const STARTUP_GRACE_MS = 3_000;

export type RespondingPeer = ClusterPeer & { readonly status: PeerSummary };

export const listRespondingPeers = ({ peers }: ClusterStatus): RespondingPeer[] =>
  peers.filter((peer): peer is RespondingPeer => peer.status !== null);
export const listNames = (peers: readonly { readonly name: string }[]): string[] =>
  peers.map(({ name }) => name);
export const namesById = ({ peers }: ClusterStatus): Map<string, string> =>
  new Map(peers.map(({ id, name }) => [id, name]));
export const countMissingWrites = ({ lag }: ClusterPeer): number => sum(Object.values(lag));
/** Its machine says so. */
export const isDown = ({ lastError }: ClusterPeer): boolean => lastError === DIAL_FAILURES.refused;
export const isBehind = (peer: ClusterPeer): boolean =>
  peer.behindMs >= LAG_THRESHOLD_MS && countMissingWrites(peer) > 0;
export const hasWrongClock = ({ clockAheadMs }: ClusterPeer): boolean =>
  Math.abs(clockAheadMs) >= MAX_CLOCK_OFFSET_MS;
export const formatClockOffset = ({ clockAheadMs: ms }: ClusterPeer): string =>
  `${formatDuration(1_000 * Math.round(Math.abs(ms) / 1_000))} ${ms > 0 ? 'ahead' : 'behind'}`;

export const isStarting = ({ status }: ClusterPeer): boolean =>
  status !== null && !status.failure && status.links.length === 0 && status.uptimeMs < STARTUP_GRACE_MS;

/** Those that links join, also by way of one that has not answered; the largest group first. Who starts or has failed has no links, and that is no cut. */
export function findPartitions(clusterStatus: ClusterStatus): RespondingPeer[][] {
  const all = listRespondingPeers(clusterStatus).filter(
    (peer) => peer.status.links.length > 0 || !(peer.status.failure ?? isStarting(peer)),
  );
  const parents = new Map<string, string>();
  const findRoot = (id: string): string => (parents.has(id) ? findRoot(parents.get(id) as string) : id);
  for (const { id, status } of all)
    for (const { peer } of status.links)
      if (findRoot(peer) !== findRoot(id)) parents.set(findRoot(peer), findRoot(id));
  const groups = new Map<string, RespondingPeer[]>();
  for (const peer of all) getOrCreate(groups, findRoot(peer.id), () => []).push(peer);
  return [...groups.values()].sort((a, b) => b.length - a.length);
}

/** The same writes must make the same data. @returns a bucket in which this peer does not hold what most do who have all writes */
export function findDivergedBucket(peer: ClusterPeer, { peers }: ClusterStatus): string | undefined {
  const getHash = ({ status, lag }: ClusterPeer, bucket: string): string | undefined => {
    const { policy, hash } = status?.buckets[bucket] ?? {};
    return policy !== peer.status?.buckets[bucket]?.policy || Object.hasOwn(lag, bucket)
      ? undefined
      : (hash ?? undefined);
  };
  return Object.keys(peer.status?.buckets ?? {}).find((bucket) => {
    const [own, all] = [getHash(peer, bucket), peers.flatMap((one) => getHash(one, bucket) ?? [])];
    return own !== undefined && 2 * all.filter((hash) => hash === own).length <= all.length;
  });
}

export interface PeerCondition {
  readonly state: HealthState;
  /** Absent where all is well. */
  readonly note?: string;
}

/** @param groups as `findPartitions` makes them */
export function getPeerCondition(
  peer: ClusterPeer,
  clusterStatus: ClusterStatus,
  groups: readonly (readonly ClusterPeer[])[],
): PeerCondition {
  const { status, name, unresponsiveMs } = peer;
  const lack = countMissingWrites(peer);
  const played = clusterStatus.demo?.peers.find((one) => one.name === name)?.state ?? 'running';
  if (!status)
    return {
      state: 'down',
      note:
        played === 'running'
          ? `${isDown(peer) ? 'down' : 'silent'} for ${formatElapsed(unresponsiveMs)}`
          : played,
    };
  if (status.failure)
    return { state: 'fault', note: status.failure.code === 'DISK_FULL' ? 'disk full' : 'takes no writes' };
  if (status.memory)
    return { state: 'fault', note: status.memory === 'warning' ? 'low on memory' : 'out of memory' };
  if (isStarting(peer)) return { state: 'idle', note: 'starting' };
  if (!groups[0]?.includes(peer))
    return { state: 'cut', note: lack > 0 ? `cut off, lacks ${formatNumber(lack)}` : 'cut off' };
  if (hasWrongClock(peer)) return { state: 'fault', note: `clock ${formatClockOffset(peer)}` };
  if (isBehind(peer)) return { state: 'behind', note: `${formatNumber(lack)} behind` };
  const refused = status.links.filter((link) => link.refused);
  return 2 * refused.length > status.links.length || findDivergedBucket(peer, clusterStatus) !== undefined
    ? { state: 'fault', note: 'a bucket differs' }
    : { state: 'sync' };
}

/** A bucket with a leader, from what all say of it. */
export interface LeaderBucketView {
  readonly bucket: string;
  /** What each has said, by id, and who knows most. */
  readonly views: ReadonlyMap<string, Leadership>;
  readonly latest: Leadership;
  readonly needed: number;
  /** The names of the voters in each group that has some. */
  readonly sides: readonly (readonly string[])[];
  /** Only one that has a majority within reach, and how many of those may still fail. */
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
    // A peer whose store has failed sees no voters at all.
    const latest = (reports.find(({ peer }) => !peer.status.failure) ?? reports[0]).view;
    const needed = (latest.voters.length >> 1) + 1;
    const countSpareVoters = ({ voters }: Leadership): number =>
      voters.filter(({ state, id }) => state === 'up' && peers.some((peer) => peer.id === id)).length -
      needed;
    const isOver = ({ term }: Leadership): boolean =>
      reports.filter(({ view }) => view.term > term).length >= needed;
    const reign = reports.find(
      ({ view }) => view.role === 'leader' && countSpareVoters(view) >= 0 && !isOver(view),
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
      leader: reign?.peer,
      spare: reign ? countSpareVoters(reign.view) : 0,
    };
  });
}
