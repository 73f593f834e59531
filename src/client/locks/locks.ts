import type { Locks } from '../../contract/database.js';
import { type CallGuard, READ, WRITE } from '../call-guard.js';
import type { requestLock } from './request-lock.js';

/** `requestLock`, or a function that loads it first. */
export type LockRequester = typeof requestLock;

export function createLocks(guard: CallGuard, request: LockRequester): Locks {
  return {
    request: (name: string, ...rest: readonly unknown[]): Promise<unknown> => request(guard, name, ...rest),
    forceUnlock: (name, options) =>
      guard.call(WRITE, 'forceUnlock', [name], options, ({ value }) => value.holders),
    query: (options) => guard.call(READ, 'locks', [], options),
  };
}
