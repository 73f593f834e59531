/// <reference lib="esnext.disposable" preserve="true" />
import { unlessAborted, whenAborted } from './abort.js';
import type { Soon } from '../contract/maybe-promise.js';

/** What is read in a loop: `for await (const item of items)`. It ends when the loop is left, or the block of an `await using`. */
export interface AsyncStream<T> extends AsyncIterableIterator<T> {
  /** All that come, as an array: for few of them, and not for what does not end, such as changes. */
  toArray(): Promise<T[]>;
  /** Ends it, for who reads with `next` instead of a loop. */
  return(): Promise<IteratorResult<T>>;
  /** Itself: there is one reader. */
  [Symbol.asyncIterator](): AsyncStream<T>;
  /** As `return`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * The items of a source, until it ends or the signal is aborted: then reading fails with the signal's reason.
 * @param read makes of an item what the loop gets; when it fails the loop ends with that
 */
export function itemsOf<S, T>(
  source: AsyncIterator<S, unknown>,
  signal: AbortSignal | undefined,
  read: (item: S) => Soon<T>,
): AsyncStream<T> {
  // Also where nobody reads on: a source may keep what comes for its reader.
  const forget = signal && whenAborted(signal, () => void end());
  const end = async (): Promise<IteratorResult<T>> => {
    forget?.();
    await source.return?.();
    return { done: true, value: undefined };
  };
  const items: AsyncStream<T> = {
    async next() {
      try {
        const result = await (signal ? unlessAborted(signal, () => source.next()) : source.next());
        return result.done === true ? await end() : { done: false, value: await read(result.value) };
      } catch (error) {
        void end();
        throw error;
      }
    },
    async toArray() {
      const all: T[] = [];
      for await (const item of items) all.push(item);
      return all;
    },
    return: end,
    [Symbol.asyncIterator]: () => items,
    async [Symbol.asyncDispose]() {
      await end();
    },
  };
  if (signal?.aborted === true) void end();
  return items;
}
