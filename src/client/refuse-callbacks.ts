/**
 * Refuses the callbacks that users of node-redis pass, and that a method would otherwise ignore. Each error shows
 * the right call.
 */
import { invalidArgument, type RumeurError } from '../model/base/errors.ts';
import { isRecord } from '../model/base/is-json.ts';

type Method = (...args: unknown[]) => unknown;

/** The number of leading arguments that a method checks itself, because they include a value or a callback. */
const LEADING_ARGUMENTS: Readonly<Record<string, number>> = {
  set: 2,
  patch: 2,
  publish: 2,
  getOrSet: 2,
  transaction: 1,
  request: 3,
};

/**
 * The right call for each method that returns no promise. These methods throw, because a caller that has passed a
 * callback never reads the stream.
 */
const SYNCHRONOUS_CALLS: Readonly<Record<string, string>> = {
  subscribe: 'for await (const { topic, message } of db.subscribe(pattern)) { ... }',
  watch: 'for await (const { key, value } of db.watch({ prefix })) { ... }',
  changes: 'for await (const item of db.changes({ since })) { ... }',
  keys: 'for await (const key of db.keys({ prefix })) { ... }',
  entries: 'for await (const { key, value } of db.entries({ prefix })) { ... }',
  smembers: 'for await (const member of db.smembers(key)) { ... }',
  backup: 'for await (const bytes of peer.backup()) { ... }',
  view: 'db.view({ prefix }).subscribe(listener)',
  atomic: 'await db.atomic().set(key, value).commit(), or await db.transaction(callback)',
  bucket: 'const bucket = db.bucket(name)',
  session: 'const session = db.session(token)',
  sessionToken: 'const token = db.sessionToken()',
  resetSession: 'db.resetSession()',
  cacheStats: 'const stats = db.cacheStats()',
};

/** The options that may be functions. An ArkType schema is a function. */
const FUNCTION_OPTIONS: ReadonlySet<string> = new Set(['onStatus', 'schema']);

const isFunction = (value: unknown): boolean => typeof value === 'function';

/** Makes each method of an object refuse callbacks with `ARGUMENT_INVALID`, and returns the same object. */
export function refuseCallbacks<T extends object>(target: T): T {
  const properties = target as Record<string, unknown>;
  for (const name in properties) {
    const property = properties[name];
    if (!isFunction(property)) continue;
    const guardMethod = name in SYNCHRONOUS_CALLS ? guardSynchronous : guardAsynchronous;
    properties[name] = guardMethod(name, property as Method);
  }
  return target;
}

/** For a function that returns a promise. @throws `ARGUMENT_INVALID` if one of `args` is a function */
export function checkNoCallback(name: string, args: readonly unknown[]): void {
  if (args.some(isFunction)) throw createCallbackError(name);
}

function guardAsynchronous(name: string, method: Method): Method {
  const start = LEADING_ARGUMENTS[name] ?? 0;
  return (...args) => {
    for (let i = start; i < args.length; i++) {
      if (isFunction(args[i])) return Promise.reject(createCallbackError(name));
    }
    return method(...args);
  };
}

function guardSynchronous(name: string, method: Method): Method {
  return (...args) => {
    if (args.some(isFunction) || args.some(hasCallbackOption)) throw createCallbackError(name);
    return method(...args);
  };
}

/** Detects an option such as `onMessage`. A stream reports an unknown option only at its first read. */
function hasCallbackOption(options: unknown): boolean {
  if (!isRecord(options)) return false;
  return Object.keys(options).some((name) => isFunction(options[name]) && !FUNCTION_OPTIONS.has(name));
}

function createCallbackError(name: string): RumeurError {
  const call = SYNCHRONOUS_CALLS[name] ?? `const result = await ${name}(...)`;
  return invalidArgument(`${name} does not take this callback; write: ${call}`);
}
