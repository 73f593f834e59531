import { invalidArgument } from '../../model/base/errors.ts';
import { describeType } from '../describe-type.ts';

/** Returns the `signal` option of a call. `options` may be any value. @throws `ARGUMENT_INVALID` */
export function getAbortSignal(options: unknown): AbortSignal | undefined {
  const signal: unknown = (options as { signal?: unknown } | null | undefined)?.signal;
  if (signal === undefined || isSignal(signal)) return signal;
  throw invalidArgument(`option "signal" must be an AbortSignal, not ${describeType(signal)}`);
}

const isSignal = (value: unknown): value is AbortSignal =>
  typeof value === 'object' && value !== null && 'aborted' in value && 'addEventListener' in value;

interface AbortCallbacks {
  readonly all: Set<() => void>;
  readonly listener: () => void;
}

/**
 * All callbacks of a signal share one listener. Node.js scans the listeners of a signal to add one, so a burst of
 * calls with one signal would take quadratic time.
 */
const ABORT_CALLBACKS = new WeakMap<AbortSignal, AbortCallbacks>();

/** Calls `onAbort` when the signal is aborted. Returns a function that cancels the callback. */
export function whenAborted(signal: AbortSignal, onAbort: () => void): () => void {
  let callbacks = ABORT_CALLBACKS.get(signal);
  if (!callbacks) {
    const all = new Set<() => void>();
    callbacks = { all, listener: () => all.forEach((callback) => callback()) };
    ABORT_CALLBACKS.set(signal, callbacks);
    signal.addEventListener('abort', callbacks.listener);
  }
  const { all, listener } = callbacks;
  all.add(onAbort);
  return () => {
    const wasRegistered = all.delete(onAbort);
    if (!wasRegistered || all.size > 0) return;
    // Remove the shared listener once no callbacks remain. While it has a listener, a signal that is derived
    // from other signals cannot be garbage-collected.
    ABORT_CALLBACKS.delete(signal);
    signal.removeEventListener('abort', listener);
  };
}

/**
 * Returns the result of `start`, or rejects with the signal's reason if the signal is aborted first. Does not
 * call `start` if the signal is already aborted.
 */
export function unlessAborted<T>(signal: AbortSignal, start: () => Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const removeListener = whenAborted(signal, () => reject(signal.reason as Error));
    void start().then(resolve, reject).then(removeListener);
  });
}

/** Unlike the function in `node:timers/promises`, it also runs in browsers, and resolves early after an abort. */
export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  if (signal?.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const finish = (): void => {
      clearTimeout(timer);
      removeListener?.();
      resolve();
    };
    const timer = setTimeout(finish, ms);
    const removeListener = signal && whenAborted(signal, finish);
  });
}

/** Returns the result of `work`, or `undefined` after `ms` milliseconds. */
export async function waitAtMost<T>(work: Promise<T>, ms: number): Promise<T | undefined> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const timeUp = new Promise<undefined>((resolve) => {
    timer = setTimeout(resolve, Math.max(0, ms), undefined);
  });
  try {
    return await Promise.race([work, timeUp]);
  } finally {
    clearTimeout(timer);
  }
}
