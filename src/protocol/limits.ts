import { MAX_VALUE_BYTES } from '../model/base/stored-value.ts';
import { MAX_CAUSAL_INTERVALS } from '../model/policies/causal-merge.ts';

/** The lowest and highest protocol version that this build supports. */
export const PROTOCOL_MIN = 18;
export const PROTOCOL_MAX = 19;

/**
 * The limits in this file apply to data received from other peers. The `limits` section of the config
 * restricts only local writes.
 */
export const MAX_MESSAGE_BYTES = 17 * 2 ** 20;
export { MAX_VALUE_BYTES };
/** The maximum size of all keys in one frame, as JSON. Limits the memory allocated during decoding. */
export const MAX_KEYS_BYTES = 2 ** 20;
/** The maximum size of a text field, such as a name, URL or reason. */
export const MAX_TEXT_BYTES = 1024;
/** The maximum length of an encoded public key or signature. */
export const MAX_KEY_TEXT_LENGTH = 200;
/** The maximum number of stored buckets that one peer holds. */
export const MAX_BUCKETS = 1024;
/** The maximum number of labels in a member record. */
export const MAX_LABELS = 16;
/** The maximum number of records in a `trust` message. */
export const MAX_SENT_TRUST_RECORDS = 500;
export const MAX_ADDRESSES = 1024;
/** The maximum length of `knownPeers` in a `hello`. Each peer takes two hashes. */
export const MAX_KNOWN_PEER_HASHES = 256;
/** The maximum number of addresses in a `shuffle` or `shuffled` message. */
export const MAX_SHUFFLE_ADDRESSES = 16;
/**
 * The maximum number of list elements in one message, mostly from version vectors. Limits the memory
 * allocated during decoding.
 */
export const MAX_ELEMENTS = 2 ** 20;
/** The maximum number of writes in one message. */
export const MAX_OPERATIONS = 2 ** 16;
/**
 * The maximum number of intervals in one causal context. `isContextTooLarge` allows more in a context with
 * many writer ids.
 */
export const MAX_CONTEXT_INTERVALS = MAX_CAUSAL_INTERVALS;
/** The maximum number of blocks in a `compare` message. */
export const MAX_BLOCKS = 4096;
/** The maximum number of entries in a `listing` message. */
export const MAX_LISTED_ENTRIES = 4096;
/** The maximum number of member records in one message. */
export const MAX_MEMBERS = 4096;
/** The maximum number of writer ids in one member record. */
export const MAX_MEMBER_WRITER_IDS = 16;
/** The maximum number of senders that one message lists. */
export const MAX_SENDERS = 1024;
/**
 * The maximum nesting depth of lists, with room for later protocol versions. The deepest nesting today is
 * message > records > vectors > vector > set.
 */
export const MAX_DEPTH = 6;

/** Writes are packed into messages of about this size. A single large value can exceed it. */
export const TARGET_FRAME_BYTES = 64 * 2 ** 10;

/**
 * The limits on an atomic batch, which must fit in one message: its encoded size and its number of writes.
 * The size is enough for the largest value, plus its metadata and an idempotency record.
 */
export const MAX_BATCH_BYTES = MAX_VALUE_BYTES + 128 * 2 ** 10;
export const MAX_BATCH_WRITES = 2 ** 15;
/**
 * The maximum number of frames in one push message. This is enough for the largest atomic batch, because any
 * two adjacent frames of a batch add up to more than `TARGET_FRAME_BYTES`.
 */
export const MAX_PUSH_FRAMES = 512;

/** The highest hop count of a push message. */
export const MAX_HOPS = 127;
/** The maximum number of writes per writer id that a `graft` message may request. */
export const MAX_GRAFT_DOTS = 256;
/** Values above this size are announced instead of pushed. They are sent only to peers that request them. */
export const EAGER_VALUE_BYTES = 64 * 2 ** 10;

/** A receiver sends an `ack` each time it has received this many bytes. */
export const ACK_EVERY_BYTES = 256 * 2 ** 10;
/**
 * A sender stops pushing on a link once this many bytes are unacknowledged. Anti-entropy later delivers the
 * skipped writes.
 */
export const PUSH_WINDOW_BYTES = 4 * 2 ** 20;
/** The number of delta chunks that may be in flight before the sender must wait for more credit. */
export const DELTA_WINDOW_CHUNKS = 8;
/**
 * The maximum number of intervals into which a delta in `exact` mode may fragment the bucket's version
 * vector. The delta is cancelled if it exceeds this limit.
 */
export const MAX_EXACT_INTERVALS = 4096;
/** The maximum number of writer ids in a version vector. A store gets a new writer id after each crash. */
export const MAX_WRITER_IDS = 2 ** 16;
/** The maximum number of unused writer ids that a peer keeps for lending. */
export const MAX_POOLED_WRITER_IDS = 1024;
/** The maximum number of intervals that a valid version vector can have. */
export const MAX_REMOTE_INTERVALS = MAX_WRITER_IDS + 2 * MAX_EXACT_INTERVALS;
/** The maximum number of intervals in the vectors of all buckets, in one member record or `vectors` message. */
export const MAX_SENT_INTERVALS = 10 * 2 ** 16;
/** Vectors are packed into messages of at most this many intervals. A single large vector can exceed it. */
export const TARGET_PART_INTERVALS = 2 ** 14;

/** The maximum number of voters in a leader bucket, and of the quorum recoveries that it remembers. */
export const MAX_VOTERS = 15;
export const MAX_RECOVERIES = 1024;
/** The maximum number of lock holders and waiters listed in one response. */
export const MAX_LOCK_ROWS = 2000;

/**
 * The maximum number of writes that a status request can trace, and the maximum size of a status response.
 */
export const MAX_TRACED_WRITES = 64;
export const MAX_SUMMARY_BYTES = 4 * 2 ** 20;
