import { colors } from '../format/colors.ts';
import { listConnectorProblems } from '../../src/reporting/health/connector-checks.ts';
import { getSeverity } from '../../src/reporting/health/health-finding.ts';
import { formatLabels } from '../../src/model/placement/selectors.ts';
import type { BucketStatus, PeerInfo, Status } from '../../src/contract/schemas/status.ts';
import { MEMORY_EFFECTS, MEMORY_HINT } from '../../src/model/memory-state.ts';
import { describeReplacedMember, isBackupOverdue } from '../../src/contract/types/health.ts';
import { type CommandModule, usageError } from '../command.ts';
import { formatGossipStats } from '../format/gossip-stats.ts';
import { formatDeciders } from '../format/deciders.ts';
import { formatLeader } from '../format/leader-status.ts';
import { formatLatencyTable } from '../format/latency.ts';
import { formatFailure, formatPlacementLines, formatWarning } from '../format/placement.ts';
import { printResult, formatName } from '../output.ts';
import {
  formatLagLines,
  formatPeersTable,
  formatSyncSummary,
  formatWriteWaitLines,
  isOffline,
  listUnreachableMembers,
} from '../format/sync-status.ts';
import { formatKeyCount, formatTable } from '../format/table.ts';
import { formatSecurityStatus } from '../format/security.ts';
import {
  formatDuration,
  formatElapsed,
  formatNumber,
  formatSize,
  pluralize,
} from '../../src/reporting/format.ts';
import { chooseShownUrl } from '../../src/model/base/address-checks.ts';
import { describeAbsentPeer } from '../../src/model/base/absent-peer-hints.ts';

const OFFLINE_TEXT = 'this peer works with its own copies, and exchanges the writes when a link is back';

export const command: CommandModule = {
  usage: {
    arguments: [],
    options: [
      ['--cluster', 'query all peers; print the problems, most severe first, and a table of the peers'],
    ],
    details: `Includes buckets, backups, connectors, members, replication lag and write latency. Two peers
      with the same bucket hash hold the same values, apart from those with a TTL. --bucket limits the report
      to one bucket.`,
    examples: [
      'config1 status',
      'policies status --bucket orders',
      'config1 status --cluster',
      'config1 status --json',
    ],
  },

  async run({ cliSession, options }) {
    const isCluster = options['cluster'] === true;
    if (isCluster && cliSession.options.bucket !== undefined) {
      throw usageError('status', '--cluster covers all buckets and does not take --bucket');
    }
    const client = await cliSession.connect();
    if (isCluster) {
      const { fetchClusterStatus, formatClusterStatus } = await import('../cluster-status.ts');
      const cluster = await fetchClusterStatus(client);
      await printResult(cliSession, cluster, () => formatClusterStatus(cluster));
      return undefined;
    }
    const { value } = await client.call('status', cliSession.eventOptions());
    const status = { ...value, url: chooseShownUrl(value.url, client.url) };
    // The text report of a secure peer also lists its unencrypted and refused links.
    const needsMembers = status.fingerprint !== undefined && !cliSession.json;
    const members = needsMembers ? (await client.call('getPeers', {})).value : [];
    await printResult(cliSession, status, () => formatStatus(status, status.clock, members));
    return undefined;
  },
};

