import { describeReplacedMember, isBackupOverdue, toWriteError } from '../../contract/types/health.ts';
import type { ClusterStatus, ClusterPeer } from '../../contract/schemas/diagnostics.ts';
import { MEMORY_EFFECTS, MEMORY_HINT } from '../../model/memory-state.ts';
import { describeCompleteness } from '../format-completeness.ts';
import { describeProgress } from '../describe-placement.ts';
import { getSeverity, type HealthFinding, type Remedy } from './health-finding.ts';
import { buildHealthyFinding } from './healthy-finding.ts';
import { formatNumber, formatElapsed, formatList, pluralize } from '../format.ts';
import { listBucketWarnings, listOwnBuckets } from './bucket-checks.ts';
import { listConnectorProblems } from './connector-checks.ts';
import { listNearLimits } from './limit-checks.ts';
import {
  type RespondingPeer,
  listRespondingPeers,
  formatClockOffset,
  findPartitions,
  hasWrongClock,
  isBehind,
  isDown,
  isOffline,
  isStarting,
  findDivergedBucket,
  countMissingWrites,
  listNames,
  type LeaderBucketView,
  listLeaderBuckets,
  getDemoState,
} from './peer-conditions.ts';
import { listSpeedProblems, type SpeedProblem } from './speed-checks.ts';
import { describeAbsentPeer, OFFLINE_HINT } from '../../model/base/absent-peer-hints.ts';

interface CheckInput {
  readonly clusterStatus: ClusterStatus;
  readonly up: readonly RespondingPeer[];
  readonly groups: readonly (readonly RespondingPeer[])[];
  readonly leaderBuckets: readonly LeaderBucketView[];
}

type Check = (cluster: CheckInput) => HealthFinding | undefined;

const suggestInspecting = ({ name }: ClusterPeer): Remedy => ({ do: 'inspect', peer: name });
const pickForm = (subjects: readonly unknown[], one: string, several: string): string =>
  subjects.length === 1 ? one : several;

/** Capitalises a text, unless it starts with the name of a peer. */
function toSentence(text: string, names: IteratorObject<string>): string {
  const startsWithName = names.some((name) => text.startsWith(name));
  return startsWithName ? text : text.charAt(0).toUpperCase() + text.slice(1);
}

/** A finding states the times of at most this many members. */
const MAX_DATED_MEMBERS = 3;

/** Says up to when the querying peer has the writes of the members beyond a partition. */
function describeFarSide({ self, clock }: ClusterStatus, groups: CheckInput['groups']): string {
  const farSide = groups.filter((group) => !group.some(({ id }) => id === self)).flat();
  const phrases = farSide.flatMap(({ name, completeUpTo }) =>
    completeUpTo === undefined ? [] : describeCompleteness(name, completeUpTo, clock),
  );
  return phrases.length === 0 ? '' : ` At this peer, ${phrases.slice(0, MAX_DATED_MEMBERS).join('; ')}.`;
}

function describePartition({ clusterStatus, groups }: CheckInput): string {
  const [main = [], second = []] = groups;
  if (main.length === 1) return `${formatList(listNames(groups.flat()))} are cut off from each other`;
  const isAlone = groups.length === 2 && second.length === 1;
  if (isAlone) return `${formatList(listNames(second))} is cut off from the others`;
  const sizes = formatList(
    groups.map(({ length }) => String(length)),
    Infinity,
  );
  const sentence = `The network is partitioned into groups of ${sizes} peers`;
  const ungrouped = clusterStatus.peers.length - groups.flat().length;
  return ungrouped === 0
    ? sentence
    : `${sentence}, not counting ${formatNumber(ungrouped)} whose side is unknown`;
}

const checkPartitions: Check = (cluster) => {
  const { clusterStatus, groups } = cluster;
  const isolated = groups[1]?.[0];
  if (!isolated) return undefined;
  return {
    state: 'cut',
    sentence: describePartition(cluster),
    detail: `Each side keeps serving reads and writes, and catches up when the partition heals.${describeFarSide(clusterStatus, groups)}`,
    remedy: clusterStatus.demo?.links.some((link) => link.cut) ? { do: 'heal' } : suggestInspecting(isolated),
  };
};

