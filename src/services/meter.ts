import { type ErrorCode, toRumeurError } from '../model/base/errors.js';
import type { MaybePromise } from '../contract/maybe-promise.js';

type Outcome = 'ok' | ErrorCode;

/** Told of each operation that somebody from outside has asked for, what came of it, and how long it took. */
export type Observer = (operation: string, outcome: Outcome, seconds: number) => void;

/** Measures operations from the moment on that somebody wants to know. */
export class Meter {
  observer: Observer | undefined;

  run<T>(operation: string, act: () => MaybePromise<T>): MaybePromise<T> {
    const { observer } = this;
    if (!observer) return act();
    return timed(act, (outcome, seconds) => observer(operation, outcome, seconds));
  }
}

/** Does something, and tells when it is done what came of it and how long it took. */
export function timed<T>(
  act: () => Promise<T>,
  tell: (outcome: Outcome, seconds: number) => void,
): Promise<T>;
export function timed<T>(
  act: () => MaybePromise<T>,
  tell: (outcome: Outcome, seconds: number) => void,
): MaybePromise<T>;
export function timed<T>(
  act: () => MaybePromise<T>,
  tell: (outcome: Outcome, seconds: number) => void,
): MaybePromise<T> {
  const begun = performance.now();
  const done = (outcome: Outcome): void => tell(outcome, (performance.now() - begun) / 1000);
  const failed = (thrown: unknown): never => {
    done(toRumeurError(thrown).code);
    throw thrown;
  };
  try {
    const result = act();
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
