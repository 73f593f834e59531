/** The limits and intervals of the client. */

/** The default of the option `timeoutMs`, for `connect` and for `transaction`. */
export const DEFAULT_TIMEOUT_MS = 10_000;
/** The interval at which the client asks for lost ephemeral keys, and tries again to recreate keys. */
export const EPHEMERAL_SYNC_MS = 1_000;
/** Minimum time between two attempts to connect, in milliseconds. */
export const REDIAL_INTERVAL_MS = 250;
/** How long `close` waits for the next pending call to end. It is half of the time that `docker stop` allows. */
export const CLOSE_GRACE_MS = 5_000;

/** A client starts a call while fewer calls and bytes than this are in flight. Both are below a peer's limits. */
export const MAX_IN_FLIGHT = { calls: 1_000, bytes: 4_194_304 };
/** The memory for the calls that wait for their turn, and what each one takes besides its arguments. */
export const MAX_WAITING_BYTES = 268_435_456;
export const WAITING_CALL_BYTES = 1_024;

/** The bytes that a packet adds to a lone call. */
export const PACKET_OVERHEAD = 16;

/** The maximum number of issues in an error message. A long array could produce one issue per item. */
export const MAX_LISTED_ISSUES = 5;
export const MAX_QUOTED_KEY_LENGTH = 64;

/**
 * How long a session stays with the endpoint that has its writes, in milliseconds. During a partition, each
 * of its calls would otherwise wait first at an endpoint that is behind.
 */
export const SESSION_AFFINITY_MS = 5_000;
export const MAX_PENDING_CALLS = 250_000;

/** How long writes wait for a new leader after the leader has announced its shutdown, in milliseconds. */
export const MAX_STEP_DOWN_MS = 5_000;
/** How often the client chooses its endpoint again, so that new and restarted peers get their share. */
export const REBALANCE_MS = 60_000;
/** The error for an outage quotes the failures of at most this many endpoints. */
export const MAX_QUOTED_FAILURES = 3;

/** The circuit opens after this many consecutive failures. */
export const MAX_FAILURES = 3;
/** A probe asks for the list of peers this often. */
export const LISTING_INTERVAL_MS = 5_000;
/** A client that is unused for this long probes only once in `LISTING_INTERVAL_MS`, to cost the peers little. */
export const UNUSED_AFTER_MS = 10_000;
/** An idle client with one connection probes this often, to notice that its peer is frozen or cut off. */
export const IDLE_PROBE_INTERVAL_MS = 20_000;
/** Such a client asks for the list of peers this often, and whenever it connects. */
export const RARE_LISTING_INTERVAL_MS = 600_000;
