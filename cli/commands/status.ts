import { pc } from '../format/colors.js';
import type { PeerInfo, Status } from '../../src/contract/schemas/status.js';
import { MEMORY_EFFECTS, MEMORY_HINT } from '../../src/model/memory-state.js';
import { describeReplacedMember, formatWriteError } from '../../src/contract/types/health.js';
import { type CommandModule, usageError } from '../command.js';
import { formatDuration, formatKeyCount, formatSize } from '../format/units.js';
import { formatGossipStats } from '../format/gossip-stats.js';
import { formatLeader } from '../format/leader-status.js';
import { formatLatencyTable } from '../format/latency.js';
import { print, formatName } from '../output.js';
import { formatLagLines, formatPeersTable, formatSyncSummary } from '../format/sync-status.js';
import { formatTable } from '../format/table.js';
import { formatSecurityStatus } from '../format/security.js';

export const command: CommandModule = {
  usage: {
    arguments: [],
    options: [['--cluster', 'query all peers; print the problems, the worst first, and a row for each peer']],
    details: `This peer, its buckets, and the others: whether all are in sync, or who is how many writes behind
whom, in which bucket and since when; how many writes of the last minutes went well, and how long they took; who has to
hear of deletes before they can be forgotten; and how writes came and went: over how many links, how often in vain, and
how many bytes it took. Of a peer without a link it tells how far it was when that ended, or when it last announced what
it has. Two peers with the same hash of a bucket hold the same data. --bucket leaves out what is about others.`,
    examples: [
      'config1 status',
      'config1 status --bucket orders',
      'config1 status --cluster',
      'config1 status --json',
    ],
  },

  async run({ session, options }) {
    const isCluster = options['cluster'] === true;
    if (isCluster && session.options.bucket !== undefined)
      throw usageError('status', '--cluster covers all buckets and does not take --bucket');
    const client = await session.connect();
    if (isCluster) {
      const { fetchClusterStatus, formatClusterStatus } = await import('../cluster-status.js');
      const cluster = await fetchClusterStatus(client);
      await print(session.json ? `${JSON.stringify(cluster)}\n` : formatClusterStatus(cluster));
      return undefined;
    }
    const status = (await client.call('status', session.eventOptions())).value as Status;
    const hasMembers = status.fingerprint !== undefined && !session.json;
    const members = hasMembers ? ((await client.call('getPeers', {})).value as PeerInfo[]) : [];
    await print(session.json ? `${JSON.stringify(status)}\n` : formatStatus(status, Date.now(), members));
    return undefined;
  },
};

/** A status for people. @param now milliseconds since 1970 */
export function formatStatus(status: Status, now = Date.now(), members: readonly PeerInfo[] = []): string {
  const { id, name, url, version, cluster, storage, durability, uptimeMs } = status;
  const lines = [
    `${pc.bold(formatName(name))}  ${url}  ${id}`,
    `cluster ${formatName(cluster)}, version ${version}, storage ${storage}, durability ${durability}, up ${formatDuration(uptimeMs)}`,
    ...formatSecurityStatus(status, members, now),
    ...formatDisk(status, now),
    ...formatMemory(status),
    ...formatProblems(status),
    formatSyncSummary(status),
  ];
  const buckets = Object.entries(status.buckets).map(([bucket, info]) => [
    bucket,
    info.policy,
    formatKeyCount(info),
    info.hash,
    { styled: info.inSync ? pc.green('in sync') : pc.yellow('catching up') },
  ]);
  const parts = [
    lines.join('\n'),
    formatTable(['bucket', 'policy', 'keys', 'hash', 'state'], buckets).trimEnd(),
  ];
  const peers = formatPeersTable(status);
  if (peers !== '') parts.push(peers);
  const levels = formatLatencyTable(status.latency);
  if (levels !== '') parts.push(levels);
  const leaders = Object.entries(status.buckets).flatMap(([bucket, { leadership }]) =>
    leadership ? [`bucket ${bucket}: ${formatLeader(leadership)}`] : [],
  );
  const remarks = [...leaders, ...formatLagLines(status, now), ...formatBuckets(status, now)];
  if (remarks.length > 0) parts.push(remarks.join('\n'));
  const gossip = formatGossipStats(status.counters);
  if (gossip.length > 0) parts.push(gossip.join('\n'));
  return `${parts.join('\n\n')}\n`;
}

/** Returns a line for each replaced member, and for each write error other than a disk or heap error. */
function formatProblems({ buckets, readOnly, replacedMembers = [] }: Status): string[] {
  const errors = Object.values(buckets).flatMap(({ writeError }) =>
    writeError && !readOnly && writeError.code !== 'MEMORY_FULL' ? formatWriteError(writeError) : [],
  );
  return [
    ...[...new Set(errors)].map((error) => pc.red(formatName(`writes fail, ${error}`))),
    ...replacedMembers.map((member) => pc.yellow(formatName(describeReplacedMember(member)))),
  ];
}

/** Why nothing can be written, and what the store takes on its disk. */
function formatDisk({ readOnly, failure, disk }: Status, now: number): string[] {
  const lines: string[] = [];
  if (failure) {
    const { code, message, since } = failure;
    lines.push(pc.red(`read-only for ${formatDuration(now - since)}, ${code}: ${message}`));
  } else if (readOnly) {
    lines.push(pc.red('read-only: see the log'));
  }
  if (!disk) return lines;
  const { fileBytes, liveBytes, freeBytes } = disk;
  lines.push(`disk ${formatSize(fileBytes)}, live ${formatSize(liveBytes)}, free ${formatSize(freeBytes)}`);
  if (disk.salvaged !== undefined) {
    const { restored, unreadable } = disk.salvaged;
    const found = `the store was damaged: ${restored.toLocaleString('en-US')} ${restored === 1 ? 'write that nobody else had is' : 'writes that nobody else had are'} back`;
    const lost = `${unreadable.toLocaleString('en-US')} piece${unreadable === 1 ? '' : 's'} could not be read`;
    lines.push(pc.yellow(unreadable === 0 ? found : `${found}, ${lost}`));
  }
  return lines;
}

/** Returns a line about the heap, unless the memory state is `ok`. */
function formatMemory({ memory }: Status): string[] {
  if (!memory || memory.state === 'ok') return [];
  const { state, usedBytes, limitBytes } = memory;
  const text = `heap ${formatSize(usedBytes)}, limit ${formatSize(limitBytes)}: ${MEMORY_EFFECTS[state]}; ${MEMORY_HINT}`;
  return [state === 'warning' ? pc.yellow(text) : pc.red(text)];
}

/** Deletes that are remembered, and for whom. */
function formatBuckets({ buckets }: Status, now: number): string[] {
  return Object.entries(buckets).flatMap(([bucket, { tombstones, gcBlockedBy }]) => {
    if (tombstones === 0) return [];
    const deleted = `bucket ${bucket}: ${tombstones.toLocaleString('en-US')} deleted ${tombstones === 1 ? 'key is' : 'keys are'} remembered`;
    const waiting = gcBlockedBy.map(
      ({ peer, name, since }) =>
        ` until ${formatName(name)} (${peer}) has ${tombstones === 1 ? 'it' : 'them'}, last heard of ${formatDuration(now - since)} ago`,
    );
    return [deleted + waiting.join(',\n  and')];
  });
}
