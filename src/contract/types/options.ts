import type { RumeurError } from '../../model/base/errors.ts';
import type { BucketPolicy } from './bucket-policy.ts';
import type { ExplainedWrite, ReplacedWrite } from '../schemas/kv-replies.ts';
import type { PeerRef } from '../schemas/shared-reply-fields.ts';
import type { IfSet, Json } from './values.ts';

export type * from './values.ts';

/** The options of `Peer.open`, in addition to the config. */
export interface OpenOptions {
  /**
   * Returns the wall-clock time in milliseconds since 1970. Default: `Date.now()`, which follows fake timers.
   * Tests use it to expire TTLs or to simulate skew.
   */
  readonly clock?: () => number;
  /**
   * Rebuilds a lost cluster in an empty data directory from a backup: a file, a directory or
   * `s3://bucket/prefix`. It may stay set, because later starts, and new peers that reach the cluster, load
   * nothing.
   */
  readonly restoreFrom?: string | undefined;
  /**
   * With `restoreFrom`: names this rebuild, in up to 64 letters, digits, dots, dashes and underscores. Give all
   * peers the same name. A new name refuses the peers and session tokens of earlier rebuilds from that source.
   */
  readonly generation?: string | undefined;
}

/** Makes a call cancellable. */
export interface AbortOption {
  /** Fails the call or stream with the signal's reason. An aborted write may still be applied. */
  readonly signal?: AbortSignal | undefined;
}

/** Selects the bucket of a call. */
export interface BucketOption extends AbortOption {
  /** The name of the bucket. Defaults to the bucket named `default`. */
  readonly bucket?: string | undefined;
}

/** The options of a read. */
export interface ReadOptions extends BucketOption {
  /**
   * With `stale`, the peer answers from its own copy, even if that lacks acknowledged writes or those of the
   * session. `linearizable` is the default in a leader bucket, and other buckets refuse it. Such a read works at
   * any peer, and fails with `NOT_LEADER` or `TIMEOUT` unless a majority of the voters is reachable.
   */
  readonly consistency?: 'linearizable' | 'stale' | undefined;
}

/** The option of a write that may depend on what a key holds. */
export interface ConditionOption {
  /**
   * With `stale`, the peer checks the conditions of the write, such as `ifVersion`, on its own copy. That saves a
   * round trip, but two peers may both accept a condition. In a leader bucket, the leader always checks them.
   */
  readonly consistency?: 'stale' | undefined;
}

/** The options of a write or a delete. */
export interface WriteOptions extends BucketOption, CommitOptions, ConditionOption {
  /**
   * In a `siblings` bucket, the causal context of a read. The write replaces only the values of that read.
   * Default: all values that this peer has.
   */
  readonly context?: string | undefined;
  /**
   * Writes only if the key has this version, as returned by `entry` or by a write. `null` requires that the
   * key is absent, and `'*'` requires that it exists. If the condition is not met, the write fails with
   * `PRECONDITION_FAILED`. One peer checks it for the whole cluster. Outside a leader bucket, each side of a
   * partition has its own such peer.
   */
  readonly ifVersion?: string | null | undefined;
  /**
   * The TTL of the value in milliseconds, or `'never'`. Default: that of the bucket, else no expiry. Requires
   * the policy `lww`, `record` or `leader`. Each peer expires the value by the time that its neighbours agree
   * on.
   */
  readonly ttlMs?: number | 'never' | undefined;
  /** Up to 1,000 tags, with 16,384 characters as JSON, for invalidating several values together. Requires the policy `lww`, `record` or `leader`. */
  readonly tags?: readonly string[] | undefined;
}

/** The options of `getOrSet`. A load uses the options of the caller that started it. */
export interface GetOrSetOptions extends BucketOption, Pick<WriteOptions, 'ttlMs' | 'tags'> {
  /**
   * A leader bucket for a lock, so that only one process loads the key at a time. Without a leader, a miss
   * waits until `signal` is aborted. Default: no lock.
   */
  readonly lockBucket?: string | undefined;
}

/** Computes a value for `getOrSet`. Its `signal` is aborted when all waiting callers have aborted. */
export type Loader<T> = (context: { readonly signal: AbortSignal }) => T | PromiseLike<T>;

/** The options of `patch`. */
export interface PatchOptions<Name extends string = string>
  extends BucketOption, CommitOptions, ConditionOption, Pick<WriteOptions, 'ifVersion'> {
  /** Up to 25,000 names of top-level fields to remove. A name that the object lacks is ignored. */
  readonly remove?: readonly Name[] | undefined;
}

