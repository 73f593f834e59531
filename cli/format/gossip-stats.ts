function formatBytes(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const size = bytes / 1024 ** power;
  return `${power === 0 ? String(size) : size.toFixed(1)} ${units[power] ?? ''}`;
}

/**
 * Formats a peer's gossip traffic counters. "Redundancy" is a ratio of received push messages: the number of
 * duplicates divided by the number that delivered a new write.
 * @returns an empty array if the peer has not sent or received any writes
 */
export function formatGossipStats(counters: Readonly<Record<string, number>>): string[] {
  const getCounter = (name: string): number => counters[name] ?? 0;
  const lines = [...formatReceived(getCounter), ...formatSent(getCounter)];
  if (lines.length === 0) return [];
  const usefulBytes = getCounter('usefulBytesReceived') + getCounter('deltaBytesReceived');
  return [
    ...lines,
    `broadcast tree: grafts (links added) ${formatCount(getCounter('graftsSent'))} sent, ${formatCount(getCounter('graftsReceived'))} received; ` +
      `prunes (links removed) ${formatCount(getCounter('prunesSent'))} sent, ${formatCount(getCounter('prunesReceived'))} received`,
    `${formatBytes(getCounter('bytesSent'))} sent; ${formatBytes(getCounter('bytesReceived'))} received, ${formatBytes(usefulBytes)} of it new writes`,
  ];
}

type Counter = (name: string) => number;

function formatReceived(getCounter: Counter): string[] {
  const duplicates = getCounter('pushesDuplicate');
  const byDeltas = getCounter('deltaEntriesReceived');
  const usefulPushes = getCounter('pushesReceived') - duplicates;
  if (usefulPushes + duplicates + byDeltas === 0) return [];
  const copies = `${formatCount(duplicates)} ${duplicates === 1 ? 'duplicate' : 'duplicates'}`;
  const redundancy = (duplicates / Math.max(1, usefulPushes)).toFixed(2);
  const hops = getCounter('hops') / getCounter('hopsCounted');
  return [
    `received ${formatWrites(usefulPushes)} by push and ${formatCount(byDeltas)} by anti-entropy; ${copies}, redundancy ${redundancy}`,
    ...(Number.isNaN(hops)
      ? []
      : [`${hops.toFixed(1)} hops on average, ${formatCount(getCounter('hopsMax'))} at most`]),
  ];
}

function formatSent(getCounter: Counter): string[] {
  const pushed = getCounter('pushesSent');
  const byDeltas = getCounter('deltaEntriesSent');
  return pushed + byDeltas === 0
    ? []
    : [`sent ${formatWrites(pushed)} by push and ${formatCount(byDeltas)} by anti-entropy`];
}

const formatCount = (number: number): string => number.toLocaleString('en-US');

const formatWrites = (number: number): string => `${formatCount(number)} write${number === 1 ? '' : 's'}`;
