/** Sizes for people. */
function formatBytes(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const size = bytes / 1024 ** power;
  return `${power === 0 ? String(size) : size.toFixed(1)} ${units[power] ?? ''}`;
}

/**
 * How writes came and went, and what it cost, by a peer's counters: `redundancy` is needless copies for each needed one.
 * @returns nothing where nothing has come or gone yet
 */
export function formatGossipStats(counters: Readonly<Record<string, number>>): string[] {
  const of = (name: string): number => counters[name] ?? 0;
  const lines = [...formatReceived(of), ...formatSent(of)];
  if (lines.length === 0) return [];
  const least = of('usefulBytesReceived') + of('deltaBytesReceived');
  return [
    ...lines,
    `grafts: ${formatCount(of('graftsSent'))} sent, ${formatCount(of('graftsReceived'))} received; ` +
      `prunes: ${formatCount(of('prunesSent'))} sent, ${formatCount(of('prunesReceived'))} received`,
    `${formatBytes(of('bytesSent'))} sent; ${formatBytes(of('bytesReceived'))} received, ${formatBytes(least)} of which had to come`,
  ];
}

type Counter = (name: string) => number;

function formatReceived(of: Counter): string[] {
  const [duplicates, byDeltas] = [of('pushesDuplicate'), of('deltaEntriesReceived')];
  const needed = of('pushesReceived') - duplicates;
  if (needed + duplicates + byDeltas === 0) return [];
  const copies = `${formatCount(duplicates)} needless ${duplicates === 1 ? 'copy' : 'copies'}`;
  const redundancy = (duplicates / Math.max(1, needed)).toFixed(2);
  const hops = of('hops') / of('hopsCounted');
  return [
    `received ${formatWrites(needed)} by push and ${formatCount(byDeltas)} by comparison; ${copies}, redundancy ${redundancy}`,
    ...(Number.isNaN(hops)
      ? []
      : [`${hops.toFixed(1)} hops on average, ${formatCount(of('hopsMax'))} at most`]),
  ];
}

function formatSent(of: Counter): string[] {
  const [pushed, byDeltas] = [of('pushesSent'), of('deltaEntriesSent')];
  return pushed + byDeltas === 0
    ? []
    : [`sent ${formatWrites(pushed)} by push and ${formatCount(byDeltas)} by comparison`];
}

const formatCount = (number: number): string => number.toLocaleString('en-US');

const formatWrites = (number: number): string => `${formatCount(number)} write${number === 1 ? '' : 's'}`;
