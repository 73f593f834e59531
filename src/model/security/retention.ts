/** The periods that derive from the retention time, which is `gossip.evictAfterMs`. */

const SWEEPS_PER_RETENTION = 16;
const LONGEST_SWEEP_INTERVAL_MS = 600_000;

/** How often a peer looks for records to reclaim. */
export const getSweepIntervalMs = (retentionMs: number): number =>
  Math.min(retentionMs / SWEEPS_PER_RETENTION, LONGEST_SWEEP_INTERVAL_MS);

const RENEWALS_PER_RETENTION = 4;

/** How often a peer renews its presence record, and the least time between two checkpoints. */
export const getRenewalIntervalMs = (retentionMs: number): number => retentionMs / RENEWALS_PER_RETENTION;

/** How long a peer holds a record, whatever its date, before a checkpoint may make its effect permanent. */
export const getProbationMs = (retentionMs: number): number => Math.ceil(retentionMs / 2);

/** What a peer knows when it looks for records to reclaim. */
export interface SweepContext {
  /** Whole milliseconds since 1970. The local clock and that of a neighbour have both reached this time. */
  readonly now: number;
  readonly retentionMs: number;
  /** The keys of the neighbours. */
  readonly linked: ReadonlySet<string>;
  readonly isTemporary: boolean;
}
