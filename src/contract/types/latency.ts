/** How long things took in the last 5 minutes. */
export interface Percentiles {
  /** How many there were. */
  readonly count: number;
  /** Half of them took no longer, in milliseconds; `null` where all have failed. */
  readonly p50Ms: number | null;
  /** The same of 95 and 99 in a hundred. */
  readonly p95Ms: number | null;
  readonly p99Ms: number | null;
}

/** What a peer was worth to those who use it in the last 5 minutes. */
export interface LatencyStats {
  /**
   * Writes of its own clients and programs, those of one commit as one, and the share of them, up to 1, that did not fail
   * for a reason of the peer's, such as its disk. Absent when there were none.
   */
  writes?: Percentiles & { readonly successRate: number };
  /** Writes of other peers: how long each was on its way here, as far as the clocks agree. Absent when there were none. */
  replication?: Percentiles;
}
