/** Counter values, summed over all peers. */
export type Counts = Readonly<Record<string, number>>;

export function sumCounts(all: readonly Counts[]): Counts {
  const sum: Record<string, number> = {};
  for (const counts of all) {
    for (const [name, count] of Object.entries(counts)) sum[name] = (sum[name] ?? 0) + count;
  }
  return sum;
}

export const minus = (later: Counts, earlier: Counts): Counts =>
  Object.fromEntries(Object.entries(later).map(([name, count]) => [name, count - (earlier[name] ?? 0)]));

/** The cost of a write in a full mesh. */
export interface Cost {
  readonly writes: number;
  /**
   * The ratio of push messages received to the minimum needed to deliver each write to every peer. The
   * optimum is 1.
   */
  readonly redundancy: number;
  /** The number of duplicate push messages per write. */
  readonly duplicates: number;
  /** The number of HAVE, GRAFT and PRUNE messages sent per write. */
  readonly haves: number;
  readonly grafts: number;
  readonly prunes: number;
  /** Entries received through anti-entropy, per write. */
  readonly byDeltas: number;
  /** Payload bytes on all links, per write. */
  readonly bytes: number;
}

export function computeCost(counts: Counts, peers: number): Cost {
  const writes = counts['writes'] ?? 0;
  const perWrite = (name: string): number => (writes === 0 ? NaN : (counts[name] ?? 0) / writes);
  return {
    writes,
    redundancy: perWrite('pushesReceived') / (peers - 1),
    duplicates: perWrite('pushesDuplicate'),
    haves: perWrite('havesSent'),
    grafts: perWrite('graftsSent'),
    prunes: perWrite('prunesSent'),
    byDeltas: perWrite('deltaEntriesReceived'),
    bytes: perWrite('bytesSent'),
  };
}

/** Returns the number of links in a full mesh. */
export const countLinks = (peers: number): number => (peers * (peers - 1)) / 2;
