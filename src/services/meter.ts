import { type ErrorCode, toRumeurError } from '../model/base/errors.ts';
import type { MaybePromise } from '../plumbing/async/maybe-promise.ts';
import type { CallRecorder } from './diagnostics/call-recorder.ts';

type Outcome = 'ok' | ErrorCode;

/** Receives the outcome and duration of each operation that a network client requested. */
type OperationObserver = (operation: string, outcome: Outcome, seconds: number) => void;

export interface Meter {
  recorder?: CallRecorder;
  /** Set by the first scrape of the metrics. */
  observer?: OperationObserver;
}

/** Runs `action`, and passes its outcome and duration to `report` when it completes. It delays no result. */
export function timed<T>(
  action: () => MaybePromise<T>,
  report: (outcome: Outcome, ms: number) => void,
  startedAt = performance.now(),
): MaybePromise<T> {
  const succeed = (): void => report('ok', performance.now() - startedAt);
  const fail = (thrown: unknown): void => report(toRumeurError(thrown).code, performance.now() - startedAt);
  try {
    const result = action();
    if (result instanceof Promise) result.then(succeed, fail);
    else succeed();
    return result;
  } catch (thrown) {
    fail(thrown);
    throw thrown;
  }
}
