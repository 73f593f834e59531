import type { StoredValue } from '../../model/base/stored-value.ts';
import type { IndexRange } from '../../model/base/key-range.ts';
import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import type { KeyValue, MutationResult } from './options.ts';

/**
 * A key and its value. If the key has concurrent values, `value` is the latest one. A counter's value is its
 * sum, and a set's value is the sorted array of its members. The version and timestamp come from the latest
 * write that contributes to the value.
 */
export interface Row extends Omit<KeyValue, 'value' | 'ackedBy'> {
  /** JSON text. */
  readonly value: string;
  /**
   * The size in bytes of a value that exceeds `maxValueBytes`. `value` is then empty. If the omitted value is
   * a set, the size, version and timestamp describe only the first members of the set, not the whole set.
   */
  readonly omitted?: number;
}

/** One of the concurrent values of a key. */
type Sibling = Pick<Row, 'value' | 'version' | 'timestamp' | 'writtenAt'>;

/** All concurrent values of a key, oldest timestamp first, with their causal context. */
export interface Siblings {
  readonly values: readonly Sibling[];
  /** An opaque encoding of the key's current writes; `undefined` if the key was never written. */
  readonly context: string | undefined;
}

/**
 * One page of a listing. A page normally ends when it has the requested number of rows. It ends earlier if
 * the scan reaches its limit on the number of keys visited per event loop iteration. Deleted keys count
 * towards that limit.
 */
export interface Page<T> {
  readonly rows: readonly T[];
  /** Where the next page starts; absent on the last page. An empty page can still have a next page. */
  readonly after?: string;
}

/** A range of the members of a set. */
export interface SetMemberRange {
  /** Only members greater than this one. */
  readonly after?: string;
  /** The maximum number of members. */
  readonly limit: number;
}

export interface CountRange extends IndexRange {
  /** Only keys whose value has this tag. */
  readonly tag?: string | undefined;
}

export interface ScanRange extends CountRange {
  /** Skips the values, so each row's `value` is empty. */
  readonly keysOnly?: boolean;
  /** Also lists expired and released keys that are not garbage-collected yet. Requires `keysOnly`. */
  readonly withExpired?: boolean;
  /** Omits values whose JSON text is larger than this. */
  readonly maxValueBytes?: number | undefined;
  /** Lists only the keys that have several concurrent values. Snapshots do not support this option. */
  readonly conflicts?: boolean | undefined;
  /** The maximum number of rows. */
  readonly limit: number;
  /**
   * The maximum total size of keys and values. The first row is returned even if it is larger. Default: no
   * limit.
   */
  readonly maxBytes?: number;
}

/** The read operations on keys. */
export interface Reads {
  /**
   * Returns the stored value of a key, or `undefined` if it has none.
   * @throws `TOO_LARGE`, `OVERLOADED`, both for sets only
   */
  read(bucket: string, key: string): MaybePromise<StoredValue | undefined>;
  /** Like `read`, with the version and timestamp of the write. */
  entry(bucket: string, key: string): MaybePromise<Row | undefined>;
  /** Reads several keys atomically, so the result shows all of a transaction or none of it. */
  readMany(bucket: string, keys: readonly string[]): MaybePromise<(string | undefined)[]>;
  /**
   * Resolves when local reads include every write that the bucket's leader has acknowledged so far.
   * @param keys the keys whose prepared transactions must finish first. Default: all keys
   * @throws `UNSUPPORTED_BY_POLICY`, `NOT_LEADER`, `TIMEOUT`
   */
  readBarrier(bucket: string, keys?: readonly string[], timeoutMs?: number): Promise<unknown>;
  /** Lists the members of a set in UTF-8 byte order. */
  members(bucket: string, key: string, range: SetMemberRange): MaybePromise<Page<string>>;
  /**
   * Lists the keys of a bucket in UTF-8 byte order. @throws `TOO_LARGE`, `OVERLOADED`, for sets only
   */
  scan(bucket: string, range: ScanRange): MaybePromise<Page<Row>>;
  /** Counts the keys that `scan` lists. */
  count(bucket: string, range: CountRange): MaybePromise<number>;
  has(bucket: string, key: string): MaybePromise<boolean>;
  hasMember(bucket: string, key: string, member: string): MaybePromise<boolean>;
  countMembers(bucket: string, key: string): MaybePromise<number>;
}

/** A point-in-time view of this peer's data. */
export interface SnapshotHandle {
  readonly reads: Reads;
  /** Releases the snapshot. */
  readonly end: () => void;
}

/**
 * The result of a write. `found` reports whether the key had a live value before the write. Deleting a
 * missing key writes nothing.
 */
export type WriteResult = Omit<MutationResult, 'ackedBy'>;
