/** How the cluster client routes, orders and retries each operation. This module must not load Zod. */
import type { OperationName } from './operation-map.js';

export interface OperationRouting {
  /**
   * What a call acts on.
   * - `key`, `keyList`, `transaction`: the keys in its first argument.
   * - `range`: keys or topics that it does not name one by one.
   * - `lock`: the locks of a leader bucket.
   * - `message`: a topic. Messages are not stored, and must stay in order.
   * - `peer`: the state of one peer, so no other peer may execute it.
   * - `admin`: the cluster, or one peer's view of it.
   */
  readonly subject: 'key' | 'keyList' | 'transaction' | 'range' | 'lock' | 'message' | 'peer' | 'admin';
  /** Calls with the same access have the same effect in any order, so they need not wait for each other. */
  readonly access?: 'increment' | 'clear';
  /** The write is safe to repeat without an idempotency key. */
  readonly isIdempotent?: true;
  /** Outside a leader bucket, the write may take several commits, and fail after the first. */
  readonly hasSteps?: true;
  /** The call can wait for a long time. It causes no load meanwhile, and is safe to repeat after a drain. */
  readonly isBlocking?: true;
}

const ADMIN: OperationRouting = { subject: 'admin' };

/** Every other operation is an admin call. Leaving those out keeps the browser bundle small. */
const ROUTING: Partial<Record<OperationName, OperationRouting>> = {
  get: { subject: 'key' },
  entry: { subject: 'key' },
  smembers: { subject: 'key' },
  set: { subject: 'key' },
  touch: { subject: 'key' },
  sadd: { subject: 'key' },
  srem: { subject: 'key' },
  delete: { subject: 'key', hasSteps: true },
  lease: { subject: 'key', isIdempotent: true },
  incr: { subject: 'key', access: 'increment' },
  decr: { subject: 'key', access: 'increment' },
  getMany: { subject: 'keyList' },
  setMany: { subject: 'keyList' },
  batch: { subject: 'keyList' },
  txn: { subject: 'transaction' },
  keys: { subject: 'range' },
  entries: { subject: 'range' },
  clear: { subject: 'range', access: 'clear' },
  invalidate: { subject: 'range' },
  watch: { subject: 'range' },
  subscribe: { subject: 'range' },
  publish: { subject: 'message' },
  lock: { subject: 'lock', isBlocking: true },
  renewLock: { subject: 'lock' },
  unlock: { subject: 'lock' },
  forceUnlock: { subject: 'lock' },
  locks: { subject: 'lock' },
  addPeer: { subject: 'peer' },
  removePeer: { subject: 'peer' },
  join: { subject: 'peer' },
  recoverQuorum: { subject: 'peer' },
};

export const getRouting = (name: OperationName): OperationRouting => ROUTING[name] ?? ADMIN;
