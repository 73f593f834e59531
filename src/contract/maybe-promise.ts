/** A result that is available at once, or a promise of it if it takes several turns of the event loop. */
export type MaybePromise<T> = T | Promise<T>;

/** What follows from a result: at once, if that is there at once, so that what is asked in one go is answered in order. */
export const andThen = <T, R>(result: MaybePromise<T>, then: (value: T) => R): MaybePromise<R> =>
  result instanceof Promise ? result.then(then) : then(result);