const checkFailedPeers: Check = ({ up }) => {
  const all = up.filter(({ status }) => status.failure);
  const [first] = all;
  if (!first) return undefined;
  const areFull = all.every(({ status }) => status.failure?.code === 'DISK_FULL');
  const names = formatList(listNames(all));
  const remedy = suggestInspecting(first);
  if (areFull) {
    const sentence = pickForm(all, `The disk of ${names} is full`, `The disks of ${names} are full`);
    const detail = 'Writes fail there. Free some disk space, and the peer resumes automatically.';
    return { state: 'fault', sentence, detail, remedy };
  }
  const sentence = `${names} ${pickForm(all, 'rejects', 'reject')} all writes`;
  const detail = `${first.name} reports: ${first.status.failure?.message}.`;
  return { state: 'fault', sentence, detail, remedy };
};

/** Reports peers that are short of memory. Only the peers in the most severe memory state are listed. */
const checkMemory: Check = ({ up }) => {
  for (const state of ['critical', 'full', 'warning'] as const) {
    const all = up.filter(({ status }) => status.memory === state);
    const [first] = all;
    if (!first) continue;
    const problem = state === 'warning' ? 'low on memory' : 'out of memory';
    return {
      state: 'fault',
      severity: state === 'warning' ? 'warning' : 'error',
      sentence: `${formatList(listNames(all))} ${pickForm(all, 'is', 'are')} ${problem}`,
      detail: `At ${first.name}, ${MEMORY_EFFECTS[state]}: ${MEMORY_HINT}.`,
      remedy: suggestInspecting(first),
    };
  }
  return undefined;
};

/**
 * Reports peers that do not respond. Such a peer may be down or just partitioned. It is reported as down only
 * if the demo controller confirms that, or if its host refuses connections.
 */
const checkUnresponsive: Check = ({ clusterStatus }) => {
  const { peers } = clusterStatus;
  const all = peers.filter(({ status }) => !status);
  const [first] = all;
  if (!first) return undefined;
  const stateOf = (peer: ClusterPeer): string => getDemoState(clusterStatus, peer);
  const stoppedPeer = all.find((peer) => ['stopped', 'killed'].includes(stateOf(peer)));
  const areConfirmedDown = all.every((peer) => isDown(peer) || stateOf(peer) !== 'running');
  const areStarting = all.every((peer) => stateOf(peer) === 'starting');
  const outage = areConfirmedDown ? 'down' : 'unreachable';
  const condition = areStarting ? 'starting' : outage;
  const isDated = !areStarting && first.unresponsiveMs > 0;
  const duration = isDated ? `, for ${formatElapsed(first.unresponsiveMs)}` : '';
  const recoveryNote = pickForm(
    all,
    'It will catch up when it is back.',
    'They will catch up when they are back.',
  );
  const zones = [...new Set(all.flatMap(({ zone }) => zone ?? []))];
  const respondingZones = new Set(listRespondingPeers(clusterStatus).map(({ zone }) => zone));
  const lost = zones.filter((zone) => !respondingZones.has(zone));
  const zoneNote =
    lost.length > 0 ? `No peer responds in ${pickForm(lost, 'zone', 'zones')} ${formatList(lost)}. ` : '';
  const advice = isOffline(clusterStatus) ? OFFLINE_HINT : describeAbsentPeer(first.id);
  return {
    state: 'down',
    severity: areStarting ? undefined : 'error',
    sentence: pickForm(
      all,
      `${first.name} is ${condition}${duration}`,
      `${all.length} of ${peers.length} peers are ${condition}: ${formatList(listNames(all))}`,
    ),
    detail: areConfirmedDown
      ? zoneNote + recoveryNote
      : `${zoneNote}The cause may be a stopped machine, a hung process or a network partition. ${recoveryNote}`,
    // The demo has a button for this. A peer whose id is unknown is listed under its URL, and is no member.
    hint: clusterStatus.demo || first.id === first.url ? undefined : advice,
    remedy: stoppedPeer ? { do: 'start', peer: stoppedPeer.name } : suggestInspecting(first),
  };
};

