import { formatNumber, formatSize, pluralize } from '../../src/reporting/format.ts';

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
  const formatCounter = (name: string): string => formatNumber(getCounter(name));
  const grafts = `${formatCounter('graftsSent')} sent, ${formatCounter('graftsReceived')} received`;
  const prunes = `${formatCounter('prunesSent')} sent, ${formatCounter('prunesReceived')} received`;
  const sent = formatSize(getCounter('bytesSent'));
  const received = formatSize(getCounter('bytesReceived'));
  return [
    ...lines,
    `broadcast tree: grafts (links added) ${grafts}; prunes (links removed) ${prunes}`,
    `${sent} sent; ${received} received, ${formatSize(usefulBytes)} of it new writes`,
  ];
}

type Counter = (name: string) => number;

function formatReceived(getCounter: Counter): string[] {
  const duplicates = getCounter('pushesDuplicate');
  const byDeltas = getCounter('deltaEntriesReceived');
  const usefulPushes = getCounter('pushesReceived') - duplicates;
  if (usefulPushes + duplicates + byDeltas === 0) return [];
  const copies = pluralize(duplicates, 'duplicate');
  const redundancy = (duplicates / Math.max(1, usefulPushes)).toFixed(2);
  const hops = getCounter('hops') / getCounter('hopsCounted');
  const summary = `received ${pluralize(usefulPushes, 'write')} by push and ${formatNumber(byDeltas)} by anti-entropy; ${copies}, redundancy ${redundancy}`;
  if (Number.isNaN(hops)) return [summary];
  return [summary, `${hops.toFixed(1)} hops on average, ${formatNumber(getCounter('hopsMax'))} at most`];
}

function formatSent(getCounter: Counter): string[] {
  const pushed = getCounter('pushesSent');
  const byDeltas = getCounter('deltaEntriesSent');
  return pushed + byDeltas === 0
    ? []
    : [`sent ${pluralize(pushed, 'write')} by push and ${formatNumber(byDeltas)} by anti-entropy`];
}