/**
 * The range of a counter, which is checked like `ifVersion`. Outside a leader bucket, the sides of a
 * partition can together leave it.
 */
export interface BoundOptions {
  /**
   * A decrease below this integer changes nothing, and fails with `OUT_OF_BOUNDS`. `details.value` of the error is
   * the current value. An absent key counts as 0. An increase always passes `min`.
   */
  readonly min?: number | undefined;
  /** Like `min`, for an increase above this integer. */
  readonly max?: number | undefined;
  /** Limits the result to `min` and `max` instead of failing. Default: false. */
  readonly clamp?: boolean | undefined;
}

/** The options of `incr`. */
export interface IncrementOptions extends CommitOptions, BoundOptions {
  /**
   * The TTL of the counter in milliseconds, or `'never'`. Default: that of the bucket, else no expiry. It
   * applies only if this increment creates the counter, which thus measures a fixed window.
   */
  readonly ttlMs?: number | 'never' | undefined;
  /** An alternative to `ttlMs`: when the counter expires, in milliseconds since 1970. */
  readonly expiresAt?: number | undefined;
}

/** The options for retries and acknowledgements of a write. */
export interface CommitOptions {
  /**
   * Up to 255 characters. For ten minutes, a retry with this key at any peer writes nothing and returns the
   * original outcome, even a rejection or a no-op. Outside a leader bucket, a partition or a crash can make
   * it run as a new write.
   *
   * The write fails with `ARGUMENT_INVALID` if another request used the key, and with `RATE_LIMITED` if the
   * caller has too many. See docs/guides/transactions.md.
   */
  readonly idempotencyKey?: string | undefined;
  /**
   * What the call waits for. By default, it resolves when this peer has stored the write, and the near holders can
   * read it. That wait never fails a write. A holder that takes a second is not awaited until it catches up.
   *
   * - `1` waits for no other peer, so a read at another peer may miss the write.
   * - `visible` waits for every holder in this zone, also a far one.
   * - A larger number, `majority`, `all` or `zones:2` is a quorum: that many peers, including this one, must also have
   *   the write on disk. `majority` and `all` count the offline holders too, and `zones:2` counts different `zone`
   *   labels. If too few confirm, the call fails with `QUORUM_NOT_REACHED`, but the write is not undone. A delete
   *   that has nothing to write waits for the existing entries of its key.
   *
   * In a leader bucket the default is a majority of the voters. With `acks: 1`, the call resolves once the
   * leader has the write on disk. Such a write may be lost, and it becomes readable only when a majority has
   * it.
   */
  readonly acks?: number | 'majority' | 'all' | 'visible' | `zones:${number}` | undefined;
  /**
   * How many milliseconds to wait for `acks`. Default: 5,000, or in a leader bucket four election timeouts if
   * that is longer. If set, it also limits the wait for a leader. An embedded peer also waits this long for a
   * holder or the writes of a session.
   */
  readonly timeoutMs?: number | undefined;
}

/**
 * The options that a bucket handle adds to each call that can take them. An option of the call itself wins. The
 * handle in turn wins over `buckets.<name>.acks` and `buckets.<name>.consistency` in the config of the peer.
 */
export interface BucketDefaults extends Pick<CommitOptions, 'acks'>, Pick<ReadOptions, 'consistency'> {}

/** The option of a write that supports no quorum. */
export interface VisibilityOption {
  /** See {@link CommitOptions.acks}. */
  readonly acks?: 1 | 'visible' | undefined;
}

/** The options of `clear`, besides its range. */
export interface ClearOptions extends BulkDeleteOptions, VisibilityOption {}

/** The options of `entry`. */
export interface EntryOptions extends ReadOptions {
  /**
   * The cursor of a feed. The read returns no older state than that feed has delivered: a peer that is behind
   * the cursor rejects it with `CATCHING_UP`.
   */
  readonly since?: string | undefined;
  /** With `since`: the prefix of that feed. */
  readonly prefix?: string | undefined;
}

/** The options of `set`. */
export interface SetOptions extends WriteOptions {
  /**
   * Ties the key to this embedded peer or remote client. The key disappears when its writer closes, crashes
   * or is unreachable for about 4 s, and returns when the writer does. Watchers see a delete and a set.
   * Requires an `lww` bucket, and excludes `idempotencyKey`. Default: false. See docs/guides/changes.md.
   */
  readonly ephemeral?: boolean | undefined;
}

