import type { RumeurError } from '../../model/base/errors.ts';
import type { BucketOption, Json, KeyValue } from './options.ts';

/** The options of `view`. Aborting `signal` closes the view. */
export interface ViewOptions extends BucketOption {
  /** Only keys that start with this text. Default: all. */
  readonly prefix?: string | undefined;
  /**
   * The limit on the size of the entries. Default: 32 MiB. An entry counts two bytes for each character of its key,
   * its value as JSON, and its tags, and 512 more. A view that outgrows the limit fails with `LIMIT_REACHED`.
   */
  readonly maxBytes?: number | undefined;
}

/**
 * - `loading`: the first entries have not arrived yet.
 * - `live`: the view follows the changes.
 * - `stale`: the view is disconnected, reloading or behind, or its peer has restarted and not caught up yet. It
 *   keeps its entries, and recovers by itself.
 * - `failed`: the view has stopped, because of an error that no retry can cure.
 * - `closed`: the view or its database was closed.
 */
export type ViewStatus = 'loading' | 'live' | 'stale' | 'failed' | 'closed';

/** A state that the peer has had, or one such state for each shard. It never changes, and never shows half a batch. */
export interface ViewSnapshot<T = Json> {
  /** In the UTF-8 byte order of their keys. An unchanged entry stays the same object, unless the feed repeats it. */
  readonly entries: readonly KeyValue<T>[];
  readonly status: ViewStatus;
  /** The error that has stopped the view or its last load, or that keeps a `stale` view from resuming. */
  readonly error: RumeurError | undefined;
}

/**
 * All entries of a prefix, kept current in memory. The functions need no `this`. Readers share the values, so
 * objects and arrays are frozen. See docs/guides/changes.md.
 */
export interface LiveView<T = Json> {
  /**
   * Resolves when the view first has all entries, however long an outage delays that. At a restarted peer, these
   * are the stored entries, which may be `stale`. Rejects if the view fails before, or with `CLOSED` if it is closed
   * before. You need not await it.
   */
  readonly ready: Promise<void>;
  /** Returns the value of a key in the current snapshot. The key includes the prefix. */
  readonly get: (key: string) => T | undefined;
  /** Returns the same object until something in it changes. */
  readonly getSnapshot: () => ViewSnapshot<T>;
  /** Calls `listener` whenever there is a new snapshot. Returns a function that unsubscribes. */
  readonly subscribe: (listener: () => void) => () => void;
  /** Stops following the changes. The last entries stay readable. Calling it twice is safe. */
  readonly close: () => void;
}
