import type { AcquiredLock, Lock, LockOptions, Locks } from '../../contract/types/locks.ts';
import type { CallGuard } from '../call-guard.ts';
import { requestLock } from './request-lock.ts';

/** Makes a request whose callback finishes when the caller releases the lock. */
function acquire(guard: CallGuard, name: string, options: unknown): Promise<AcquiredLock | null> {
  return new Promise((resolve, reject) => {
    const requestEnded = requestLock(guard, name, options, hold).catch(reject);

    async function hold(lock: Lock | null): Promise<void> {
      if (!lock) {
        resolve(null);
        return;
      }
      await new Promise<void>((endCallback) => {
        const release = async (): Promise<void> => {
          guard.lifetime.track(requestEnded);
          endCallback();
          await requestEnded;
        };
        resolve(Object.assign(lock, { release, [Symbol.asyncDispose]: release }));
      });
    }
  });
}

export function createLocks(guard: CallGuard): Locks {
  return {
    acquire: (name: string, options?: LockOptions) => acquire(guard, name, options) as Promise<AcquiredLock>,
    request: (name: string, ...rest: readonly unknown[]): Promise<unknown> =>
      requestLock(guard, name, ...rest),
    forceUnlock: (name, options) => guard.call('forceUnlock', [name], options, ({ value }) => value.holders),
    query: (options) => guard.call('locks', [], options),
  };
}