const checkLeaders: Check = (cluster) => {
  const { clusterStatus, leaderBuckets } = cluster;
  const leaderBucket = leaderBuckets.find(({ leader }) => !leader);
  if (!leaderBucket) return undefined;
  const { bucket, latest, needed, sides } = leaderBucket;
  const largestSide = Math.max(0, ...sides.map(({ length }) => length));
  const voterCount = latest.voters.length;
  const lacksQuorum = voterCount > 0 && largestSide < needed;
  let why = 'An election is in progress';
  if (voterCount === 0) {
    why = `Reported cause: ${latest.warning}`;
  } else if (lacksQuorum) {
    why = `It needs ${needed} of its ${voterCount} voters, but at most ${largestSide} can reach each other`;
  }
  // A peer that does not respond could be the leader. Only a demo can see across a partition.
  const seesAllPeers = clusterStatus.demo !== undefined || clusterStatus.peers.every(({ status }) => status);
  const cause = checkPartitions(cluster) ?? checkFailedPeers(cluster) ?? checkUnresponsive(cluster);
  return {
    state: 'fault',
    sentence: `The bucket ${bucket} has no ${seesAllPeers ? 'leader' : 'reachable leader'}`,
    detail: `${why}. The bucket is read-only until it has a leader.`,
    hint: lacksQuorum ? latest.warning : undefined,
    remedy: cause?.remedy,
  };
};

/**
 * Reports a bucket that has a leader but is missing some voters, and therefore tolerates fewer failures than
 * intended.
 */
const checkVoters: Check = ({ leaderBuckets }) => {
  for (const { bucket, leader, views, spare } of leaderBuckets) {
    const view = leader && views.get(leader.id);
    if (!view) continue;
    const missing = view.voters.filter(({ state }) => state !== 'up');
    if (missing.length === 0) continue;
    const voters = `${pickForm(missing, 'the voter', 'the voters')} ${formatList(listNames(missing))}`;
    return {
      state: 'fault',
      sentence: `The bucket ${bucket} is missing ${voters}: ${spare === 0 ? 'no' : spare} more may fail`,
      detail: `It accepts writes as long as a majority of its ${view.voters.length} voters is up.`,
      hint: view.warning,
    };
  }
  return undefined;
};

/** Recovery finishes a transaction within a few election timeouts, if all of its buckets have a leader. */
const STUCK_TRANSACTION_MS = 60_000;

/** Uses the leader's report, because a follower that is behind may store a finished transaction. */
const checkTransactions: Check = ({ leaderBuckets }) => {
  for (const { bucket, leader, views } of leaderBuckets) {
    const transactions = leader && views.get(leader.id)?.transactions;
    if (!transactions || transactions.oldestMs < STUCK_TRANSACTION_MS) continue;
    return {
      state: 'fault',
      sentence: `A transaction in the bucket ${bucket} has been pending for ${formatElapsed(transactions.oldestMs)}`,
      detail: `The bucket has ${pluralize(transactions.lockedKeys, 'locked key')}. Its leader must reach the leaders of the transaction's other buckets.`,
    };
  }
  return undefined;
};

/**
 * Reports a peer that rejects writes. Skips errors caused by the disk, by heap usage or by a missing leader,
 * because other checks report those.
 */
const checkWrites: Check = ({ leaderBuckets, up }) => {
  const leaderless = leaderBuckets.filter(({ leader }) => !leader).map(({ bucket }) => bucket);
  for (const peer of up) {
    if (peer.status.failure || isStarting(peer)) continue;
    for (const [bucket, { writeError }] of Object.entries(peer.status.buckets)) {
      if (!writeError || writeError.code === 'MEMORY_FULL') continue;
      if (leaderless.includes(bucket)) continue;
      return {
        state: 'fault',
        sentence: `${peer.name} rejects writes to the bucket ${bucket}`,
        detail: `${peer.name} reports ${writeError.code}: ${writeError.message}.`,
        hint: writeError.hint,
        remedy: suggestInspecting(peer),
      };
    }
  }
  return undefined;
};

