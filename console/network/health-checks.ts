import { describeReplacedMember } from '../../src/contract/types/health.js';
import type { ClusterStatus, ClusterPeer } from '../../src/contract/schemas/diagnostics.js';
import { MEMORY_EFFECTS, MEMORY_HINT } from '../../src/model/memory-state.js';
import type { HealthState } from '../base/health-state.js';
import { formatDuration, formatNumber, formatElapsed, formatList, pluralize, sum } from '../base/format.js';
import {
  type RespondingPeer,
  listRespondingPeers,
  formatClockOffset,
  findPartitions,
  hasWrongClock,
  isBehind,
  isDown,
  isStarting,
  findDivergedBucket,
  countMissingWrites,
  listNames,
  listLeaderBuckets,
} from './peer-conditions.js';

/** What helps. */
export type Remedy =
  | { readonly do: 'heal' }
  | { readonly do: 'start' | 'look'; readonly peer: string }
  | { readonly do: 'settle'; readonly bucket: string };

export interface Finding {
  readonly state: HealthState;
  readonly sentence: string;
  readonly detail: string;
  /** What the operator should do, with the command. */
  readonly hint?: string | undefined;
  readonly remedy?: Remedy | undefined;
}

interface Cluster {
  readonly clusterStatus: ClusterStatus;
  readonly up: readonly RespondingPeer[];
  readonly groups: readonly (readonly RespondingPeer[])[];
}

type Check = (cluster: Cluster) => Finding | undefined;

const suggestInspecting = ({ name }: ClusterPeer): Remedy => ({ do: 'look', peer: name });
const verb = (subjects: readonly unknown[], one: string, several: string): string =>
  subjects.length === 1 ? one : several;

const checkPartitions: Check = ({ clusterStatus, groups }) => {
  const [main = [], [apart, ...beside] = []] = groups;
  if (!apart) return undefined;
  const isAlone = groups.length === 2 && beside.length === 0 && main.length > 1;
  const sizes = formatList(
    groups.map(({ length }) => String(length)),
    Infinity,
  );
  return {
    state: 'cut',
    sentence: isAlone
      ? `${apart.name} is cut off from the others`
      : `The network is cut in ${groups.length === 2 ? 'two' : groups.length}: ${sizes} peers`,
    detail: 'Each side goes on reading and writing, and fetches what it lacks when they meet again.',
    remedy: clusterStatus.demo?.links.some((link) => link.cut) ? { do: 'heal' } : suggestInspecting(apart),
  };
};

const checkFailedPeers: Check = ({ up }) => {
  const all = up.filter(({ status }) => status.failure);
  const [first] = all;
  if (!first) return undefined;
  const areFull = all.every(({ status }) => status.failure?.code === 'DISK_FULL');
  const names = formatList(listNames(all));
  return {
    state: 'fault',
    sentence: areFull
      ? verb(all, `The disk of ${names} is full`, `The disks of ${names} are full`)
      : `${names} ${verb(all, 'takes', 'take')} no writes`,
    detail: areFull
      ? 'Nothing can be written there. Make room: it goes on by itself.'
      : `${first.name} says: ${first.status.failure?.message}.`,
    remedy: suggestInspecting(first),
  };
};

/** Reports the peers in the worst memory state. */
const checkMemory: Check = ({ up }) => {
  for (const state of ['critical', 'full', 'warning'] as const) {
    const all = up.filter(({ status }) => status.memory === state);
    const [first] = all;
    if (!first) continue;
    const problem = state === 'warning' ? 'low on memory' : 'out of memory';
    return {
      state: 'fault',
      sentence: `${formatList(listNames(all))} ${verb(all, 'is', 'are')} ${problem}`,
      detail: `At ${first.name}, ${MEMORY_EFFECTS[state]}: ${MEMORY_HINT}.`,
      remedy: suggestInspecting(first),
    };
  }
  return undefined;
};

/** Who is silent may be down or beyond a cut: a steward knows, or its machine tells. */
const checkUnresponsive: Check = ({ clusterStatus: { peers, demo } }) => {
  const all = peers.filter(({ status }) => !status);
  const [first] = all;
  if (!first) return undefined;
  const played = all.map(({ name }) => demo?.peers.find((one) => one.name === name)?.state);
  const ended = all.find((_, i) => played[i] === 'stopped' || played[i] === 'killed');
  const isKnown = all.every((peer, i) => isDown(peer) || (played[i] ?? 'running') !== 'running');
  const what = !isKnown
    ? 'out of reach'
    : played.every((state) => state === 'starting')
      ? 'starting'
      : 'down';
  const comeBack = verb(
    all,
    'It fetches what it has missed when it is back.',
    'They fetch what they have missed when they are back.',
  );
  return {
    state: 'down',
    sentence: verb(
      all,
      `${first.name} is ${what}${what === 'starting' ? '' : `, for ${formatElapsed(first.unresponsiveMs)}`}`,
      `${all.length} of ${peers.length} peers are ${what}: ${formatList(listNames(all))}`,
    ),
    detail: isKnown
      ? comeBack
      : `A machine that is off, a process that hangs and a cut in the network look the same from here. ${comeBack}`,
    remedy: ended ? { do: 'start', peer: ended.name } : suggestInspecting(first),
  };
};

