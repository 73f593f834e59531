import type { RumeurError } from '../model/base/errors.ts';
import type { StoreBatch, StoredState, StoreView } from '../replica/state/store-interface.ts';
import type { Salvage } from './log/salvage.ts';

/**
 * The condition of the store when it was opened. It determines whether the peer id and writer id are kept, so
 * that two different writes never get the same version.
 * - `new`: there was no store. Both ids are new.
 * - `untouched`: closed cleanly and not modified since. Both ids are kept.
 * - `unclean`: the store was not closed cleanly, its files were overwritten after it closed, or it was
 *   replaced after corruption. The writer id is new.
 * - `moved`: the files are a copy that replaces its original. The writer id and the voter ids are new.
 * - `restored`: the files are a copy that may be old, or whose original is running. Both ids are new.
 */
export type Provenance = 'new' | 'untouched' | 'unclean' | 'moved' | 'restored';

/** The disk usage of a store, in bytes. */
export interface StoreSizes {
  /** The total size of the data files. */
  readonly fileBytes: number;
  /** The approximate size of the current writes. */
  readonly liveBytes: number;
  /** The size of the obsolete data in the files, which compaction frees gradually. */
  readonly freeBytes: number;
}

/** A store that is open for reading. Its log has not been modified. */
export interface ReadableStore {
  /** Reads the stored writes. */
  readonly view: StoreView;
  /**
   * The stored metadata, including the peer id and writer id that were last in use. `undefined` for a new
   * store.
   */
  readonly stored: StoredState | undefined;
  /** Returns `undefined` for a store in memory. */
  sizes(): StoreSizes | undefined;
  /**
   * Makes the store writable, and saves the peer id and writer id to disk. Call it at most once. If it
   * rejects, the store is closed.
   * @param onFailure runs before the store starts to close, which is earlier than the rejection. The caller
   *   must not read `view` after it has run.
   * @throws RumeurError `DISK_FULL`, `DISK_FAILED`
   */
  begin(onFailure?: (error: RumeurError) => void): Promise<Store>;
  /** Closes the store. Call it only if `begin` was not called. */
  close(): Promise<void>;
}

/**
 * The durable state of a peer. Reads go through `view` and are synchronous. Writes go through `commit` and
 * are atomic. The store applies no conflict policy and does not validate batches.
 *
 * The caller must follow these rules:
 * - Get the store from `openStore` and `ReadableStore.begin`. Send nothing to other peers until `begin`
 *   resolves.
 * - Commit batches in the order in which the replica produced them. A batch is visible in `view` as soon as
 *   `commit` returns, but it is not durable yet.
 * - Before reporting a write as durable, await `committed` (survives a process crash) or `flushed` (survives
 *   a power loss).
 * - Slow down when `backlog` grows, because `commit` never blocks.
 * - After corruption, commit the writes from `salvage`, and then call `forgetSalvage`.
 * - Call `close` at shutdown. Otherwise the peer gets a new writer id at the next start.
 *
 * If a write, flush or read fails, the store fails permanently with `DISK_FULL` or `DISK_FAILED`. From then
 * on, `commit` throws and applies nothing. The state in memory may be ahead of the disk, so the caller must
 * discard its replica, close the store and open it again.
 */
export interface Store {
  readonly view: StoreView;
  readonly provenance: Provenance;
  /**
   * The state that was stored when the store was opened. Its peer id and writer id are replaced with the ids
   * that are now in use.
   */
  readonly initial: StoredState;
  /** @returns the stored size of the batch, in bytes */
  commit(batch: StoreBatch): number;
  /** Bytes that are committed but not yet written to the operating system. */
  readonly backlog: number;
  /** Estimated heap bytes of the index. */
  readonly indexBytes: number;
  /** An upper bound on how much of `indexBytes` a call to `compact` can free. */
  readonly reclaimableBytes: number;
  /** When the current disk operation started, on the monotonic clock. `undefined` if the disk is idle. */
  readonly busySince: number | undefined;
  /** The median duration of the latest flushes, if the store has flushed enough recently. */
  readonly flushMs: number | undefined;
  /**
   * Resolves when all earlier commits would survive a crash of the process.
   * @throws RumeurError `DISK_FULL`, `DISK_FAILED`
   */
  committed(): Promise<void>;
  /**
   * Resolves when all earlier commits are on disk. Concurrent calls share a flush (group commit).
   * @throws RumeurError `DISK_FULL`, `DISK_FAILED`
   */
  flushed(): Promise<void>;
  /** Calls the listener once when the store fails, or immediately if it has already failed. */
  onFailure(listener: (error: RumeurError) => void): void;
  sizes(): StoreSizes | undefined;
  /**
   * Reads the recoverable writes from segments that were set aside as corrupt. Returns `undefined` if there
   * are no such segments.
   */
  salvage(): Promise<Salvage | undefined>;
  /** Deletes the segments that were set aside as corrupt. Call it after committing the recovered writes. */
  forgetSalvage(): void;
  /**
   * Rewrites the current entries and frees the disk space of all obsolete data. Commits are allowed during
   * compaction. Calling `close` stops the compaction early.
   */
  compact(): Promise<void>;
  /** @throws RumeurError `DISK_FULL` if a compaction would probably fill the disk, which stops all writes */
  checkSpaceToCompact(): Promise<void>;
  /**
   * Like `compact`, but resolves only when no file holds a write that was obsolete at the call. It waits for open
   * snapshots, and deletes the segments in the folder `damaged`. No salvage may be pending.
   * @throws RumeurError `DISK_FULL`, `DISK_FAILED`, `CLOSED`
   */
  eraseObsolete(): Promise<{ readonly damagedFiles: number }>;
  /** Flushes, marks the store as cleanly closed and releases it. A second call does nothing. */
  close(): Promise<void>;
}
