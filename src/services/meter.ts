import { type ErrorCode, toRumeurError } from '../model/base/errors.js';
import type { MaybePromise } from '../contract/maybe-promise.js';

type Outcome = 'ok' | ErrorCode;

/** Receives the outcome and duration of each operation that a network client requested. */
type OperationObserver = (operation: string, outcome: Outcome, seconds: number) => void;

/** Operations are measured only once an observer is set. */
export interface Meter {
  observer?: OperationObserver;
}

/** Runs `action`, and passes its outcome and duration to `report` when it completes. */
export function timed<T>(
  action: () => MaybePromise<T>,
  report: (outcome: Outcome, seconds: number) => void,
): MaybePromise<T> {
  const startedAt = performance.now();
  const done = (outcome: Outcome): void => {
    const seconds = (performance.now() - startedAt) / 1000;
    report(outcome, seconds);
  };
  const failed = (thrown: unknown): never => {
    done(toRumeurError(thrown).code);
    throw thrown;
  };
  try {
    const result = action();
    if (result instanceof Promise) {
      return result.then((value) => {
        done('ok');
        return value;
      }, failed);
    }
    done('ok');
    return result;
  } catch (thrown) {
    return failed(thrown);
  }
}
