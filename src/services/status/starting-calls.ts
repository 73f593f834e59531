import type { MaybePromise } from '../../contract/maybe-promise.js';
import { pollUntil } from '../../contract/poll-until.js';
import { RumeurError } from '../../model/base/errors.js';

const CATCH_UP_WAIT = { intervalMs: 20, timeoutMs: 2_000 };
/** The details of an error that the catch-up of a starting peer may cure. The call has changed nothing. */
export const STARTING = { reason: 'starting' } as const;

/** Repeats a call that has failed with such an error, once, after a short wait for the catch-up. */
export class StartingCalls {
  readonly #catchUp: { readonly isPending: boolean };
  /** The calls of a bucket share one wait, so that they keep their order. */
  readonly #waits = new Map<string, Promise<unknown>>();

  constructor(catchUp: { readonly isPending: boolean }) {
    this.#catchUp = catchUp;
  }

  /** Whether calls must pass through `run`. */
  get isActive(): boolean {
    return this.#catchUp.isPending || this.#waits.size > 0;
  }

  /** @param bucket absent if later calls need not wait for this one */
  run<T>(bucket: string | undefined, call: () => MaybePromise<T>): MaybePromise<T> {
    const earlier = bucket === undefined ? undefined : this.#waits.get(bucket);
    if (earlier) return earlier.then(call);
    const retry = (error: unknown): Promise<T> => {
      const mayBeCured = error instanceof RumeurError && error.details?.['reason'] === STARTING.reason;
      if (!mayBeCured) throw error;
      return this.#wait(bucket).then(call);
    };
    try {
      const result = call();
      return result instanceof Promise ? result.catch(retry) : result;
    } catch (error) {
      return retry(error);
    }
  }

  #wait(bucket: string | undefined): Promise<unknown> {
    const earlier = bucket === undefined ? undefined : this.#waits.get(bucket);
    if (earlier) return earlier;
    const wait = pollUntil(() => !this.#catchUp.isPending, CATCH_UP_WAIT);
    if (bucket === undefined) return wait;
    this.#waits.set(bucket, wait);
    void wait.then(() => this.#waits.delete(bucket));
    return wait;
  }
}
