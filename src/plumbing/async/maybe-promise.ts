/** A result that is returned synchronously if possible, and otherwise as a promise. */
export type MaybePromise<T> = T | Promise<T>;

/** Applies `then` to a result, synchronously if possible, so that pipelined requests get replies in order. */
export const andThen = <T, R>(
  result: MaybePromise<T>,
  then: (value: T) => MaybePromise<R>,
): MaybePromise<R> => (result instanceof Promise ? result.then(then) : then(result));
