/**
 * The interface between a connector's runner and its target.
 *
 * The runner calls `open`, then `write` for one batch at a time, then `close`. If a call throws, the runner
 * closes the sink, waits, opens it again and resumes from the last checkpoint. A sink must therefore accept a
 * record twice. Throw a `RumeurError` to give the operator a code and a hint. Its `details.retryAfterMs` sets
 * the minimum wait. With `details.isFull`, the runner sweeps the target to make room.
 */
import type { Database } from '../database.ts';

/** A JSON number that a JavaScript number would round, such as 9007199254740993. */
export interface ExactNumber {
  /** Returns all digits. */
  toString(): string;
  /** Returns all digits, so `JSON.stringify` writes them as a string. */
  toJSON(): string;
  /** Returns a bigint for an integer, and otherwise the nearest number. @throws Error if that is out of range */
  valueOf(): number | bigint;
}

/** A JSON value in which no number is rounded. */
export type ExactJson =
  | null
  | boolean
  | number
  | string
  | ExactNumber
  | readonly ExactJson[]
  | { readonly [name: string]: ExactJson | undefined };

/** Identifies a record at the source and at the target. */
export interface RecordKey {
  readonly bucket: string;
  readonly key: string;
}

/** The latest state of a key, after the transform. */
export interface SinkRecord extends RecordKey {
  /**
   * Identifies this state of this key, in base64url. A repeated delivery has the same id, except in a new
   * full copy, for an ephemeral key, or for a delete without a version. It is empty for a sink with
   * `storesCheckpoint`, which needs no deduplication.
   */
  readonly id: string;
  /** `undefined` if the target must delete the key: it was deleted, has expired or no longer matches. */
  readonly value: ExactJson | Uint8Array | undefined;
  /** The exact JSON text of `value`. It is absent for bytes and for a delete. */
  readonly json?: string | undefined;
  /** The version of the write at the source. It is empty for a delete whose write is no longer known. */
  readonly version: string;
  /** When the value expires, in milliseconds since 1970. */
  readonly expiresAt?: number | undefined;
  readonly tags?: readonly string[] | undefined;
}

/** Orders the runners of one connector. */
export interface Fence {
  /** Identifies the bucket that issues the tokens. Tokens of different scopes are not comparable. */
  readonly scope: string;
  /** Higher than the token of every earlier runner. */
  readonly token: number;
}

/** The argument of `Sink.open`. */
export interface SinkSession {
  /** The name of the connector. */
  readonly connector: string;
  /** The database that the connector reads. Do not close it. */
  readonly source: Database;
  /** The source bucket or pattern, and the key prefix. */
  readonly from: { readonly bucket: string; readonly prefix: string };
  /**
   * Returns the trimmed text of a file. The runner removes that text from logs and from the status.
   * @throws `CONFIG_INVALID`
   */
  readonly readSecret: (path: string) => Promise<string>;
  /** Absent if the caller only reads the target. The sink must then change nothing there. */
  readonly fence?: Fence | undefined;
  /** Whether to replace a fence of another scope, because an operator has requested a resync. */
  readonly isTakeover: boolean;
  /** Whether the source is a pattern, so that two records can have the same key in different buckets. */
  readonly hasSeveralBuckets: boolean;
  /**
   * The time limit to set at the target, in milliseconds. It is a little below the connector's `timeoutMs`,
   * so that the target ends its work before the runner gives up.
   */
  readonly timeoutMs: number;
  /** Aborted when the runner stops, loses its lock or gives up on a call. End pending requests then. */
  readonly signal: AbortSignal;
}

/** The argument of `Sink.write`. */
export interface SinkBatch {
  /** At most one record for each key. It is empty if only the checkpoint has changed. */
  readonly records: readonly SinkRecord[];
  /** The position after these records. It is opaque text. */
  readonly checkpoint: string;
}

/**
 * A record that the target refuses. The runner adds it to the dead letters. If the target may be at fault, use
 * a `RumeurError` with the code `TARGET_FAILED` or `TARGET_INVALID`: the runner then retries it by itself.
 */
export interface RejectedRecord {
  readonly record: SinkRecord;
  readonly error: Error;
}

/** Marks the start or the end of a full copy of a bucket. */
export interface CopyMarker {
  readonly type: 'copyStarted' | 'copyFinished';
  /** A repeated delivery has the same id. */
  readonly id: string;
  readonly bucket: string;
}

/** A target of a connector. Only `write` is required. */
export interface Sink {
  /**
   * Whether the target commits the records, the checkpoint and the fence together, which gives exactly-once
   * effect. Otherwise, the runner stores the checkpoint in the cluster, and delivery is at least once.
   */
  readonly storesCheckpoint?: boolean;
  /**
   * The largest batch that the sink accepts. The runner's own limit also applies. With `storesCheckpoint`, a
   * batch can exceed both limits, because it must end at a cursor of the feed.
   */
  readonly maxBatchRecords?: number;
  /**
   * True while the sink may not see what it wrote before `open`, so that a delete or `scan` can miss a key.
   * The runner continues, and sweeps the affected buckets afterwards. It may become true only during `open`.
   */
  readonly isBehind?: boolean;
  /**
   * Connects to the target. With `storesCheckpoint`, it also stores the fence and returns the checkpoint.
   * @throws `CONNECTOR_FENCED` if the target has seen a higher token or another scope
   */
  open?(session: SinkSession): Promise<string | undefined>;
  /**
   * Applies a batch, and returns the records that the target rejects. If it returns any, it must not have
   * stored the checkpoint, and with `storesCheckpoint` it must have written nothing. The runner stores the
   * dead letters, and repeats the batch without those records.
   * @throws `CONNECTOR_FENCED`; any other error if the whole batch failed
   */
  write(batch: SinkBatch): Promise<readonly RejectedRecord[] | undefined>;
  /** Lists the keys at the target, in pages and in any order. Sweeping and `verify` need it. */
  scan?(): AsyncIterable<readonly RecordKey[]>;
  /**
   * Returns the records whose state at the target is missing or different. `verify` needs it. The sink
   * compares, because only it knows how the target represents a value.
   */
  compare?(records: readonly SinkRecord[]): Promise<readonly { record: SinkRecord; isMissing: boolean }[]>;
  /** Passes a marker to a target without `scan`, so that its consumers can sweep deleted keys. */
  mark?(marker: CopyMarker): Promise<void>;
  /** Releases the connection. The runner also calls it after a failed `open`. */
  close?(): Promise<void>;
}
