/**
 * Some failures of a record do not show whether the record or the target is at fault, such as HTTP 400 or 500.
 * This file has the state for them. See "Ambiguous failures" in docs/internals/decisions.md.
 */
import { RumeurError, toRumeurError } from '../model/base/errors.ts';
import { toKeyText } from './records.ts';
import type { RecordKey, RejectedRecord, SinkRecord } from '../contract/connectors/sink.ts';
import { getBackoffMs } from '../model/base/backoff.ts';

const AMBIGUOUS_CODES: readonly unknown[] = ['TARGET_FAILED', 'TARGET_INVALID'];
/** The backoff for each held record. It limits the load on a failing target to 50 records per second. */
const BACKOFF_PER_RECORD_MS = 20;
const FIRST_RETRY_MS = 1_000;
const MAX_RETRY_MS = 300_000;
/** After a pause for background work, the feeds run for this multiple of the pause. */
export const FEED_TIME_FACTOR = 4;

export const isAmbiguous = (error: object): boolean =>
  'code' in error && AMBIGUOUS_CODES.includes(error.code);

/** The records with an ambiguous failure that are not yet dead letters. No checkpoint may pass them. */
export class HeldRecords {
  /** Whether the target has accepted a record that came after a held one. */
  isTargetWorking = false;
  /** When the latest record failed, on the clock of `performance.now()`. */
  failedAt = 0;
  readonly #held = new Map<string, RejectedRecord>();

  get size(): number {
    return this.#held.size;
  }

  has(key: RecordKey): boolean {
    return this.#held.has(toKeyText(key));
  }

  /** Records the result of a write, in the order of its records. */
  observe(records: readonly SinkRecord[], rejected: readonly RejectedRecord[]): void {
    if (this.size === 0 && rejected.length === 0) return;
    const errors = new Map(rejected.map(({ record, error }) => [toKeyText(record), error]));
    for (const record of records) {
      const error = errors.get(toKeyText(record));
      if (!error) {
        const followsHeldRecord = this.size > 0;
        this.isTargetWorking = followsHeldRecord;
      } else if (isAmbiguous(error)) {
        this.#held.set(toKeyText(record), { record, error });
        this.failedAt = performance.now();
      }
    }
  }

  /** Drops the held states of keys that have a newer state. */
  supersede(keys: readonly RecordKey[]): void {
    if (this.size > 0) {
      for (const key of keys) this.#held.delete(toKeyText(key));
    }
  }

  takeAll(): SinkRecord[] {
    const records = [...this.#held.values()].map(({ record }) => record);
    this.#held.clear();
    this.isTargetWorking = false;
    return records;
  }

  /** Returns the first failure, as a failure of the target. */
  toTargetError(): RumeurError {
    const [first] = this.#held.values();
    const { code, message, hint } = toRumeurError(first?.error);
    const details = { retryAfterMs: this.size * BACKOFF_PER_RECORD_MS };
    return new RumeurError(code, message, { ...(hint !== undefined && { hint }), details });
  }
}

/** When to deliver each dead letter with an ambiguous failure again. Each has its own exponential backoff. */
export class RetrySchedule {
  readonly #retries = new Map<string, { readonly key: RecordKey; failures: number; dueAt: number }>();
  #pausedUntil = 0;

  get isEmpty(): boolean {
    return this.#retries.size === 0;
  }

  get isDue(): boolean {
    if (this.isEmpty) return false;
    const now = performance.now();
    if (now < this.#pausedUntil) return false;
    return this.#retries.values().some(({ dueAt }) => dueAt <= now);
  }

  add(key: RecordKey): void {
    if (this.#retries.has(toKeyText(key))) return;
    const dueAt = performance.now() + FIRST_RETRY_MS;
    this.#retries.set(toKeyText(key), { key, failures: 1, dueAt });
  }

  remove(key: RecordKey): void {
    this.#retries.delete(toKeyText(key));
  }

  /** Returns the keys that have been due the longest, and schedules their next retry. */
  takeDue(limit: number): RecordKey[] {
    const now = performance.now();
    const due = [...this.#retries.values()].filter(({ dueAt }) => dueAt <= now);
    const taken = due.sort((a, b) => a.dueAt - b.dueAt).slice(0, limit);
    for (const retry of taken) {
      retry.failures++;
      retry.dueAt = now + getBackoffMs({ firstMs: FIRST_RETRY_MS, maxMs: MAX_RETRY_MS }, retry.failures);
    }
    return taken.map(({ key }) => key);
  }

  /** Leaves time for the feeds after a round of retries. */
  pauseAfter(roundMs: number): void {
    this.#pausedUntil = performance.now() + Math.max(FIRST_RETRY_MS, FEED_TIME_FACTOR * roundMs);
  }
}
