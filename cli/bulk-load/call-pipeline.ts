import { type RumeurError, toRumeurError } from '../../src/model/base/errors.ts';
import { retry } from '../../src/plumbing/async/retry.ts';
import { ERROR_TABLE } from '../../src/model/base/error-table.ts';

const MAX_PENDING_BYTES = 4 * 2 ** 20;
const RETRY_BACKOFF = { firstMs: 5, maxMs: 500 };
/** Another wait for a leader starts only if this share of it fits into the time limit. */
const MIN_WAIT_SHARE = 0.9;

export interface PipelineOptions {
  /** The number of calls in flight. It should keep the peer busy while earlier commits wait for the disk. */
  readonly maxCalls: number;
  /** How long to repeat a call after its first temporary error, in milliseconds. */
  readonly retryTimeoutMs: number;
  /** True if the peer compares each call with its store, and writes only the difference. */
  readonly comparesWithStore: boolean;
}

interface PendingCall {
  readonly bytes: number;
  /** Resolves when the call has succeeded or failed. */
  readonly settled: Promise<void>;
}

/**
 * Keeps a bounded number of calls in flight. Pass each call to `add`, and finally call `drain`. After a call
 * has failed, every method throws its error.
 */
export class CallPipeline {
  readonly #options: PipelineOptions;
  /** Oldest first. */
  readonly #pending: PendingCall[] = [];
  #pendingBytes = 0;
  #failure: RumeurError | undefined;

  constructor(options: PipelineOptions) {
    this.#options = options;
  }

  /** Starts a call, and resolves when there is room for the next one. */
  async add(bytes: number, call: () => Promise<void>): Promise<void> {
    this.#throwIfFailed();
    const settled = call().catch((thrown: unknown) => {
      this.#failure ??= toRumeurError(thrown);
    });
    this.#pending.push({ bytes, settled });
    this.#pendingBytes += bytes;
    while (this.#isFull()) await this.#awaitOldest();
    this.#throwIfFailed();
  }

  /** Resolves when all calls have succeeded. */
  async drain(): Promise<void> {
    while (this.#pending.length > 0) await this.#awaitOldest();
    this.#throwIfFailed();
  }

  /** Sends a request, and repeats it after temporary errors. */
  withRetries<Result>(send: () => Promise<Result>): Promise<Result> {
    let deadline: number | undefined;
    let sentAt = 0;
    const attempt = (): Promise<Result> => {
      this.#throwIfFailed();
      sentAt = performance.now();
      return send();
    };
    const shouldRetry = (error: RumeurError): boolean => {
      // Another call has failed for good.
      if (error === this.#failure) return false;
      const now = performance.now();
      const leaderWaitMs = error.code === 'NOT_LEADER' ? now - sentAt : 0;
      // The limit starts at the first error, but includes the time already spent waiting for a leader.
      deadline ??= now - leaderWaitMs + this.#options.retryTimeoutMs;
      return this.#canRetry(error) && now + MIN_WAIT_SHARE * leaderWaitMs <= deadline;
    };
    return retry(attempt, { shouldRetry, delayMs: RETRY_BACKOFF });
  }

  #canRetry({ code, retryable }: RumeurError): boolean {
    const { comparesWithStore } = this.#options;
    // Another client has written a key since the comparison.
    if (code === 'PRECONDITION_FAILED') return comparesWithStore;
    // The peer may have lost writes that its neighbours have, so it must catch up before it compares again.
    if (code === 'DISK_FULL' || code === 'DISK_FAILED') return !comparesWithStore;
    // The first attempt may still take effect. A plain write could then count twice, or undo a later one.
    if (code === 'TIMEOUT' || code === 'OUTCOME_UNKNOWN') return comparesWithStore;
    // The loaded data fills the memory, so waiting frees none.
    if (code === 'MEMORY_FULL') return false;
    return retryable && !ERROR_TABLE[code].mayHaveWritten;
  }

  #isFull(): boolean {
    return this.#pending.length >= this.#options.maxCalls || this.#pendingBytes > MAX_PENDING_BYTES;
  }

  async #awaitOldest(): Promise<void> {
    const oldest = this.#pending.shift();
    if (!oldest) return;
    await oldest.settled;
    this.#pendingBytes -= oldest.bytes;
  }

  #throwIfFailed(): void {
    if (this.#failure) throw this.#failure;
  }
}