/** One change in a batch: a new value or a delete. */
export type KeyChange<T = unknown> = {
  readonly key: string;
  /** When the value expires, in milliseconds since 1970; an alternative to `ttlMs`. */
  readonly expiresAt?: number | undefined;
} & Pick<WriteOptions, 'ifVersion' | 'ttlMs' | 'tags'> &
  ({ readonly value: T; readonly deleted?: never } | { readonly deleted: true; readonly value?: never });

/** A range of keys in a bucket, in UTF-8 byte order. */
export interface KeyRange extends BucketOption {
  /** Only keys that start with this text. Default: all. */
  readonly prefix?: string | undefined;
  /** Only keys greater than or equal to this key. */
  readonly from?: string | undefined;
  /** Only keys less than this key. */
  readonly to?: string | undefined;
}

/** The options that `clear` and `invalidate` share. */
export interface BulkDeleteOptions {
  /** Allows a missing or empty filter, which deletes every key in the bucket. Default false. */
  readonly all?: boolean | undefined;
  /** Only counts the keys that this peer would delete. Default false. */
  readonly dryRun?: boolean | undefined;
}

/** The options of `count`. A key must match each one that is set. */
export interface CountOptions extends KeyRange, ReadOptions {
  /** Only keys whose value was written with this tag. The bucket's policy must support tags. */
  readonly tag?: string | undefined;
}

/** The options of `keys` and `entries`. */
export interface ScanOptions extends CountOptions {
  /** Only keys after this key in scan order: greater keys, or smaller keys with `reverse`. */
  readonly after?: string | undefined;
  /** Lists keys in descending order. Default false. */
  readonly reverse?: boolean | undefined;
  /** The maximum number of keys. Default: no limit. */
  readonly limit?: number | undefined;
}

/** The result of a write: its version (`writerId.seq`) and its timestamp (16 hex digits). */
export interface SetResult {
  readonly version: string;
  readonly timestamp: string;
  /** The peers that have the write on disk. Present only if `acks` is a quorum. */
  readonly ackedBy?: readonly PeerRef[];
}

/**
 * The result of a delete, a renewal or a change in a batch. It has a version only if something was written.
 */
export interface MutationResult extends Partial<SetResult> {
  /** Whether the key had a value. */
  readonly found: boolean;
}

/** The result of `incr`. `value` is the new sum at this peer. */
export interface IncrementResult {
  readonly value: number;
  /** When the counter expires, in milliseconds since 1970 by the cluster's clock. Absent if it has no TTL. */
  readonly expiresAt?: number;
  readonly version: string;
  readonly timestamp: string;
}

/** A key and its value, with the version of its latest write. */
export interface KeyValue<T = Json> extends SetResult {
  readonly key: string;
  readonly value: T;
  /**
   * When the value was written, in milliseconds since 1970 by the writing peer's clock. `touch` does not change it.
   * For `getOrSet`, it is the start of the load. In a leader bucket, the clock is the leader's.
   */
  readonly writtenAt?: number;
  /** The number of concurrent values; present only if there are several. */
  readonly siblings?: number;
  /** When the value expires, in milliseconds since 1970; absent without a TTL. */
  readonly expiresAt?: number;
  /** The tags of the value; only if it has any. */
  readonly tags?: readonly string[];
  /** Present if the value was written with `ephemeral: true`. */
  readonly ephemeral?: true;
}

/** The concurrent values of a key, oldest first. */
export interface SiblingValues<T = Json> {
  readonly values: readonly (SetResult & Pick<KeyValue<T>, 'value' | 'writtenAt'>)[];
  /**
   * Pass this causal context to a write to replace exactly these values. `undefined` if the key was never
   * written.
   */
  readonly context: string | undefined;
}

/**
 * A change to one key: its new `value`, its delete, or the `member` of a set. With concurrent values,
 * `siblings` is their number and `value` the latest.
 */
export type PeerChange<T = Json, OfSet = IfSet<T, SetMemberChange>> = SetResult & {
  readonly bucket: string;
  readonly key: string;
  /** As in `KeyValue`. Absent if the change removes a value or a member. */
  readonly writtenAt?: number;
} & (
    | {
        readonly value: T;
        readonly siblings?: number;
        readonly expiresAt?: number;
        readonly tags?: readonly string[];
        readonly ephemeral?: true;
        readonly deleted?: never;
        readonly member?: never;
        readonly added?: never;
      }
    | {
        readonly deleted: true;
        /** Present if an ephemeral key is only hidden, so that the same version may return. */
        readonly ephemeral?: true;
        readonly value?: never;
        readonly member?: never;
        readonly added?: never;
      }
    | OfSet
  );