/** `isBlocking` selects the warnings that make writes fail, or the others */
const checkBucketWarnings =
  ({ isBlocking }: { isBlocking: boolean }): Check =>
  ({ clusterStatus }) => {
    const [first, ...others] = listBucketWarnings(clusterStatus).filter((warning) => {
      const blocksWrites = toWriteError(warning) !== undefined;
      return blocksWrites === isBlocking;
    });
    if (!first) return undefined;
    const { bucket, message, hint, peers } = first;
    const more =
      others.length > 0 ? ` Run doctor to list ${pluralize(others.length, 'similar problem')}.` : '';
    return {
      state: isBlocking ? 'fault' : 'behind',
      severity: isBlocking ? 'error' : 'warning',
      sentence: toSentence(message, peers.values()),
      detail: `${isBlocking ? 'Requests fail at' : 'Reported by'} ${formatList([...peers])}.${more}`,
      hint,
      remedy: { do: 'place', bucket },
    };
  };

const checkLimits: Check = ({ clusterStatus }) => {
  const [fullest, ...others] = listNearLimits(clusterStatus);
  if (!fullest) return undefined;
  const more = others.length > 0 ? ` Run doctor to list ${pluralize(others.length, 'other limit')}.` : '';
  return {
    state: fullest.usage >= 1 ? 'fault' : 'behind',
    severity: fullest.usage >= 1 ? 'error' : 'warning',
    sentence: fullest.message,
    detail: `Reported by ${formatList(fullest.peers)}.${more}`,
    hint: fullest.hint,
  };
};

const checkSpeed =
  (code: SpeedProblem['code']): Check =>
  ({ clusterStatus }) => {
    const [first, ...others] = listSpeedProblems(clusterStatus).filter((problem) => problem.code === code);
    if (!first) return undefined;
    const { peer, sentence, detail, hint } = first;
    const more =
      others.length > 0 ? ` Run doctor to list ${pluralize(others.length, 'similar problem')}.` : '';
    return { state: 'behind', sentence, detail: detail + more, hint, remedy: { do: 'inspect', peer } };
  };

const checkReplacedMembers: Check = ({ up }) => {
  const [member] = up.flatMap(({ status }) => status.replacedMembers ?? []);
  if (!member) return undefined;
  return {
    state: 'behind',
    sentence: `${member.name} came back with a new identity`,
    detail: 'Writes that wait for all peers fail until the old identity is evicted.',
    hint: describeReplacedMember(member),
  };
};

const checkBackups: Check = ({ up }) => {
  for (const { status } of up) {
    const { backup, uptimeMs } = status;
    if (!backup) continue;
    if (!backup.lastError && !isBackupOverdue(backup, uptimeMs)) continue;
    return {
      state: 'fault',
      severity: 'error',
      sentence: backup.lastError ? 'The last scheduled backup failed' : 'The scheduled backup is overdue',
      detail:
        backup.ageMs === null
          ? 'No backup has succeeded yet.'
          : `The last good backup is ${formatElapsed(backup.ageMs)} old.`,
      hint: backup.lastError?.message,
    };
  }
  return undefined;
};

const checkConnectors: Check = ({ clusterStatus }) => {
  const problems = listConnectorProblems(clusterStatus);
  const problem = problems.find(({ code }) => getSeverity(code) === 'error') ?? problems[0];
  if (!problem) return undefined;
  const severity = getSeverity(problem.code);
  return { ...problem, state: severity === 'error' ? 'fault' : 'behind', severity };
};

const checkRefusedBuckets: Check = ({ up }) => {
  const refusals = (peer: RespondingPeer): [bucket: string, reason: string][] =>
    peer.status.links.flatMap((link) => Object.entries(link.refused ?? {}));
  const refusalsPerLink = (peer: RespondingPeer): number =>
    refusals(peer).length / Math.max(1, peer.status.links.length);
  // A misconfigured peer has refusals on all of its links. The others have them only on their link to it.
  const [outlier] = up.toSorted((a, b) => refusalsPerLink(b) - refusalsPerLink(a));
  if (!outlier) return undefined;
  const [refusal] = refusals(outlier);
  if (!refusal) return undefined;
  const [bucket, why] = refusal;
  const policies = new Set(up.flatMap(({ status }) => status.buckets[bucket]?.policy ?? []));
  return {
    state: 'fault',
    sentence:
      policies.size > 1
        ? `${outlier.name} has a different policy for the bucket ${bucket}`
        : `${outlier.name} does not share the bucket ${bucket}`,
    detail: `The bucket is not replicated between peers whose configs disagree. ${outlier.name} reports: ${why}.`,
    remedy: suggestInspecting(outlier),
  };
};

