/* The records that the runner of a connector publishes. */
import * as z from 'zod';
import { count, type Infer, writeError } from './shared-reply-fields.ts';

/** `at` is the time of the failure, in milliseconds since 1970. */
const timedError = writeError.extend({ at: z.number() });

export const connectorStatus = z.object({
  name: z.string(),
  /**
   * - `starting`: the runner is opening the target and the source.
   * - `copying`: it delivers a full copy of a bucket, or sweeps the target after one.
   * - `streaming`: it delivers changes as they happen.
   * - `waiting`: it cannot read a source bucket. `lastError` says why. Other buckets continue.
   * - `retrying`: the last attempt failed. `lastError` says why.
   * - `paused`: an operator has paused it.
   * - `stopped`: the runner has stopped, or has not reported for 30 seconds.
   */
  state: z.enum(['starting', 'copying', 'streaming', 'waiting', 'retrying', 'paused', 'stopped']),
  /** The name of the peer or process that runs the connector, or that ran it last. */
  runner: z.string(),
  /** The source bucket or pattern. */
  from: z.string(),
  /** The type of the sink. */
  to: z.string(),
  /**
   * For how long the target has been behind the runner's peer, in milliseconds; 0 if it is up to date. It starts
   * again when another runner takes over.
   */
  lagMs: count,
  /** The number of records that the current runner has delivered. */
  delivered: count,
  /** The number of full copies of a bucket that the current runner has started. */
  copies: count,
  /** The average over the last minute. */
  recordsPerSecond: z.number(),
  /**
   * The share of the last minute's attempts to deliver a batch that succeeded, from 0 to 1; `null` if there
   * were none. An attempt that produces dead letters counts as a failure.
   */
  successRate: z.number().nullable(),
  deadLetters: count,
  /** Why the connector is `waiting` or `retrying`; otherwise `null`. */
  lastError: timedError.nullable(),
  /** When the runner wrote this status, in milliseconds since 1970. */
  updatedAt: z.number(),
});
/** The state of a connector, as its runner last reported it. @interface */
export type ConnectorStatus = Infer<typeof connectorStatus>;

export const deadLetter = z.object({ bucket: z.string(), key: z.string(), error: timedError });
/** A key whose latest state the connector could not deliver. @interface */
export type DeadLetter = Infer<typeof deadLetter>;
