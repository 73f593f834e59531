import { type ErrorCode, type RumeurError, toRumeurError } from '../../src/model/base/errors.ts';
import type { CallPipeline } from './call-pipeline.ts';

export interface BulkRecord {
  readonly key: string;
  /** True for a sibling of the previous record. Siblings stay in one batch, so a retry rewrites them all. */
  readonly beside?: true;
}

/** Describes how records are written to one bucket. */
export interface BulkWriter<T> {
  readonly maxBatchValues: number;
  readonly maxBatchBytes: number;
  countValues(record: T): number;
  estimateBytes(record: T): number;
  /** Writes the records in order. After a refusal, it must be safe to write them again. */
  write(records: readonly T[]): Promise<unknown>;
}

/** Errors that a single record causes. The other records of its batch can still be written. */
const RECORD_ERRORS: ReadonlySet<ErrorCode> = new Set([
  'ARGUMENT_INVALID',
  'KEY_INVALID',
  'VALUE_INVALID',
  'TOO_LARGE',
  'EXISTS',
  'UNSUPPORTED_BY_POLICY',
  'INVALID_STATE',
]);

type InvalidRecordListener<T> = (record: T, error: RumeurError) => void;

interface BatchInFlight {
  readonly keys: ReadonlySet<string>;
  readonly written: Promise<void>;
}

/**
 * Writes records to one bucket in pipelined batches, for `import` and `restore`. Records with the same key
 * take effect in the order in which they were added.
 *
 * Await `add` for all records, then `flush`, and then drain the pipeline, which several loaders may share.
 * Each step throws the `RumeurError` of an earlier batch that has failed.
 */
export class BulkLoader<T extends BulkRecord> {
  readonly #pipeline: CallPipeline;
  readonly #writer: BulkWriter<T>;
  readonly #onInvalid: InvalidRecordListener<T> | undefined;
  readonly #inFlight = new Set<BatchInFlight>();
  #batch: T[] = [];
  #batchValues = 0;
  #batchBytes = 0;
  #written = 0;

  /** @param onInvalid receives each record that the peer rejects. Without it, such a record fails the load. */
  constructor(pipeline: CallPipeline, writer: BulkWriter<T>, onInvalid?: InvalidRecordListener<T>) {
    this.#pipeline = pipeline;
    this.#writer = writer;
    this.#onInvalid = onInvalid;
  }

  /** The number of records that the peer has acknowledged. */
  get written(): number {
    return this.#written;
  }

  /** Resolves when the loader can accept more records. */
  async add(records: readonly T[]): Promise<void> {
    const { maxBatchValues, maxBatchBytes } = this.#writer;
    for (const record of records) {
      const values = this.#writer.countValues(record);
      const bytes = this.#writer.estimateBytes(record);
      const fits = this.#batchValues + values <= maxBatchValues && this.#batchBytes + bytes <= maxBatchBytes;
      if (!fits && !record.beside) await this.flush();
      this.#batch.push(record);
      this.#batchValues += values;
      this.#batchBytes += bytes;
    }
  }

  /** Passes the current batch to the pipeline, even if the batch is not full. */
  async flush(): Promise<void> {
    const records = this.#batch;
    const bytes = this.#batchBytes;
    if (records.length === 0) return;
    this.#batch = [];
    this.#batchValues = 0;
    this.#batchBytes = 0;
    await this.#pipeline.add(bytes, () => this.#writeInKeyOrder(records));
  }

  /** Waits for the earlier batches that share a key, because their retries would overwrite newer values. */
  async #writeInKeyOrder(records: readonly T[]): Promise<void> {
    const keys = records.map(({ key }) => key);
    const sharesKey = (earlier: BatchInFlight): boolean => keys.some((key) => earlier.keys.has(key));
    const earlierWrites = [...this.#inFlight].filter(sharesKey).map(({ written }) => written);
    const written = Promise.all(earlierWrites).then(() => this.#write(records));
    const batch = { keys: new Set(keys), written };
    this.#inFlight.add(batch);
    await written;
    this.#inFlight.delete(batch);
  }

  async #write(records: readonly T[]): Promise<void> {
    const batchError = await this.#tryWrite(records);
    if (!batchError) return;
    if (!this.#onInvalid) throw batchError;
    // The error does not identify the invalid records, so each record is sent alone.
    for (const record of records) {
      const error = await this.#tryWrite([record]);
      if (error) this.#onInvalid(record, error);
    }
  }

  /** Returns the error if a record is invalid, and throws every other error. */
  async #tryWrite(records: readonly T[]): Promise<RumeurError | undefined> {
    try {
      await this.#pipeline.withRetries(() => this.#writer.write(records));
      this.#written += records.length;
      return undefined;
    } catch (thrown) {
      const error = toRumeurError(thrown);
      if (RECORD_ERRORS.has(error.code)) return error;
      throw error;
    }
  }
}
