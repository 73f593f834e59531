/// <reference lib="esnext.disposable" preserve="true" />
import type { AsyncStream } from '../contract/database.ts';
import type { MaybePromise } from '../plumbing/async/maybe-promise.ts';
import { toRumeurError } from '../model/base/errors.ts';
import { getAbortSignal, unlessAborted, whenAborted } from '../plumbing/async/abort.ts';

export interface BufferingIterator<T> extends AsyncIterator<T, unknown> {
  /** Removes and returns the items that `next` would return without a wait. */
  takeBuffered?(): readonly T[];
}

const toResult = <T>(value: T): IteratorResult<T> => ({ done: false, value });

/**
 * Wraps an iterator as an `AsyncStream`.
 * @param open is called immediately; if it throws, the first read rejects
 * @param options the caller's options; aborting their `signal` ends the stream and rejects pending reads
 * @param toItem converts each item; if it fails, the stream ends with that error
 */
export function createAsyncStream<S, T>(
  open: () => BufferingIterator<S>,
  options: unknown,
  toItem: (item: S) => MaybePromise<T>,
): AsyncStream<T> {
  let signal: AbortSignal | undefined;
  let source: BufferingIterator<S>;
  try {
    signal = getAbortSignal(options);
    source = open();
  } catch (thrown) {
    source = { next: () => Promise.reject(toRumeurError(thrown)) };
  }
  // End the source as soon as the signal is aborted. Otherwise it would keep buffering items if the stream is
  // never read again.
  const removeListener = signal && whenAborted(signal, () => void end());
  const end = async (): Promise<IteratorResult<T>> => {
    removeListener?.();
    await source.return?.();
    return { done: true, value: undefined };
  };
  const fail = (error: unknown): never => {
    void end();
    throw error;
  };
  const convert = (result: IteratorResult<S, unknown>): MaybePromise<IteratorResult<T>> => {
    if (result.done) return end();
    try {
      const item = toItem(result.value);
      return item instanceof Promise ? item.then(toResult, fail) : toResult(item);
    } catch (error) {
      return fail(error);
    }
  };
  const read = (): Promise<IteratorResult<S, unknown>> => source.next();
  const stream: AsyncStream<T> = {
    next: () => (signal ? unlessAborted(signal, read) : read()).then(convert, fail),
    async toArray() {
      const all: T[] = [];
      for await (const first of stream) {
        all.push(first);
        for (const buffered of source.takeBuffered?.() ?? []) {
          const item = toItem(buffered);
          all.push(item instanceof Promise ? await item : item);
        }
      }
      return all;
    },
    return: end,
    [Symbol.asyncIterator]: () => stream,
    async [Symbol.asyncDispose]() {
      await end();
    },
  };
  if (signal?.aborted) void end();
  return stream;
}
