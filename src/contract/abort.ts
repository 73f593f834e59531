import { RumeurError } from '../model/base/errors.js';
import { describe } from './json.js';

/** What the options of a call say, whatever the caller has given for them. @throws `ARGUMENT_INVALID` */
export function signalIn(options: unknown): AbortSignal | undefined {
  const signal: unknown = (options as { signal?: unknown } | null | undefined)?.signal;
  if (signal === undefined || isSignal(signal)) return signal;
  throw new RumeurError('ARGUMENT_INVALID', `option signal is ${describe(signal)}, not an AbortSignal`);
}

const isSignal = (given: unknown): given is AbortSignal =>
  typeof given === 'object' && given !== null && 'aborted' in given && 'addEventListener' in given;

interface Waiting {
  readonly all: Set<() => void>;
  readonly listener: () => void;
}

/** One listener for all who wait with a signal: Node.js warns of more than ten. */
const WAITING = new WeakMap<AbortSignal, Waiting>();

/** Calls `giveUp` when the signal is aborted, unless the returned function is called before. */
export function whenAborted(signal: AbortSignal, giveUp: () => void): () => void {
  let waiting = WAITING.get(signal);
  if (!waiting) {
    const all = new Set<() => void>();
    waiting = { all, listener: () => all.forEach((one) => one()) };
    WAITING.set(signal, waiting);
    signal.addEventListener('abort', waiting.listener);
  }
  const { all, listener } = waiting;
  all.add(giveUp);
  return () => {
    // A signal that nobody listens to can be forgotten, whoever else it was made of.
    if (!all.delete(giveUp) || all.size > 0) return;
    WAITING.delete(signal);
    signal.removeEventListener('abort', listener);
  };
}

/** What `begin` comes to, or the signal's reason if that is there before. Nothing is begun when it is there already. */
export function unlessAborted<T>(signal: AbortSignal, begin: () => Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const forget = whenAborted(signal, () => reject(signal.reason as Error));
    void begin().then(resolve, reject).then(forget);
  });
}