/** @param now the time at the peer, in milliseconds since the Unix epoch */
export function formatStatus(status: Status, now = Date.now(), members: readonly PeerInfo[] = []): string {
  const { id, name, version, cluster, storage, durability, uptimeMs } = status;
  const url = status.fingerprint === undefined ? status.url : status.url.replace(/^http:/, 'https:');
  const lines = [
    `${colors.bold(formatName(name))}  ${url}  ${id}`,
    `cluster ${formatName(cluster)}, version ${version}, storage ${storage}, durability ${durability}, up ${formatElapsed(uptimeMs)}`,
  ];
  if (status.labels) lines.push(formatName(`labels ${formatLabels(status.labels).join(' ')}`));
  if (status.restoredBackup) lines.push(`rebuilt from backup ${formatName(status.restoredBackup)}`);
  lines.push(
    ...formatSecurityStatus(status, members, now),
    ...formatDisk(status, now),
    ...formatMemory(status),
    ...formatBackup(status),
    ...formatConnectors(status),
    ...formatDns(status, now),
  );
  const summary = [formatSyncSummary(status)];
  if (status.notReady) summary.push(colors.yellow(formatName(status.notReady.reason)));
  else if (isOffline(status)) summary.push(OFFLINE_TEXT);
  // A cause comes before its symptoms.
  if (isOffline(status)) lines.push(...summary, ...formatProblems(status));
  else lines.push(...formatProblems(status), ...summary);
  const buckets = Object.entries(status.buckets).map(([bucket, info]) => [
    bucket,
    info.policy,
    formatKeyCount(info),
    info.hash,
    { styled: formatBucketState(bucket, info, status) },
  ]);
  for (const [bucket, { policy }] of Object.entries(status.placement ?? {})) {
    if (Object.hasOwn(status.buckets, bucket)) continue;
    buckets.push([bucket, policy, '-', '-', { styled: formatRemoteBucketState(bucket, status) }]);
  }
  const parts = [
    lines.join('\n'),
    formatTable(['bucket', 'policy', 'keys', 'hash', 'state'], buckets).trimEnd(),
  ];
  const peers = formatPeersTable(status);
  if (peers !== '') parts.push(peers);
  const latency = formatLatencyTable(status.latency, uptimeMs);
  if (latency !== '') parts.push(latency);
  const leaders = Object.entries(status.buckets).flatMap(([bucket, { leadership }]) =>
    leadership ? [`bucket ${bucket}: ${formatLeader(leadership)}`] : [],
  );
  const remarks = [
    ...formatWriteWaitLines(status),
    ...formatPlacementLines(status),
    ...leaders,
    ...formatDeciders(status),
    ...formatLagLines(status, now),
    ...formatAbsentPeers(status),
    ...formatTombstones(status, now),
  ];
  if (remarks.length > 0) parts.push(remarks.join('\n'));
  const gossip = formatGossipStats(status.counters);
  if (gossip.length > 0) parts.push(['gossip since this peer started:', ...gossip].join('\n'));
  return `${parts.join('\n\n')}\n`;
}

/**
 * Returns one line for each write error and each warning. Also returns one line for each replaced cluster
 * member whose old identity still counts towards write quorums. Disk and heap errors are left out, because
 * they are reported separately.
 */
function formatProblems(status: Status): string[] {
  const {
    buckets,
    readOnly,
    replacedMembers = [],
    refusedPeers = [],
    bucketWarnings = [],
    limitWarnings = [],
  } = status;
  const writeErrors = Object.values(buckets).flatMap(({ writeError }) => writeError ?? []);
  const isReportedSeparately = (code: string): boolean => readOnly || code === 'MEMORY_FULL';
  const errors = writeErrors.filter(({ code }) => !isReportedSeparately(code)).map(formatFailure);
  const warnings = bucketWarnings.filter(
    ({ bucket, code }) => code !== 'unavailable' || !awaitsLink(bucket, status),
  );
  return [
    ...new Set([...errors, ...warnings.map(formatWarning)]),
    ...limitWarnings.map(({ message, hint }) => colors.yellow(formatName(`${message}; ${hint}`))),
    ...refusedPeers.map(({ code, reason }) => colors.red(formatName(`${code}: ${reason}`))),
    ...replacedMembers.map((member) => colors.yellow(formatName(describeReplacedMember(member)))),
  ];
}

/** Whether a bucket is unavailable only because this peer is offline and holds no part of it. Its row says so. */
function awaitsLink(bucket: string, status: Status): boolean {
  const summary = status.placement?.[bucket];
  return isOffline(status) && summary?.access === 'forwarded' && summary.copies.complete > 0;
}

function formatRemoteBucketState(bucket: string, status: Status): string {
  if (status.placement?.[bucket]?.access === 'none') return 'held by other peers, not usable here';
  if (awaitsLink(bucket, status)) return colors.yellow('held by other peers, calls fail while offline');
  return 'held by other peers';
}

function formatAbsentPeers(status: Status): string[] {
  // An offline peer cannot know which of the others are running.
  if (isOffline(status)) return [];
  const [first, ...others] = status.peers.filter(({ state }) => state === 'down');
  if (!first) return [];
  if (others.length > 0) return [`for each peer that is down: ${describeAbsentPeer()}`];
  return [formatName(`${first.name ?? first.id} is down: ${describeAbsentPeer(first.id)}`)];
}

function formatBucketState(bucket: string, { inSync, writeError }: BucketStatus, status: Status): string {
  if (inSync) return colors.green('in sync');
  if (isOffline(status)) return writeError ? 'offline, read-only' : 'offline, writable';
  const isTransferring = status.peers.some(
    ({ state, buckets }) => state === 'connected' && Object.hasOwn(buckets, bucket),
  );
  const awaitsMember = !status.notReady && !isTransferring && listUnreachableMembers(status).length > 0;
  return colors.yellow(awaitsMember ? 'may lack writes' : 'catching up');
}