const checkLeaders: Check = ({ clusterStatus, groups }) => {
  const leaderBucket = listLeaderBuckets(clusterStatus, groups).find(({ leader }) => !leader);
  if (!leaderBucket) return undefined;
  const { bucket, latest, needed, sides } = leaderBucket;
  const most = Math.max(0, ...sides.map(({ length }) => length));
  const why =
    most >= needed
      ? 'One is being elected'
      : `It takes ${needed} of its ${latest.voters.length} voters, and no more than ${most} can reach each other`;
  return {
    state: 'both',
    sentence: `The bucket ${bucket} has no leader${clusterStatus.demo || clusterStatus.peers.every(({ status }) => status) ? '' : ' within reach'}`,
    detail: `${latest.voters.length === 0 ? `As it says, ${latest.warning}` : why}. Until then it is read, and takes no writes.`,
    hint: most < needed && latest.voters.length > 0 ? latest.warning : undefined,
  };
};

/** Reports a bucket that has a leader, but survives fewer failures than its number of voters suggests. */
const checkVoters: Check = ({ clusterStatus, groups }) => {
  for (const { bucket, leader, views, spare } of listLeaderBuckets(clusterStatus, groups)) {
    const view = leader && views.get(leader.id);
    const missing = view?.voters.filter(({ state }) => state !== 'up') ?? [];
    if (!view || missing.length === 0) continue;
    const voters = `${verb(missing, 'the voter', 'the voters')} ${formatList(listNames(missing))}`;
    return {
      state: 'fault',
      sentence: `The bucket ${bucket} lacks ${voters}: ${spare === 0 ? 'no' : spare} more may fail`,
      detail: `It accepts writes as long as a majority of its ${view.voters.length} voters is up.`,
      hint: view.warning,
    };
  }
  return undefined;
};

/** Reports a peer that rejects writes, unless its disk, its heap or a missing leader already explains it. */
const checkWrites: Check = ({ clusterStatus, groups, up }) => {
  const explained = listLeaderBuckets(clusterStatus, groups).flatMap(({ bucket, leader }) =>
    leader ? [] : bucket,
  );
  for (const peer of up.filter((one) => !one.status.failure && !isStarting(one)))
    for (const [bucket, { writeError }] of Object.entries(peer.status.buckets)) {
      if (!writeError || writeError.code === 'MEMORY_FULL' || explained.includes(bucket)) continue;
      return {
        state: 'fault',
        sentence: `${peer.name} rejects writes to the bucket ${bucket}`,
        detail: `${peer.name} reports ${writeError.code}: ${writeError.message}.`,
        hint: writeError.hint,
        remedy: suggestInspecting(peer),
      };
    }
  return undefined;
};

const checkReplacedMembers: Check = ({ up }) => {
  const [member] = up.flatMap(({ status }) => status.replacedMembers ?? []);
  return (
    member && {
      state: 'behind',
      sentence: `${member.name} came back with a new identity`,
      detail: 'Writes that wait for all peers fail until the old identity is evicted.',
      hint: describeReplacedMember(member),
    }
  );
};

const checkRefusedBuckets: Check = ({ up }) => {
  const refusals = (peer: RespondingPeer): [string, string][] =>
    peer.status.links.flatMap((link) => Object.entries(link.refused ?? {}));
  const share = (peer: RespondingPeer): number =>
    refusals(peer).length / Math.max(1, peer.status.links.length);
  const [odd] = up.toSorted((a, b) => share(b) - share(a));
  const [refusal] = odd ? refusals(odd) : [];
  if (!odd || !refusal) return undefined;
  const [bucket, why] = refusal;
  const policies = new Set(up.flatMap(({ status }) => status.buckets[bucket]?.policy ?? []));
  return {
    state: 'fault',
    sentence:
      policies.size > 1
        ? `${odd.name} has another policy for the bucket ${bucket}`
        : `${odd.name} does not share the bucket ${bucket}`,
    detail: `Nothing of it is replicated between those who disagree. ${odd.name} says: ${why}.`,
    remedy: suggestInspecting(odd),
  };
};

const checkClocks: Check = ({ up }) => {
  const all = up.filter(hasWrongClock);
  const [first] = all;
  return (
    first && {
      state: 'fault',
      sentence: verb(
        all,
        `The clock of ${first.name} is ${formatClockOffset(first)}`,
        `The clocks of ${formatList(listNames(all))} are off`,
      ),
      detail:
        'Of two writes the wrong one may win, and writes from too far in the future are held back. Set it right, with NTP for instance.',
      remedy: suggestInspecting(first),
    }
  );
};