/** A change to a set. It is part of `PeerChange<T>` only if `T` is `Json`, `unknown` or an array of strings. */
export interface SetMemberChange {
  readonly member: string;
  readonly added: boolean;
  readonly value?: never;
  readonly deleted?: never;
}

/** A message published to a topic. */
export interface Message<T = Json> {
  readonly topic: string;
  readonly message: T;
  readonly from: PeerRef;
}

/**
 * - `disconnected`: a client or `openShared` has lost the stream's connection, and reconnects.
 * - `reconnected`: the stream continues.
 * - `gap`: a subscription may have missed messages, and continues.
 */
export type StreamStatus = 'disconnected' | 'reconnected' | 'gap';

/** The options of `subscribe`, which `changes` and `watch` have too. */
export interface StreamOptions extends AbortOption {
  /**
   * Called between two items, when the reader reaches the position of the event. If it throws, the stream ends
   * with that error. By default, a gap causes the warning `MESSAGES_LOST`.
   *
   * With `disconnected`, `error` is what keeps the stream from resuming, unless that is a plain outage. If the `token`
   * function fails, it is `UNAUTHENTICATED`, and its `cause` is what the function threw. The status `disconnected`
   * repeats whenever that error appears, changes or goes away.
   */
  readonly onStatus?: ((status: StreamStatus, error?: RumeurError) => void) | undefined;
}

/** The options of `changes` and `watch`. */
export interface FeedOptions extends BucketOption, StreamOptions {
  /** Only keys that start with this text. */
  readonly prefix?: string | undefined;
  /** Where to start: `now`, `start`, or the `cursor` of an item from any peer. Default `now`. */
  readonly since?: string | undefined;
}

/** The options of `retainChanges`. */
export interface RetainOptions extends FeedOptions {
  /**
   * For how many milliseconds the consumer may be absent or behind. The time counts from when the feed of the
   * cursor was last up to date, and not from this call. 0 releases the hold. Default: one day.
   */
  readonly ttlMs?: number | undefined;
}

/** The result of `retainChanges`. */
export interface RetainResult {
  /** The same position as `since`, for a durable consumer. Pass it to `changes`. */
  readonly cursor: string;
  /** When the hold ends, in milliseconds since 1970. It is past if the cursor is older than `ttlMs`. */
  readonly expiresAt: number;
}

/** An item of a change feed: a change, or a marker that the reader is up to date. */
export type FeedItem<T = Json, OfSet = IfSet<T, SetMemberChange>> =
  | (PeerChange<T, OfSet> & { readonly upToDate?: never } & {
      /** The position after this change. Of changes that arrive together, only the last has one. */
      readonly cursor?: string;
      /** Replaces `cursor` while the rest of an atomic batch is still to come. It is also valid as `since`. */
      readonly partialCursor?: string;
    })
  | {
      /** Emitted when the reader has caught up, and then every 15 seconds while nothing changes. */
      readonly upToDate: true;
      readonly cursor: string;
      readonly partialCursor?: never;
      readonly bucket?: never;
      readonly key?: never;
      readonly value?: never;
      readonly deleted?: never;
      readonly member?: never;
      readonly added?: never;
    };

/**
 * The result of `explain`: the current writes of a key, the writes that they replaced, and the origin of each
 * write.
 */
export interface KeyExplanation<T = Json> {
  readonly bucket: string;
  readonly key: string;
  readonly policy: BucketPolicy;
  /**
   * The current writes, including deletes, in timestamp order. For a set, the writes of up to 100 members,
   * sorted by member. Empty for an unknown key.
   */
  readonly writes: readonly (ExplainedWrite &
    ({ readonly value: T; readonly deleted?: never } | { readonly deleted: true; readonly value?: never }))[];
  /**
   * The last few writes that were replaced since this peer started, newest first. Above 1,000 overwrites per
   * second in the bucket, the list is only a sample.
   */
  readonly replaced: readonly ReplacedWrite[];
  /** The causal context, in a `siblings` bucket. Pass it to a write to replace exactly these values. */
  readonly context?: string;
  /** Whether a set has more members than `writes` shows. */
  readonly more: boolean;
}

/** The options of `Peer.backup`. */
export interface BackupOptions {
  /**
   * Includes the signed records of the members and client tokens of a secure cluster. They contain no
   * private key and no token. Default: `false`
   */
  readonly withKeys?: boolean | undefined;
  /**
   * Takes the backup even if a bucket that shares transactions with others is unavailable. The backup may
   * then hold half of a transaction. Default: `false`
   */
  readonly allowInconsistent?: boolean | undefined;
}
