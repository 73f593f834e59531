import type { Buffer } from 'node:buffer';

/** Called exactly once, and always asynchronously. */
export type IoCallback = (error?: unknown) => void;

/** A caller tried to read a file that has been removed. */
export class FileRemovedError extends Error {
  constructor(name: string) {
    super(`${name} was removed`);
    this.name = 'FileRemovedError';
  }
}

/** File attributes that reveal whether a file was copied or modified. */
export interface FileIdentity {
  /** The inode number. If the file system has birth times, `@` and that time in nanoseconds follow. */
  readonly inode: string;
  readonly size: number;
  /** The ctime of the inode, in nanoseconds. */
  readonly changed: string;
}

/** See `replaceInodeMarker`. */
export const INODE_MARKER_PREFIX = 'inode-';

/** File systems reuse inode numbers, so the birth times must match too. Not every mount reports them. */
export function isSameInode(recorded: string, found: string): boolean {
  const [recordedNumber, recordedBirth] = recorded.split('@');
  const [foundNumber, foundBirth] = found.split('@');
  if (recordedNumber !== foundNumber) return false;
  if (recordedBirth === undefined || foundBirth === undefined) return true;
  return recordedBirth === foundBirth;
}

/**
 * The file operations that the log needs, all within one directory. Files are append-only, and appended bytes
 * can be read immediately. File content survives a power loss only after `flush` or `appendAndFlush`. A new
 * file's name survives only after `flushDirectory`.
 */
export interface FileSystem {
  /** Lists the file names. Like all synchronous methods here, it may throw a system error. */
  list(): readonly string[];
  identify(name: string): FileIdentity;
  /**
   * Reads `length` bytes, or fewer if the file ends first.
   * @throws FileRemovedError if the file was removed
   */
  read(name: string, at: number, length: number): Buffer;
  /** Creates an empty file. The file must not exist. */
  create(name: string): void;
  /**
   * Appends to a file that was made with `create`. Calls must not overlap. After an error, any part of the
   * data may have been written.
   */
  append(name: string, parts: readonly Uint8Array[], done: IoCallback): void;
  /**
   * A synchronous write in the sense of `O_DSYNC`: like `append`, but also flushes the appended bytes. It does
   * not flush earlier bytes of the file. A file system omits this method if a separate flush costs nothing.
   *
   * It may preallocate space. The file then ends with zeros until `trim` or `create` is called.
   */
  appendAndFlush?(name: string, parts: readonly Uint8Array[], done: IoCallback): void;
  /** The number of zeros that follow the data of the newest file. */
  readonly preallocatedBytes?: number;
  /** Removes the preallocated zeros from the newest file. No write may be in progress. */
  trim?(): void;
  flush(name: string, done: IoCallback): void;
  flushDirectory(done: IoCallback): void;
  /**
   * Removes files. The removed files stay readable until the next `remove` call. A file that the system
   * cannot delete yet stays listed, and the caller should remove it again later.
   */
  remove(names: readonly string[]): void;
  /** When the current operation started, in milliseconds on the monotonic clock. */
  readonly busySince?: number | undefined;
  readonly flushTimes?: { readonly medianMs: number | undefined };
  /**
   * Whether the file is still in the directory. An explicit check is needed because writes to a deleted file
   * still succeed. A file system omits this method if its files cannot be deleted externally.
   */
  isStillLinked?(name: string): Promise<boolean>;
  /** Runs the callback in a later turn of the event loop. If `isUrgent`, it may run as a microtask. */
  defer(run: () => void, isUrgent?: boolean): void;
}
