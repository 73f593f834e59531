/* Limits of the API that clients need too. This file must not import Zod. */

export const DEFAULT_PAGE_ROWS = 1000;
export const MAX_PAGE_ROWS = 10_000;
/**
 * The maximum size of a page of entries, in bytes. A page that reaches this size has fewer rows than
 * requested.
 */
export const MAX_PAGE_BYTES = 8 * 2 ** 20;
/**
 * A value of at least this length is sent as an attachment. A `set` counts characters, and a `get` counts
 * bytes. A shorter value stays in the JSON text of its packet.
 */
export const MIN_ATTACHED_LENGTH = 1024;
export { MAX_TTL_MS } from '../model/base/time-units.ts';
export { MAX_LIST } from '../model/base/list-limits.ts';
/** A metrics sample or a node summary lists at most this many lagging or unreachable peers. */
export const MAX_LISTED_PEERS = 16;
/** A peer is reported as lagging once it has been missing a write for this long. */
export const LAG_THRESHOLD_MS = 1_000;
/** The maximum delay that the demo can add to a link. A longer delay would make handshakes time out. */
export const MAX_DELAY_MS = 2000;

/** The maximum number of cluster members listed in `gcBlockedBy`. */
export const MAX_GC_BLOCKERS = 8;

/** How long `addPeer` waits for its first attempt, in milliseconds. It outlasts the default dial timeout. */
export const MAX_LINK_WAIT_MS = 6_000;

/** The longest delay that `setTimeout` supports, 2^31 - 1. With a longer delay, the timer fires at once. */
export const MAX_TIMER_MS = 2_147_483_647;

/** An error message shows only this many characters from the two ends of a longer path. */
export const PATH_HEAD_LENGTH = 100;
export const PATH_TAIL_LENGTH = 97;
export const MAX_PATH_LENGTH = 200;

/** The number of rows that `clients` returns. */
export const DEFAULT_LISTED_CLIENTS = 20;
export const MAX_LISTED_CLIENTS = 10_000;

/** A hard disk flushes in about 10 ms. Ten times that allows only ten durable commits per second. */
export const MAX_FLUSH_MS = 100;
/** A longer round trip is slow for a link within one zone. */
export const MAX_ZONE_RTT_MS = 150;

/**
 * The most peers that one invitation admits. With the default limits, one address may have as many handshakes
 * under way, so all of them can join at once from behind one NAT.
 */
export const MAX_INVITATION_USES = 100;

/** With `catchUp`, `buckets` waits this long for the other peers, and as long again for their writes, in milliseconds. */
export const MAX_CATCH_UP_STEP_MS = 3_000;