const checkClocks: Check = ({ up }) => {
  const all = up.filter(hasWrongClock);
  const [first] = all;
  if (!first) return undefined;
  return {
    state: 'fault',
    sentence: pickForm(
      all,
      `The clock of ${first.name} is ${formatClockOffset(first)}`,
      `The clocks of ${formatList(listNames(all))} are off`,
    ),
    detail:
      'The wrong write may win a conflict, and writes from too far in the future are deferred. Correct the clock, for example with NTP.',
    remedy: suggestInspecting(first),
  };
};

/**
 * Reports peers that are missing writes. During a network partition, replication lag between the two sides is
 * expected. In that case, a peer is reported only if it lags behind another peer on the same side of the
 * partition.
 */
const checkLag: Check = ({ groups }) => {
  const lagsBehindSide = (peer: RespondingPeer, side: readonly RespondingPeer[]): boolean =>
    groups.length === 1 || side.some((other) => countMissingWrites(other) < countMissingWrites(peer));
  const all = groups
    .flatMap((side) => side.filter((peer) => isBehind(peer) && lagsBehindSide(peer, side)))
    .sort((a, b) => b.behindMs - a.behindMs);
  const [first] = all;
  if (!first) return undefined;
  const lag = Object.entries(first.lag).map(([bucket, count]) => `${formatNumber(count)} in ${bucket}`);
  return {
    state: 'behind',
    sentence: pickForm(
      all,
      `${first.name} is ${pluralize(countMissingWrites(first), 'write')} behind, for at least ${formatElapsed(first.behindMs)}`,
      `${formatList(listNames(all))} are behind, ${first.name} for at least ${formatElapsed(first.behindMs)}`,
    ),
    detail: `${first.name} is missing ${formatList(lag)}. It catches up automatically, as fast as its links and its disk allow.`,
    remedy: suggestInspecting(first),
  };
};

const checkDivergence: Check = ({ up, clusterStatus }) => {
  const diverged = up.flatMap((peer) => {
    const bucket = findDivergedBucket(peer, clusterStatus);
    return bucket === undefined ? [] : { peer, bucket };
  });
  const [first] = diverged;
  if (!first) return undefined;
  const { bucket } = first;
  const all = diverged.filter((copy) => copy.bucket === bucket).map(({ peer }) => peer);
  return {
    state: 'fault',
    sentence: `${formatList(listNames(all))} ${pickForm(all, 'holds different', 'hold different')} data in ${bucket}`,
    detail:
      'The peers have received the same writes, but their data differs. They repair this automatically. Use "Compare data" to list the affected keys.',
    remedy: suggestInspecting(first.peer),
  };
};

const checkStarting: Check = ({ up }) => {
  const all = up.filter(isStarting);
  if (all.length === 0 || up.length === 1) return undefined;
  return {
    state: 'idle',
    severity: undefined,
    sentence: `${formatList(listNames(all))} ${pickForm(all, 'is', 'are')} starting`,
    detail: 'Links are being established.',
  };
};

/** A peer whose store has failed is not ready either, but `checkFailedPeers` reports it. */
const checkReadiness: Check = ({ up }) => {
  const all = up.filter(({ status }) => status.notReady !== undefined && !status.failure);
  const [first] = all;
  if (!first) return undefined;
  return {
    state: 'behind',
    sentence: `${formatList(listNames(all))} ${pickForm(all, 'is', 'are')} not ready`,
    detail: `${first.name} reports: ${first.status.notReady}.`,
    remedy: suggestInspecting(first),
  };
};

const checkMoves: Check = ({ clusterStatus: { placement = {} } }) => {
  for (const [bucket, summary] of Object.entries(placement)) {
    const progress = describeProgress(summary);
    if (progress === undefined) continue;
    return {
      state: 'behind',
      sentence: `The bucket ${bucket} is moving: ${progress}`,
      detail: 'The former holders serve it until the new holders have caught up.',
      remedy: { do: 'place', bucket },
    };
  }
  return undefined;
};

