import type { AcquiredLock, Lock, LockOptions, Locks } from '../../contract/types/locks.js';
import { type CallGuard, READ, WRITE } from '../call-guard.js';
import type { requestLock } from './request-lock.js';

/** `requestLock`, or a function that loads it first. */
export type LockRequester = typeof requestLock;

/** Makes a request whose callback finishes when the caller releases the lock. */
function acquire(
  guard: CallGuard,
  request: LockRequester,
  name: string,
  options: unknown,
): Promise<AcquiredLock | null> {
  return new Promise((resolve, reject) => {
    const requestEnded = request(guard, name, options, hold).catch(reject);

    async function hold(lock: Lock | null): Promise<void> {
      if (!lock) {
        resolve(null);
        return;
      }
      await new Promise<void>((endCallback) => {
        const release = async (): Promise<void> => {
          endCallback();
          await requestEnded;
        };
        resolve(Object.assign(lock, { release, [Symbol.asyncDispose]: release }));
      });
    }
  });
}

export function createLocks(guard: CallGuard, request: LockRequester): Locks {
  return {
    acquire: (name: string, options?: LockOptions) =>
      acquire(guard, request, name, options) as Promise<AcquiredLock>,
    request: (name: string, ...rest: readonly unknown[]): Promise<unknown> => request(guard, name, ...rest),
    forceUnlock: (name, options) =>
      guard.call(WRITE, 'forceUnlock', [name], options, ({ value }) => value.holders),
    query: (options) => guard.call(READ, 'locks', [], options),
  };
}
