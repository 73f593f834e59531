/** Identifies a peer. It stays the same across restarts. */
export type PeerId = string & { readonly __brand: 'PeerId' };
/**
 * Identifies the author of writes. Sequence numbers are counted separately for each writer id. A
 * store gets a new writer id after it is restored or copied, or after a crash. A peer that leaves passes its
 * id on, so several peers may hold one id in turn.
 */
export type WriterId = string & { readonly __brand: 'WriterId' };
/** Identifies a peer's process. It changes on every restart. */
export type PeerSessionId = string & { readonly __brand: 'PeerSessionId' };
export type BucketName = string & { readonly __brand: 'BucketName' };
/** Identifies a link within one process. It is never sent to other peers. */
export type LinkId = number & { readonly __brand: 'LinkId' };

export const DEFAULT_BUCKET = 'default' as BucketName;

/** The leader bucket that holds the locks and the state of connectors. */
export const CONNECTORS_BUCKET = 'connectors' as BucketName;

/** A nanoid: 126 random bits in a URL-safe alphabet. */
const ID = /^[A-Za-z0-9_-]{21}$/;
const BUCKET = /^[a-z0-9][a-z0-9_-]{0,63}$/;

/** Whether `text` has the form of a peer id, writer id or session id. */
export const isId = (text: unknown): text is string => typeof text === 'string' && ID.test(text);

/** A bucket name has 1 to 64 characters from `a-z 0-9 _ -` and starts with a letter or digit. */
export const isBucketName = (text: unknown): text is BucketName =>
  typeof text === 'string' && BUCKET.test(text);

/** The maximum size of a key, in UTF-8 bytes. */
export const MAX_KEY_BYTES = 8192;
/** The maximum size of a topic, and of a key in protocol 18, in UTF-8 bytes. */
export const MAX_SHORT_KEY_BYTES = 1024;

/** The internal bucket that stores the records of the trust store, keyed by their digests. */
export const TRUST_BUCKET = 'rumeur-trust' as BucketName;

/**
 * The internal bucket that stores tables of writer ids. Change feed cursors refer to these tables. See
 * `services/watch/writer-tables.ts`. It also holds the few records of scheduled backups, and the holds
 * of durable consumers.
 */
export const WRITERS_BUCKET = 'rumeur-writers' as BucketName;

/** The internal bucket that stores the definitions of buckets. See docs/internals/placement.md. */
export const CATALOG_BUCKET = 'rumeur-catalog' as BucketName;

/** Internal buckets. They cannot be declared in a config or accessed by clients. */
export const SYSTEM_BUCKETS: readonly string[] = [TRUST_BUCKET, WRITERS_BUCKET, CATALOG_BUCKET];

export const isSystemBucket = (name: string): boolean =>
  name === TRUST_BUCKET || name === WRITERS_BUCKET || name === CATALOG_BUCKET;
