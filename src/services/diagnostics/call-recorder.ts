import { findTraits, type OperationTraits } from '../../contract/operations/operation-table.ts';
import type { MetricsSample } from '../../contract/schemas/diagnostics.ts';
import { DEFAULT_BUCKET } from '../../model/base/ids.ts';
import { TokenBucket } from '../../model/base/token-bucket.ts';
import type { LogEvent } from '../../replica/core/inputs-and-effects.ts';
import { WindowedHistogram } from '../status/latency-tracker.ts';

const LOG_RATE = { burst: 10, perMs: 1 / 5_000 };
/** Sampling starts after this many calls in an interval. The rate is prime, so that it hits every call of a loop. */
const UNSAMPLED_CALLS = 1_000;
const SAMPLE_RATE = 61;
/** The bucket of a failed call can be any text. */
const MAX_LOGGED_BUCKET_LENGTH = 128;
/** These calls have a bucket only if their options name one. */
const WITHOUT_DEFAULT_BUCKET = new Set(['lock', 'transaction', 'message', 'subscription', 'connection']);

export type CallMetrics = Pick<MetricsSample, 'callsPerSecond' | 'errorsPerSecond' | 'callLatency'>;

interface FinishedCall {
  readonly operation: string;
  readonly bucket: string | undefined;
  /** The name of a token, the subject of a JWT, `anonymous` or `embedded`. */
  readonly caller: string;
  readonly address?: string | null | undefined;
  /** `ok` or an error code. */
  readonly outcome: string;
  readonly durationMs: number;
}

/** Excludes administration, because the polls of an open console would dominate the charts of a quiet peer. */
const isApplicationCall = (traits: OperationTraits | undefined): traits is OperationTraits =>
  traits !== undefined && traits.subject !== 'admin' && traits.subject !== 'peer';

const waitsByDesign = ({ isBlocking, isLong, subject }: OperationTraits): boolean =>
  isBlocking === true || isLong === true || subject === 'feed';

/** Each interval has its own histogram, so its window never slides. */
const createHistogram = (): WindowedHistogram => new WindowedHistogram(() => 0);

/** Measures the rate, errors and latency of the applications' calls, and logs the slow calls. */
export class CallRecorder {
  readonly #slowMs: number;
  readonly #onLog: (event: LogEvent) => void;
  readonly #logBudget = new TokenBucket(performance.now(), LOG_RATE);
  #skipped = 0;
  #startedAt = performance.now();
  #durations = createHistogram();
  #calls = 0;
  #embeddedCalls = 0;
  #errors = 0;

  constructor(slowMs: number, onLog: (event: LogEvent) => void) {
    this.#slowMs = slowMs;
    this.#onLog = onLog;
  }

  /** Samples the embedded calls. Returns how many calls the next one represents, or 0 if it is not timed. */
  nextWeight(): number {
    this.#embeddedCalls++;
    if (this.#embeddedCalls <= UNSAMPLED_CALLS) return 1;
    return this.#embeddedCalls % SAMPLE_RATE === 0 ? SAMPLE_RATE : 0;
  }

  record(call: FinishedCall, weight = 1): void {
    const traits = findTraits(call.operation);
    if (!isApplicationCall(traits)) return;
    this.#calls += weight;
    if (call.outcome !== 'ok') this.#errors += weight;
    if (waitsByDesign(traits)) return;
    this.#durations.add(call.durationMs, weight);
    if (call.durationMs >= this.#slowMs) this.#log(call, traits);
  }

  #log(call: FinishedCall, { subject }: OperationTraits): void {
    if (!this.#logBudget.trySpend(performance.now())) {
      this.#skipped++;
      return;
    }
    const defaultBucket = WITHOUT_DEFAULT_BUCKET.has(subject) ? undefined : DEFAULT_BUCKET;
    const bucket = call.bucket?.slice(0, MAX_LOGGED_BUCKET_LENGTH) ?? defaultBucket;
    const durationMs = Math.round(call.durationMs);
    const fields = { ...call, bucket, durationMs, skipped: this.#skipped };
    this.#skipped = 0;
    const message = `${call.operation} took ${durationMs} ms; \`doctor\` looks for the cause`;
    this.#onLog({ level: 'info', event: 'slow-call', message, fields });
  }

  /** Returns the metrics since the last call of this method. */
  endInterval(): CallMetrics {
    const now = performance.now();
    const seconds = Math.max(1, now - this.#startedAt) / 1000;
    const toRate = (count: number): number => Math.round((100 * count) / seconds) / 100;
    const times = this.#calls > 0 ? this.#durations.read()?.times : undefined;
    const metrics = {
      callsPerSecond: toRate(this.#calls),
      errorsPerSecond: toRate(this.#errors),
      callLatency: times ? { count: times.count, p50Ms: times.p50Ms ?? 0, p99Ms: times.p99Ms ?? 0 } : null,
    };
    this.#startedAt = now;
    this.#durations = createHistogram();
    this.#calls = 0;
    this.#embeddedCalls = 0;
    this.#errors = 0;
    return metrics;
  }
}