const checkConflicts: Check = ({ clusterStatus }) => {
  const names: string[] = [];
  let keys = 0;
  for (const [name, { conflicts = 0 }] of listOwnBuckets(clusterStatus)) {
    if (conflicts === 0) continue;
    names.push(name);
    keys += conflicts;
  }
  const [bucket] = names;
  if (bucket === undefined) return undefined;
  const subject = keys === 1 ? 'One key has' : `${formatNumber(keys)} keys have`;
  return {
    state: 'conflict',
    severity: undefined,
    sentence: `${subject} more than one value`,
    detail: `There were concurrent writes in ${formatList(names)}. All values are kept until you resolve the conflict.`,
    remedy: { do: 'resolve', bucket },
  };
};

/**
 * The checks, in the order of findings that have the same severity. A bucket that rejects all writes comes first,
 * because the rest of the cluster cannot make up for it. Otherwise, a cause comes before its symptoms.
 */
const CHECKS = {
  BUCKET_UNUSABLE: checkBucketWarnings({ isBlocking: true }),
  NO_LEADER: checkLeaders,
  PARTITION: checkPartitions,
  PEER_READ_ONLY: checkFailedPeers,
  MEMORY_LOW: checkMemory,
  PEER_UNREACHABLE: checkUnresponsive,
  PEER_STARTING: checkStarting,
  VOTER_MISSING: checkVoters,
  TRANSACTION_STUCK: checkTransactions,
  BUCKET_MISMATCH: checkRefusedBuckets,
  DATA_DIFFERS: checkDivergence,
  CLOCK_OFFSET: checkClocks,
  WRITES_FAIL: checkWrites,
  PEER_NOT_READY: checkReadiness,
  BUCKET_MOVING: checkMoves,
  EVENT_LOOP_BLOCKED: checkSpeed('EVENT_LOOP_BLOCKED'),
  DISK_SLOW: checkSpeed('DISK_SLOW'),
  LINK_SLOW: checkSpeed('LINK_SLOW'),
  PEER_STALLED: checkSpeed('PEER_STALLED'),
  HOLDER_OUT_OF_SYNC: checkSpeed('HOLDER_OUT_OF_SYNC'),
  PEER_BEHIND: checkLag,
  BUCKET_PLACEMENT: checkBucketWarnings({ isBlocking: false }),
  BACKUP_FAILING: checkBackups,
  CONNECTOR_FAILING: checkConnectors,
  LIMIT_NEAR: checkLimits,
  CALLER_THROTTLED: checkSpeed('CALLER_THROTTLED'),
  MEMBER_REPLACED: checkReplacedMembers,
  KEY_CONFLICTS: checkConflicts,
} satisfies Record<string, Check>;

export type HealthCode = keyof typeof CHECKS;

function toCheckInput(clusterStatus: ClusterStatus): CheckInput {
  const groups = findPartitions(clusterStatus);
  const leaderBuckets = listLeaderBuckets(clusterStatus, groups);
  return { clusterStatus, up: listRespondingPeers(clusterStatus), groups, leaderBuckets };
}

/** A finding has the severity of its code, unless the check has set that field. */
function runCheck(code: HealthCode, cluster: CheckInput): HealthFinding | undefined {
  const finding = CHECKS[code](cluster);
  return finding && { severity: getSeverity(code), ...finding };
}

const SEVERITY_ORDER = ['error', 'warning', undefined];

/** Runs one check. Returns `undefined` if it passes. */
export const runHealthCheck = (code: HealthCode, clusterStatus: ClusterStatus): HealthFinding | undefined =>
  runCheck(code, toCheckInput(clusterStatus));

/**
 * Returns one finding for each problem in the cluster. If there are no problems, returns a single finding
 * that reports a healthy cluster. The most severe finding comes first, and is used as the headline.
 */
export function runHealthChecks(clusterStatus: ClusterStatus): [HealthFinding, ...HealthFinding[]] {
  const cluster = toCheckInput(clusterStatus);
  const codes = Object.keys(CHECKS) as HealthCode[];
  const findings = codes.flatMap((code) => runCheck(code, cluster) ?? []);
  findings.sort((a, b) => SEVERITY_ORDER.indexOf(a.severity) - SEVERITY_ORDER.indexOf(b.severity));
  const [worst, ...others] = findings;
  return worst ? [worst, ...others] : [buildHealthyFinding(clusterStatus)];
}
