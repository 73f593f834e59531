import type {
  AfterJson,
  BeforeJson,
  Database,
  ErrorCode,
  Fields,
  Json,
  RemovableField,
  RumeurError,
} from '../client/connect.ts';

/** The result of `resolve` that rejects the write. */
export const CONFLICT: unique symbol = Symbol.for('rumeur.conflict');

/** One value that this device and another writer have both changed. */
export interface Conflict {
  readonly key: string;
  /** The top-level field, if all three versions of the key are objects. Otherwise the values are whole. */
  readonly field: string | undefined;
  /** What this device saw when it wrote. `undefined` means absent, also for `mine` and `theirs`. */
  readonly base: Json | undefined;
  readonly mine: Json | undefined;
  readonly theirs: Json | undefined;
}

/**
 * Returns the value to store, `undefined` to remove a field, or `CONFLICT` to reject the whole write. It runs
 * again whenever the data changes, so it must be synchronous and have no side effects.
 */
export type Resolve = (conflict: Conflict) => unknown;

/** The options of `openLocal`. */
export interface LocalOptions {
  /** Separates the data of the users of one browser profile. Pass the id of the user. */
  readonly name: string;
  /**
   * The subject of the user's tokens, if `name` is another text. Only such a token syncs the copy. By default,
   * the copy belongs to the user in `name`, or else to the first one who syncs it.
   */
  readonly subject?: string | undefined;
  /** The name of a leader bucket. */
  readonly bucket: string;
  /** The copy has the keys that start with this text. Keys below `<prefix>~receipt/` are reserved. */
  readonly prefix: string;
  /** Returns a new client. The copy calls it for each attempt to connect, and closes the client itself. */
  readonly connect: () => Promise<Database>;
  /** Merges concurrent changes of one value. By default, only equal values merge. */
  readonly resolve?: Resolve | undefined;
}

/** The options of a local write. */
export interface LocalWriteOptions<T = Json> {
  /**
   * The value that the user has edited, or `undefined` if the key was absent. The write changes only the fields
   * that differ from it. Without this option, the base is the current value.
   */
  readonly base?: T | undefined;
}

/** A new value, or a delete. */
export type LocalChange<T = Json> = LocalWriteOptions<T> &
  ({ readonly key: string; readonly value: T } | { readonly key: string; readonly deleted: true });

/** A key with the value that this device shows. */
export interface LocalEntry<T = Json> {
  readonly key: string;
  readonly value: T;
  /** Whether the value includes a write that the peers have not confirmed. */
  readonly isPending: boolean;
}

/** A write that changed nothing, or a value that was lost. It stays on the device until the application dismisses it. */
export interface RejectedWrite<T = Json> {
  readonly id: string;
  /**
   * `CONFLICT`, or the code with which the peer refused it, such as `TOO_LARGE`. `LOST` is a value that the peers
   * lack after a loss of data. `EVICTED` is a pending write that the browser deleted, and that may have been applied.
   */
  readonly code: 'CONFLICT' | 'LOST' | 'EVICTED' | ErrorCode;
  /** To insist, pass these to `batch`. That replaces the whole values, also their newer fields. */
  readonly changes: readonly LocalChange<T>[];
}

/**
 * - `loading`: this device has never downloaded the entries. It shows only its own writes.
 * - `live`: the copy follows the changes.
 * - `stale`: the copy is not connected, or is catching up.
 * - `closed`: the copy was closed, or another tab has erased it.
 */
export type LocalStatus = 'loading' | 'live' | 'stale' | 'closed';

/** A state of the copy. It never changes, and never shows half a batch. */
export interface LocalSnapshot<T = Json> {
  /** Sorted by key. An unchanged entry stays the same object. */
  readonly entries: readonly LocalEntry<T>[];
  readonly status: LocalStatus;
  /**
   * Why the copy cannot download, upload or store now. It keeps trying, and the pending writes stay. The code is
   * `PEER_UNREACHABLE` for an outage, `UNAUTHENTICATED` after a logout, `FORBIDDEN` after another user's login,
   * `DISK_FULL`, and `PRECONDITION_FAILED` while others rewrite a key faster than this device can upload it.
   */
  readonly error: RumeurError | undefined;
  /** The number of writes that are neither applied nor rejected yet. */
  readonly pending: number;
  /** Oldest first. */
  readonly rejected: readonly RejectedWrite<T>[];
  /** Whether the browser has agreed not to evict the data. `undefined` until it has answered. */
  readonly isPersistent: boolean | undefined;
}

/**
 * One prefix of a leader bucket, stored in the browser. The functions need no `this`. Readers share the values,
 * so objects and arrays are frozen. `T` is not checked at run time. See docs/guides/offline.md.
 */
export interface LocalBucket<T = Json> {
  /** Returns the value of a key, with the pending writes applied. The key includes the prefix. */
  readonly get: (key: string) => AfterJson<T> | undefined;
  /** Returns the same object until something in it changes. */
  readonly getSnapshot: () => LocalSnapshot<AfterJson<T>>;
  /** Calls `listener` after each change of the snapshot. Returns a function that unsubscribes. */
  readonly subscribe: (listener: () => void) => () => void;
  /** Like `batch`, for one new value. */
  readonly set: (
    key: string,
    value: BeforeJson<T>,
    options?: LocalWriteOptions<AfterJson<T>>,
  ) => Promise<string>;
  /**
   * Like `set`, with the current object after these changes of its top-level fields.
   * @throws `NOT_FOUND` if this device has no value; `VALUE_INVALID` if that or `fields` is no object
   */
  readonly patch: (
    key: string,
    fields: Fields<BeforeJson<T>>,
    options?: { readonly remove?: readonly RemovableField<BeforeJson<T>>[] | undefined },
  ) => Promise<string>;
  /** Like `batch`, for one delete. */
  readonly delete: (key: string, options?: LocalWriteOptions<AfterJson<T>>) => Promise<string>;
  /**
   * Shows the changes at once, and resolves with the id of the write when it is on the device's disk. The write is
   * later applied atomically and exactly once, or else listed in `rejected`.
   * @throws `KEY_INVALID` for a key outside the prefix; `VALUE_INVALID` unless the value is JSON; `DISK_FULL`,
   *   with the name `QuotaExceededError`; `DISK_FAILED`; `LIMIT_REACHED` if 50,000 writes are pending or
   *   rejected; `INVALID_STATE` if a newer version has converted the data; `ARGUMENT_INVALID`; `CLOSED`
   */
  readonly batch: (changes: Iterable<LocalChange<BeforeJson<T> | AfterJson<T>>>) => Promise<string>;
  /** Removes a write from `rejected`, in all tabs. It ignores any other id. */
  readonly dismiss: (id: string) => Promise<void>;
  /**
   * Saves the earlier writes, and disconnects. With `erase`, it also closes the copy in all tabs and deletes its
   * data, **including the pending writes**. Calling it twice is safe.
   */
  readonly close: (options?: { readonly erase?: boolean | undefined }) => Promise<void>;
}