/** What a whole side of a cut lacks goes without saying. */
const checkLag: Check = ({ groups }) => {
  const trails = (peer: RespondingPeer, side: readonly RespondingPeer[]): boolean =>
    groups.length === 1 || side.some((other) => countMissingWrites(other) < countMissingWrites(peer));
  const all = groups
    .flatMap((side) => side.filter((peer) => isBehind(peer) && trails(peer, side)))
    .sort((a, b) => b.behindMs - a.behindMs);
  const [first] = all;
  if (!first) return undefined;
  const lag = Object.entries(first.lag).map(([bucket, count]) => `${formatNumber(count)} in ${bucket}`);
  return {
    state: 'behind',
    sentence: verb(
      all,
      `${first.name} is ${pluralize(countMissingWrites(first), 'write')} behind, for ${formatElapsed(first.behindMs)}`,
      `${formatList(listNames(all))} are behind, for up to ${formatElapsed(first.behindMs)}`,
    ),
    detail: `${first.name} lacks ${formatList(lag)}. It fetches them by itself, as fast as its links and its disk allow.`,
    remedy: suggestInspecting(first),
  };
};

const checkDivergence: Check = ({ up, clusterStatus }) => {
  const odd = up.map((peer) => findDivergedBucket(peer, clusterStatus));
  const bucket = odd.find((one) => one !== undefined);
  const all = up.filter((_, i) => bucket !== undefined && odd[i] === bucket);
  return (
    all[0] && {
      state: 'fault',
      sentence: `${formatList(listNames(all))} ${verb(all, 'holds other', 'hold different')} data in ${bucket}`,
      detail: 'The writes are the same. The peers repair that by themselves; comparing names the keys.',
      remedy: suggestInspecting(all[0]),
    }
  );
};

const checkStarting: Check = ({ up }) => {
  const all = up.filter(isStarting);
  if (all.length === 0 || up.length === 1) return undefined;
  return {
    state: 'idle',
    sentence: `${formatList(listNames(all))} ${verb(all, 'is', 'are')} starting`,
    detail: 'Links come in a moment.',
  };
};

const listOwnBuckets = ({ clusterStatus, up }: Cluster) =>
  Object.entries(up.find(({ id }) => id === clusterStatus.self)?.status.buckets ?? {});

const checkConflicts: Check = (cluster) => {
  const all = listOwnBuckets(cluster).filter(([, { conflicts = 0 }]) => conflicts > 0);
  const keys = sum(all.map(([, { conflicts = 0 }]) => conflicts));
  return (
    all[0] && {
      state: 'both',
      sentence: `${keys === 1 ? 'One key has' : `${formatNumber(keys)} keys have`} more than one value`,
      detail: `In ${formatList(all.map(([name]) => name))} values were written by those who had not seen each other’s. All are kept until somebody chooses.`,
      remedy: { do: 'settle', bucket: all[0][0] },
    }
  );
};

function buildHealthyFinding(cluster: Cluster): Finding {
  const { up, clusterStatus } = cluster;
  const buckets = listOwnBuckets(cluster);
  const keys = sum(buckets.map(([, bucket]) => bucket.keys));
  const isMoving = up.some((peer) => countMissingWrites(peer) > 0);
  const held = `${pluralize(keys, 'key')} in ${pluralize(buckets.length, 'bucket')}.`;
  if (up.length === 1)
    return {
      state: 'idle',
      sentence: `${up[0]?.name} is running alone`,
      detail: `${held} Name its address in the config of another peer, or invite one if it is secure, and they will share them.`,
    };
  if (keys === 0 && !isMoving && clusterStatus.writes.length === 0)
    return {
      state: 'idle',
      sentence: `${up.length} peers are running, and hold nothing yet`,
      detail: 'Write something, and watch it reach the others.',
    };
  const ms =
    clusterStatus.writes.find((write) => write.replicas === up.length && write.ms !== null)?.ms ?? null;
  const all = up.length === 2 ? 'Both peers' : `All ${up.length} peers`;
  return {
    state: 'sync',
    // Under load they are equal for moments only: the sentence must not flicker.
    sentence:
      isMoving || clusterStatus.writesPerSecond >= 2
        ? `${all} are linked, and keep up with the writes`
        : `${all} hold the same data`,
    detail: ms === null ? held : `${held} A recent write was everywhere after ${formatDuration(ms)}.`,
  };
}

/** The worst first, and a cause before what follows from it. */
const CHECKS: readonly Check[] = [
  checkPartitions,
  checkFailedPeers,
  checkMemory,
  checkUnresponsive,
  checkStarting,
  checkLeaders,
  checkVoters,
  checkRefusedBuckets,
  checkDivergence,
  checkClocks,
  checkWrites,
  checkLag,
  checkReplacedMembers,
  checkConflicts,
];

/** All that is wrong with a cluster, or that nothing is. The first is the headline. */
export function runHealthChecks(clusterStatus: ClusterStatus): [Finding, ...Finding[]] {
  const cluster = {
    clusterStatus,
    up: listRespondingPeers(clusterStatus),
    groups: findPartitions(clusterStatus),
  };
  const [worst = buildHealthyFinding(cluster), ...others] = CHECKS.flatMap((check) => check(cluster) ?? []);
  return [worst, ...others];
}
