/** Gives Node.js the globals that `rumeur/local` needs. The tests in test/system/browser use the real ones. */
import { jest } from '@jest/globals';
import 'fake-indexeddb/auto';

interface ObjectStore {
  readonly transaction: { readonly db: { close(): void }; abort(): void };
  put(): unknown;
  get(key: unknown): unknown;
}

interface LockOptions {
  readonly steal?: true;
  readonly signal?: AbortSignal;
}

const { IDBObjectStore } = globalThis as unknown as { IDBObjectStore: { prototype: ObjectStore } };

/** Settles when the latest request for each lock has ended. */
const lastRequests = new Map<string, Promise<unknown>>();
/** Rejects the request that holds each lock. */
const holders = new Map<string, (error: Error) => void>();

function requestLock(name: string, { steal }: LockOptions, hold: () => Promise<unknown>): Promise<unknown> {
  if (steal) holders.get(name)?.(new DOMException('the lock was stolen', 'AbortError'));
  const turn = steal ? undefined : lastRequests.get(name);
  const request = new Promise((resolve, reject) => {
    void Promise.resolve(turn).then(() => {
      holders.set(name, reject);
      return hold().then(resolve);
    });
  });
  lastRequests.set(name, Promise.allSettled([request]));
  return request;
}

function closeConnection(this: ObjectStore): never {
  this.transaction.abort();
  this.transaction.db.close();
  throw new DOMException('the connection was closed', 'AbortError');
}

/** Closes the connection in the middle of each of the next `count` transactions that write. */
export function interruptWrites(count: number): void {
  const put = jest.spyOn(IDBObjectStore.prototype, 'put');
  for (let i = 0; i < count; i++) put.mockImplementationOnce(closeConnection);
}

/** Refuses everything but deletes, until the returned function is called. */
export function fillStorage(): () => void {
  const put = jest.spyOn(IDBObjectStore.prototype, 'put').mockImplementation(function (this: ObjectStore) {
    this.transaction.abort();
    throw new DOMException('the quota is exceeded', 'QuotaExceededError');
  });
  return () => put.mockRestore();
}

/** Calls `action` when the next transaction has issued its first read. */
export function onNextRead(action: () => void): void {
  const get = jest.spyOn(IDBObjectStore.prototype, 'get').mockImplementation(function (
    this: ObjectStore,
    key,
  ) {
    get.mockRestore();
    queueMicrotask(action);
    return this.get(key);
  });
}

const navigator = { locks: { request: requestLock }, storage: { persist: () => Promise.resolve(true) } };
Object.defineProperty(globalThis, 'navigator', { value: navigator, configurable: true });
