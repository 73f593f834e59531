export interface StoredFile {
  readonly name: string;
  /** The size in bytes. */
  readonly size: number;
  /** When the file was last written, in milliseconds since 1970 on the clock of the storage. */
  readonly storedAt: number;
}

/** A flat set of named files: a directory, or the objects directly under an S3 prefix. */
export interface Target {
  /** Returns the path or URL of a file. */
  locate(name: string): string;
  /** Lists the files. A directory that does not exist has no files. */
  list(): Promise<StoredFile[]>;
  read(name: string): AsyncIterable<Uint8Array>;
  /** The file appears under its name only when it is complete and durable. A failed write leaves nothing. */
  write(name: string, bytes: AsyncIterable<Uint8Array>): Promise<void>;
  remove(name: string): Promise<void>;
  /** Lists the partial files of unfinished writes, each under its intended final name. */
  listPartial(): Promise<{ name: string; remove: () => Promise<void> }[]>;
}
