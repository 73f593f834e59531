/**
 * How full the JavaScript heap of a peer is, in ascending order:
 * - `ok`
 * - `warning`: the heap is close to the limit; everything still works.
 * - `full`: the peer rejects new keys from its own clients.
 * - `critical`: the peer rejects every write except deletes, and pauses replication from other peers.
 */
export const MEMORY_STATES = ['ok', 'warning', 'full', 'critical'] as const;

/** How full the JavaScript heap of a peer is. docs/reference/limits.md describes each state. */
export type MemoryState = (typeof MEMORY_STATES)[number];

/** Describes the effect of each state other than `ok`. Shown in logs, errors, the CLI and the console. */
export const MEMORY_EFFECTS: Readonly<Record<Exclude<MemoryState, 'ok'>, string>> = {
  warning: 'the heap is filling up, and the peer will soon reject new keys',
  full: 'the heap is full, so the peer rejects new keys',
  critical: 'the heap is exhausted, so the peer accepts only deletes and has paused incoming replication',
};

/** What the operator can do in each state other than `ok`. */
export const MEMORY_HINT =
  'delete keys, or restart the peer with a larger heap (NODE_OPTIONS=--max-old-space-size=<MB>)';

/** The heap usage of the process that runs a peer. */
export interface MemoryStatus {
  /** `ok`, `warning`, `full` (new keys are rejected) or `critical` (only deletes are accepted). */
  readonly state: MemoryState;
  /** The estimated bytes in use by the whole process, excluding garbage that is not yet collected. */
  readonly usedBytes: number;
  /** The state becomes `full` when `usedBytes` reaches this value. It is set by `limits.heapPercent`. */
  readonly limitBytes: number;
  /** An estimate of how much of `usedBytes` is used by this peer's key index. */
  readonly indexBytes: number;
}
