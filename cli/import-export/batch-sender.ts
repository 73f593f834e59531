import { setTimeout as wait } from 'node:timers/promises';
import { toRumeurError, type ErrorCode, type RumeurError } from '../../src/model/base/errors.js';
import type { ImportRecord } from './record-format.js';

/**
 * The destination of imported records. After `setMany` fails, it must be safe to write its records again.
 * Both methods throw RumeurError.
 */
export interface ImportSink {
  setMany(entries: readonly ImportRecord[]): Promise<void>;
  set(entry: ImportRecord): Promise<void>;
  /**
   * True if writes to the same key accumulate, as in a set bucket, instead of replacing each other. The
   * accumulated value may then exceed the value size limit.
   */
  readonly isAdditive?: boolean;
}

export interface SenderOptions {
  /** Called for each record that the peer rejects. */
  readonly onInvalid: (entry: ImportRecord, error: RumeurError) => void;
  /** How long to retry transient errors, in milliseconds. */
  readonly retryTimeoutMs: number;
}

const MAX_BATCH_ENTRIES = 1000;
const MAX_BATCH_CHARACTERS = 256 * 1024;
/**
 * The maximum number of unacknowledged batches. Four are enough to keep the peer's disk busy while the next
 * batches are in transit.
 */
const MAX_IN_FLIGHT = 4;

/** Errors that a single record causes. The other records in the same batch can still be written. */
const RECORD_ERRORS: ReadonlySet<ErrorCode> = new Set([
  'ARGUMENT_INVALID',
  'KEY_EMPTY',
  'KEY_INVALID',
  'KEY_TOO_LONG',
  'VALUE_INVALID',
  'VALUE_TOO_LARGE',
  'BATCH_TOO_LARGE',
  'EXISTS',
  'UNSUPPORTED_BY_POLICY',
  'INVALID_STATE',
]);
/** Errors worth retrying. Most disk errors clear within seconds. */
const TRANSIENT_ERRORS: ReadonlySet<ErrorCode> = new Set([
  'OVERLOADED',
  'RATE_LIMITED',
  'DISK_FULL',
  'DISK_FAILED',
  'BUCKET_UNAVAILABLE',
  // The sink learns the number of shards from this error.
  'CROSS_SHARD',
]);

interface Batch {
  readonly entries: readonly ImportRecord[];
  /** Resolves when the batch has succeeded or failed. Never rejects. */
  done: Promise<void>;
}

/** Writes records in pipelined batches. If two records have the same key, the later one wins. */
export class BatchSender {
  readonly #sink: ImportSink;
  readonly #options: SenderOptions;
  #next: ImportRecord[] = [];
  #nextCharacters = 0;
  /** Batches in flight, oldest first. */
  readonly #window: Batch[] = [];
  #failure: RumeurError | undefined;
  #written = 0;

  constructor(sink: ImportSink, options: SenderOptions) {
    this.#sink = sink;
    this.#options = options;
  }

  /** The number of records that the peer has acknowledged. */
  get written(): number {
    return this.#written;
  }

  /** Resolves when the sender can accept another record. @throws RumeurError if the transfer failed */
  async add(entry: ImportRecord): Promise<void> {
    const characters = entry.key.length + entry.value.length + (entry.tags?.join().length ?? 0);
    const isFull =
      this.#next.length >= MAX_BATCH_ENTRIES || this.#nextCharacters + characters > MAX_BATCH_CHARACTERS;
    // Keep the siblings of a key in one batch, so that a retry rewrites them together.
    if (isFull && entry.beside !== true) await this.#send();
    this.#next.push(entry);
    this.#nextCharacters += characters;
  }

  /** Resolves when all records are written. @throws RumeurError if the transfer failed */
  async finish(): Promise<void> {
    await this.#send();
    while (this.#window.length > 0) await this.#shift();
    if (this.#failure !== undefined) throw this.#failure;
  }

  async #send(): Promise<void> {
    if (this.#next.length > 0) {
      const batch: Batch = { entries: this.#next, done: Promise.resolve() };
      this.#next = [];
      this.#nextCharacters = 0;
      this.#window.push(batch);
      batch.done = this.#write(batch);
    }
    // Remove batches from `#window`, the list of batches in flight, strictly in order. Before retrying a
    // batch, the sender checks whether later batches overwrite any of its keys. Those later batches must
    // therefore stay in the list.
    if (this.#window.length >= MAX_IN_FLIGHT) await this.#shift();
    if (this.#failure !== undefined) throw this.#failure;
  }

  async #shift(): Promise<void> {
    await this.#window[0]?.done;
    this.#window.shift();
  }

  async #write(batch: Batch): Promise<void> {
    try {
      await this.#withRetries(async () => {
        const entries = this.#dropOverwritten(batch);
        if (entries.length > 0) await this.#sink.setMany(entries);
      });
      this.#written += batch.entries.length;
    } catch (thrown) {
      const refusal = toRumeurError(thrown);
      const end = RECORD_ERRORS.has(refusal.code) ? this.#writeIndividually(batch) : Promise.reject(refusal);
      await end.catch((error: unknown) => {
        this.#failure ??= toRumeurError(error);
      });
    }
  }

  /** Retries a rejected batch one record at a time, to find the invalid records. */
  async #writeIndividually(batch: Batch): Promise<void> {
    for (const entry of batch.entries) {
      if (this.#failure !== undefined) return;
      try {
        await this.#withRetries(async () => {
          if (this.#dropOverwritten(batch).includes(entry)) await this.#sink.set(entry);
        });
        this.#written++;
      } catch (thrown) {
        const error = toRumeurError(thrown);
        if (!RECORD_ERRORS.has(error.code)) throw error;
        this.#options.onInvalid(entry, error);
      }
    }
  }

  /** Omits the keys that a later batch also writes, so that a retry cannot overwrite a newer value. */
  #dropOverwritten(batch: Batch): readonly ImportRecord[] {
    const later = this.#window.slice(this.#window.indexOf(batch) + 1);
    // In a set bucket, a later record adds members and does not replace an earlier record, so nothing is
    // dropped.
    if (later.length === 0 || this.#sink.isAdditive === true) return batch.entries;
    const overwritten = new Set(later.flatMap(({ entries }) => entries.map(({ key }) => key)));
    return batch.entries.filter(({ key }) => !overwritten.has(key));
  }

  async #withRetries(write: () => Promise<void>): Promise<void> {
    const deadline = Date.now() + this.#options.retryTimeoutMs;
    for (let pauseMs = 20; ; pauseMs = Math.min(2 * pauseMs, 1000)) {
      try {
        await write();
        return;
      } catch (thrown) {
        if (!TRANSIENT_ERRORS.has(toRumeurError(thrown).code) || Date.now() > deadline) throw thrown;
      }
      await wait(pauseMs);
    }
  }
}
