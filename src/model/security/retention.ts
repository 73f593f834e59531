/** The periods that derive from the retention time, which is `gossip.evictAfterMs`. */

const SWEEPS_PER_RETENTION = 16;
const LONGEST_SWEEP_INTERVAL_MS = 600_000;

/** How often a peer looks for records to reclaim. */
export const getSweepIntervalMs = (retentionMs: number): number =>
  Math.min(retentionMs / SWEEPS_PER_RETENTION, LONGEST_SWEEP_INTERVAL_MS);
