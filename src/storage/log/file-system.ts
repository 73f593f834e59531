import type { Buffer } from 'node:buffer';

/** Called once, later: never from within the call that it is given to. */
export type IoCallback = (error?: unknown) => void;

/** A caller tried to read a file that has been removed. */
export class FileRemovedError extends Error {
  constructor(name: string) {
    super(`${name} was removed`);
    this.name = 'FileRemovedError';
  }
}

/** Distinguishes a file from a copy of it, and from itself after a modification. */
export interface FileIdentity {
  readonly inode: string;
  readonly size: number;
  /** When the inode changed last, in nanoseconds. */
  readonly changed: string;
}

/**
 * The file operations that the log needs, in one directory. Files are append-only, and appended bytes are
 * readable at once. Data survives a power loss after `flush`, and a file name after `flushDirectory`.
 */
export interface FileSystem {
  /** @throws the system's error, as all that returns at once */
  list(): readonly string[];
  identify(name: string): FileIdentity;
  /** @returns fewer bytes at the end of the file. @throws FileRemovedError for one that `remove` was called for */
  read(name: string, at: number, length: number): Buffer;
  /** Makes an empty file that must not be there yet. */
  create(name: string): void;
  /** Writes at the end of a file that `create` made. One call at a time. After an error anything may have been written. */
  append(name: string, parts: readonly Uint8Array[], done: IoCallback): void;
  flush(name: string, done: IoCallback): void;
  flushDirectory(done: IoCallback): void;
  /** Until the next files are removed, who has begun to read these can go on. */
  remove(names: readonly string[]): void;
  /** When the operation began that is under way, milliseconds on the monotonic clock. */
  readonly busySince?: number | undefined;
  /** Whether a file is still where it was made: one that somebody took away can be written to all the same. Absent where nobody can. */
  isStillLinked?(name: string): Promise<boolean>;
  /** Calls back in a turn of its own. */
  defer(run: () => void): void;
}