/** Returns one line for each DNS entry of `peers`. */
function formatDns({ dns = [] }: Status, now: number): string[] {
  return dns.map(({ name, addresses, resolvedAt, error }) => {
    const count = `${addresses.length} ${addresses.length === 1 ? 'address' : 'addresses'}`;
    const answer = resolvedAt === null ? 'no answer yet' : `${count}, ${formatElapsed(now - resolvedAt)} ago`;
    return error === undefined
      ? `${name}: ${answer}`
      : colors.yellow(formatName(`${name}: ${answer}; ${error}`));
  });
}

/** Returns lines about read-only mode, disk usage and recovery from corruption. */
function formatDisk({ readOnly, failure, disk }: Status, now: number): string[] {
  const lines: string[] = [];
  if (failure) {
    const { code, message, since } = failure;
    lines.push(colors.red(`read-only for ${formatElapsed(now - since)}, ${code}: ${message}`));
  } else if (readOnly) {
    lines.push(colors.red('read-only: see the log'));
  }
  if (!disk) return lines;
  const { fileBytes, liveBytes, freeBytes } = disk;
  lines.push(
    `disk ${formatSize(fileBytes)}, live ${formatSize(liveBytes)}, reclaimable ${formatSize(freeBytes)}`,
  );
  if (disk.lostAt !== undefined) {
    const age = formatElapsed(now - disk.lostAt);
    lines.push(colors.red(`the data directory was deleted ${age} ago, and the peer started empty`));
  }
  if (disk.salvaged !== undefined) {
    const { restored, unreadable } = disk.salvaged;
    const verb = restored === 1 ? 'was' : 'were';
    const found = `the store was corrupt: ${pluralize(restored, 'unreplicated write')} ${verb} restored`;
    const lost = `${pluralize(unreadable, 'section')} could not be read`;
    lines.push(colors.yellow(unreadable === 0 ? found : `${found}, ${lost}`));
  }
  return lines;
}

/** Returns the age of the last scheduled backup, and the failure since then if there is one. */
function formatBackup({ backup, uptimeMs }: Status): string[] {
  if (!backup) return [];
  const { everyMs, ageMs, lastError } = backup;
  const last = ageMs === null ? 'none has succeeded yet' : `last good one ${formatElapsed(ageMs)} ago`;
  const line = `backup every ${formatDuration(everyMs)}, ${last}`;
  const lines = [isBackupOverdue(backup, uptimeMs) ? colors.red(`${line}, overdue`) : line];
  if (lastError) {
    const failure = `backup failed ${formatElapsed(lastError.ageMs)} ago, ${lastError.message}`;
    lines.push(colors.red(formatName(failure)));
  }
  return lines;
}

/** Returns a line for each connector, and one for each of their problems. */
function formatConnectors({ connectors = [] }: Status): string[] {
  if (connectors === null) return [colors.yellow('connectors: this peer cannot read their state')];
  const states = connectors.map(({ name, state, runner }) =>
    formatName(`connector ${name}: ${state} at ${runner}`),
  );
  const problems = listConnectorProblems({ connectors }).map(({ code, sentence, detail, hint }) => {
    const paint = getSeverity(code) === 'warning' ? colors.yellow : colors.red;
    const problem = formatName(`${sentence}. ${detail}`);
    return `${paint(problem)}\n  ${formatName(hint)}`;
  });
  return [...states, ...problems];
}

/** Returns a warning line about heap usage, or nothing if the memory state is `ok`. */
function formatMemory({ memory }: Status): string[] {
  if (!memory || memory.state === 'ok') return [];
  const { state, usedBytes, limitBytes } = memory;
  const text = `heap ${formatSize(usedBytes)}, limit ${formatSize(limitBytes)}: ${MEMORY_EFFECTS[state]}; ${MEMORY_HINT}`;
  return [state === 'warning' ? colors.yellow(text) : colors.red(text)];
}

/**
 * Returns a line for each bucket with tombstones. The line names the peers that prevent the tombstones from
 * being garbage-collected.
 */
function formatTombstones({ id, buckets }: Status, now: number): string[] {
  return Object.entries(buckets).flatMap(([bucket, { tombstones, gcBlockedBy }]) => {
    if (tombstones === 0) return [];
    const subject = tombstones === 1 ? 'tombstone is' : 'tombstones are';
    const pronoun = tombstones === 1 ? 'it' : 'them';
    const deleted = `bucket ${bucket}: ${formatNumber(tombstones)} ${subject} kept`;
    const waiting = gcBlockedBy.map(({ peer, name, since }) => {
      if (peer === id) return ` until this peer's next periodic report`;
      return ` until ${formatName(name)} (${peer}) confirms ${pronoun}, last report ${formatElapsed(now - since)} ago`;
    });
    return [deleted + waiting.join(',\n  and')];
  });
}
