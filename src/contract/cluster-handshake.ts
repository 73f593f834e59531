import { LIBRARY_HANDSHAKE } from './client-handshake.js';

/**
 * The handshake of a cluster client. It adds four things to the protocol of the library:
 * - The peer sends `STOPPING_EVENT` before it shuts down, and keeps serving until the client disconnects.
 * - The peer rejects a request that it reads after the time in the request's `notAfter` option. A steady
 *   upload extends that time, at most to the option `deadline`.
 * - The peer rejects a write that does not meet the `ReplayCondition` in its `requires` option.
 * - Every stream starts with a marker, which is an event without a key or topic. The marker of a watch has
 *   the cursor at which the watch starts, and further markers bring that cursor up to date.
 */
export const CLUSTER_HANDSHAKE = { ...LIBRARY_HANDSHAKE, failover: true } as const;

/**
 * Makes sure that the store that executes a replay has the effects of the earlier attempts.
 * - `leader`: the bucket must be a leader bucket.
 * - `own-copy`: the peer must not forward the write, except in a leader bucket.
 */
export type ReplayCondition = 'leader' | 'own-copy';

/** The `details` of the error for an attempt that did not meet its `ReplayCondition`, and had no effect. */
export const CONDITION_NOT_MET = { reason: 'replay-condition' } as const;

/** Requests a `PeerReport`. Its argument says whether the report must list the other peers. */
export const PROBE_EVENT = 'probe';

export const STOPPING_EVENT = 'stopping';

/** The `details` of an `OVERLOADED` error for a request that was late or that reached a stopping peer. */
export const NOT_STARTED = { started: false } as const;
