/** The constants that a client needs to connect to a peer, and the handshake of `rumeur/client`. */
import type { ValueLimits } from './json-validation.js';

export { CLIENTS_PATH, parsePeerUrl } from '../model/base/addresses.js';

/**
 * A Socket.IO client sends this object as `auth` in its handshake. The peer then exchanges values in their
 * stored text form, and sends the client `LIMITS_EVENT`.
 */
export const LIBRARY_HANDSHAKE = { values: 'stored' } as const;

/** The first event that a library client receives. Its arguments are `LibraryLimits` and `ClusterIdentity`. */
export const LIMITS_EVENT = 'limits';

export interface LibraryLimits extends ValueLimits {
  /** The maximum message size in bytes. The peer disconnects a client that exceeds it. */
  readonly messageBytes: number;
  /** The maximum number of calls in one packet. Absent if the peer does not support pipelining. */
  readonly packetCalls?: number;
  /** The buckets in which the peer runs the reads and writes of a key in the order of their arrival. */
  readonly orderedBuckets?: readonly string[];
}

/**
 * Carries a `SessionUpdate` to the peer, and has no reply. The client must have added its `timeoutMs` to the
 * handshake. The peer then treats all calls without the option `session` as one session, and reports the
 * changes of that session in the field `seen` of its reply packets.
 */
export const SESSION_EVENT = 'seen';

/** A change of what a plain client has seen. Both fields are session tokens. Only a client sends `removed`. */
export interface SessionUpdate {
  readonly added?: string | undefined;
  readonly removed?: string | undefined;
}

/**
 * The peer emits this event before the JWT of a connection expires, if the client's `auth` had `refresh: true`.
 * The client acknowledges it with a new token of the same subject, or with `null` if it has none.
 */
export const TOKEN_EVENT = 'token';
