/**
 * What each operation does: whether it writes, which keys it names, and where it may run. The client derives the
 * order, the routing, the retries and the session rows of a call from this table. The peer derives which calls may
 * overtake others, and what a call costs. An operation of `OperationMap` without a row does not compile.
 *
 * The table grants nothing. `end-user-rules.ts` has its own list for JWTs, so that a new operation is forbidden
 * there by default. This module must not load Zod.
 */
import type { OperationName } from './operation-map.js';

/** The first argument is one key, or a list of items that each have a key. */
type KeySubject = 'key' | 'keyList';

/**
 * - `transaction`: the items in the first argument, each of which may name its own bucket.
 * - `prefix`: all keys with the option `prefix`. Later calls of those keys wait for it.
 * - `range`: keys that the call does not name one by one.
 * - `feed`, `subscription`: the start of a stream of changes or of messages.
 * - `message`: a topic. Messages are not stored, and must stay in order.
 * - `lock`: the locks of a leader bucket.
 * - `connection`: what the peer keeps for the connection that carries the call.
 * - `peer`: the state of one peer, so no other peer may execute the call.
 * - `admin`: the cluster, or one peer's view of it.
 */
type OtherSubject =
  | 'transaction'
  | 'prefix'
  | 'range'
  | 'feed'
  | 'subscription'
  | 'message'
  | 'lock'
  | 'connection'
  | 'peer'
  | 'admin';

/**
 * What a write does to the keys that it names.
 * - `put`: stores the second argument.
 * - `batch`: stores or deletes each item.
 * - `delete`: outside a leader bucket, it may take several commits, and fail after the first.
 * - `increment`: has the same effect in any order, so increments need not wait for each other.
 * - `addMembers`, `removeMembers`: the second argument lists members of a set.
 * - `renew`: changes only the TTL.
 * - `lease`: changes no value, and is safe to repeat.
 */
type KeyEffect =
  'put' | 'batch' | 'delete' | 'increment' | 'addMembers' | 'removeMembers' | 'renew' | 'lease';

export interface OperationTraits {
  /** What a call acts on. */
  readonly subject: KeySubject | OtherSubject;
  /** Whether a call changes state. If its reply is lost, its outcome is unknown. */
  readonly isWrite: boolean;
  readonly effect?: KeyEffect;
  /** The reply has no time limit, because it depends on the amount of data or on other peers. */
  readonly isLong?: true;
  /** The call waits for another client or peer. It causes no load meanwhile, and delays neither a drain nor `close`. */
  readonly isBlocking?: true;
}

const read = (subject: KeySubject | OtherSubject): OperationTraits => ({ subject, isWrite: false });
const write = (subject: OtherSubject): OperationTraits => ({ subject, isWrite: true });
const writeKeys = (subject: KeySubject, effect: KeyEffect): OperationTraits => ({
  subject,
  isWrite: true,
  effect,
});

export const OPERATION_TABLE: Readonly<Record<OperationName, OperationTraits>> = {
  get: read('key'),
  entry: read('key'),
  smembers: read('key'),
  size: read('key'),
  getMany: read('keyList'),
  set: writeKeys('key', 'put'),
  setMany: writeKeys('keyList', 'batch'),
  batch: writeKeys('keyList', 'batch'),
  delete: writeKeys('key', 'delete'),
  touch: writeKeys('key', 'renew'),
  lease: writeKeys('key', 'lease'),
  incr: writeKeys('key', 'increment'),
  decr: writeKeys('key', 'increment'),
  sadd: writeKeys('key', 'addMembers'),
  srem: writeKeys('key', 'removeMembers'),
  txn: write('transaction'),
  lostKeys: read('connection'),

  keys: read('range'),
  entries: read('range'),
  sizes: read('range'),
  clear: { ...write('prefix'), isLong: true },
  invalidate: { ...write('range'), isLong: true },

  watch: read('feed'),
  unwatch: read('connection'),
  retainChanges: write('admin'),
  publish: write('message'),
  subscribe: read('subscription'),
  unsubscribe: read('connection'),

  lock: { ...write('lock'), isBlocking: true },
  renewLock: write('lock'),
  unlock: write('lock'),
  forceUnlock: write('lock'),
  locks: read('lock'),
  voters: read('admin'),
  setVoters: { ...write('admin'), isLong: true },
  recoverQuorum: { ...write('peer'), isLong: true },

  buckets: read('admin'),
  createBucket: { ...write('admin'), isLong: true },
  showBucket: read('admin'),
  updateBucket: write('admin'),
  deleteBucket: write('admin'),

  getPeers: read('admin'),
  addPeer: write('peer'),
  removePeer: write('peer'),
  decommission: write('peer'),
  invite: write('admin'),
  invitations: read('admin'),
  revokeInvitation: write('admin'),
  join: { ...write('peer'), isLong: true },

  createToken: write('admin'),
  tokens: read('admin'),
  revokeToken: write('admin'),
  consoleLink: read('peer'),
  whoami: read('admin'),

  status: read('admin'),
  clusterStatus: read('admin'),
  clients: read('admin'),
  nodeSummary: read('admin'),
  checkSync: { ...read('admin'), isLong: true, isBlocking: true },
  verify: { ...read('admin'), isLong: true },
  explain: read('admin'),
  trace: read('admin'),
  recentMetrics: read('admin'),
  fault: write('peer'),

  startBackup: write('peer'),
  // Each call consumes a part of the backup, so it must not be repeated.
  readBackup: write('peer'),
  checkRestore: { ...read('admin'), isLong: true },
  restore: write('admin'),
  prune: write('admin'),
};

/** Looks up a name that has come over the network. */
export function findTraits(name: unknown): OperationTraits | undefined {
  if (typeof name !== 'string' || !Object.hasOwn(OPERATION_TABLE, name)) return undefined;
  return OPERATION_TABLE[name as OperationName];
}

/** Whether the first argument names all keys of a call, and those keys are in one bucket. */
export const namesKeys = ({ subject }: OperationTraits): boolean =>
  subject === 'key' || subject === 'keyList';

/** Lists the keys of a call for which `namesKeys` is true. The arguments need not be valid. */
export function listKeys([first]: readonly unknown[]): string[] {
  return Array.isArray(first) ? first.map(getItemKey) : [getItemKey(first)];
}

/** An item is a key, a pair that starts with a key, or an object that has one. Anything else has the key `''`. */
export function getItemKey(item: unknown): string {
  if (typeof item === 'string') return item;
  // Take the property `key`, or else index 0, which is the key of a pair.
  const { 0: pairKey, key = pairKey } = Object(item) as Record<string, unknown>;
  return typeof key === 'string' ? key : '';
}
