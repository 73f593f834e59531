import type { Buffer } from 'node:buffer';

/** Called once, later: never from within the call that it is given to. */
export type Done = (error?: unknown) => void;

/** A file was removed, and is asked for by somebody who remembers what lay there. */
export class FileIsGone extends Error {
  constructor(name: string) {
    super(`${name} was removed`);
    this.name = 'FileIsGone';
  }
}

/** How a file would be told from another one, and from itself before it was touched. */
export interface Trace {
  readonly inode: string;
  readonly size: number;
  /** When the inode changed last, in nanoseconds. */
  readonly changed: string;
}

/**
 * The files of a directory, as far as the log needs them. Nothing is renamed, cut or written over. What was written can be read at
 * once; it survives a loss of power when the file has been flushed, and its name when the names have been.
 */
export interface Port {
  /** @throws the system's error, as all that returns at once */
  list(): readonly string[];
  trace(name: string): Trace;
  /** @returns fewer bytes at the end of the file. @throws FileIsGone for one that `remove` was called for */
  read(name: string, at: number, length: number): Buffer;
  /** Makes an empty file that must not be there yet. */
  create(name: string): void;
  /** Writes at the end of a file that `create` made. One call at a time. After an error anything may have been written. */
  append(name: string, parts: readonly Uint8Array[], done: Done): void;
  flush(name: string, done: Done): void;
  flushNames(done: Done): void;
  /** Until the next files are removed, who has begun to read these can go on. */
  remove(names: readonly string[]): void;
  /** When the operation began that is under way, milliseconds on the monotonic clock. */
  readonly busySince?: number | undefined;
  /** Whether a file is still where it was made: one that somebody took away can be written to all the same. Absent where nobody can. */
  isInPlace?(name: string): Promise<boolean>;
  /** Calls back in a turn of its own. */
  soon(run: () => void): void;
}
