/**
 * What each operation does: whether it writes, which keys it names, and where it may run. The client derives the
 * order, the routing, the retries and the session rows of a call from this table. The peer derives which calls may
 * overtake others, what a call costs, and whether a JWT may make it. An operation of `OperationMap` without a row
 * does not compile, and neither does a row that lacks a column.
 *
 * Browsers load this module, so it must not load Zod.
 */
import type { OperationSpec } from '../operation.ts';
import type { OperationName } from './operation-map.ts';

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
 * - `patch`: changes the fields of the second argument and of the option `remove`.
 * - `batch`: stores or deletes each item.
 * - `delete`: outside a leader bucket, it may take several commits, and fail after the first.
 * - `increment`: has the same effect in any order unless a bound refuses it, so increments need not wait for each other.
 * - `addMembers`, `removeMembers`: the second argument lists members of a set.
 * - `renew`: changes only the TTL.
 * - `lease`: changes no value, and is safe to repeat.
 */
type KeyEffect =
  'put' | 'patch' | 'batch' | 'delete' | 'increment' | 'addMembers' | 'removeMembers' | 'renew' | 'lease';

export interface OperationTraits {
  /** What a call acts on. */
  readonly subject: KeySubject | OtherSubject;
  /** Whether a call changes state. If its reply is lost, its outcome is unknown. */
  readonly isWrite: boolean;
  readonly effect?: KeyEffect | undefined;
  /**
   * The keys that give a write its place in the call order, if `subject` does not say: those of the `entries` in
   * its first argument, a `range` that its options select, or the `bucket` that its first argument names.
   */
  readonly changes?: 'entries' | 'range' | 'bucket';
  /**
   * Whether a JWT may make the call. Before you allow one, make sure that `SubjectStorage` counts what it stores,
   * and that all subjects together cannot fill a table that it uses.
   */
  readonly allowsJwt: boolean;
  /** The default that a call takes from its bucket handle. With `visible`, it takes `acks`, unless that is a quorum. */
  readonly defaults?: 'consistency' | 'acks' | 'visible' | undefined;
  /** The position of the options among the arguments, if the trace of a call names its bucket. */
  readonly optionsAt?: number | undefined;
  /** The library reads the pages as one stream, and traces them as one call. */
  readonly isScan?: true;
  /** The reply has no time limit, because it depends on the amount of data or on other peers. */
  readonly isLong?: true;
  /** The call waits for another client or peer. It causes no load meanwhile, and delays neither a drain nor `close`. */
  readonly isBlocking?: true;
}

/** The definition of an operation, with its row. An operation that only peers call has no row. */
export interface SpecWithTraits extends OperationSpec {
  readonly traits?: OperationTraits | undefined;
}

/** The values of the column `allowsJwt`. */
const JWT = true;
const NO_JWT = false;
/** An empty cell. */
const NONE = undefined;

/** Only an operation that acts on no keys may omit the columns `defaults` and `optionsAt`. */
type Columns =
  | [subject: Exclude<OtherSubject, 'prefix' | 'range'>, allowsJwt: boolean]
  | [
      subject: OperationTraits['subject'],
      allowsJwt: boolean,
      defaults: OperationTraits['defaults'],
      optionsAt: number,
      effect?: KeyEffect,
    ];

const read = (...[subject, allowsJwt, defaults, optionsAt, effect]: Columns): OperationTraits => ({
  subject,
  isWrite: false,
  allowsJwt,
  defaults,
  optionsAt,
  effect,
});
const write = (...columns: Columns): OperationTraits => ({ ...read(...columns), isWrite: true });

export const OPERATION_TABLE: Readonly<Record<OperationName, OperationTraits>> = {
  get: read('key', JWT, 'consistency', 1),
  entry: read('key', JWT, 'consistency', 1),
  smembers: { ...read('key', JWT, 'consistency', 1), isScan: true },
  has: read('key', JWT, 'consistency', 1),
  sismember: read('key', JWT, 'consistency', 2),
  scard: read('key', JWT, 'consistency', 1),
  size: read('key', NO_JWT, NONE, 1),
  getMany: read('keyList', JWT, 'consistency', 1),
  set: write('key', JWT, 'acks', 2, 'put'),
  patch: write('key', JWT, 'acks', 2, 'patch'),
  setMany: write('keyList', JWT, 'acks', 1, 'batch'),
  batch: write('keyList', JWT, 'acks', 1, 'batch'),
  delete: write('key', JWT, 'acks', 1, 'delete'),
  touch: write('key', NO_JWT, 'visible', 1, 'renew'),
  lease: write('key', NO_JWT, NONE, 1, 'lease'),
  incr: write('key', JWT, 'acks', 2, 'increment'),
  decr: write('key', JWT, 'acks', 2, 'increment'),
  sadd: write('key', JWT, 'visible', 2, 'addMembers'),
  srem: write('key', JWT, 'visible', 2, 'removeMembers'),
  txn: write('transaction', JWT),
  lostKeys: read('connection', JWT),

  keys: { ...read('range', JWT, 'consistency', 0), isScan: true },
  entries: { ...read('range', JWT, 'consistency', 0), isScan: true },
  count: { ...read('range', JWT, 'consistency', 0), isLong: true },
  sizes: read('range', NO_JWT, NONE, 0),
  clear: { ...write('prefix', NO_JWT, 'visible', 0), isLong: true },
  invalidate: { ...write('range', NO_JWT, 'visible', 0), changes: 'range', isLong: true },

  watch: read('feed', JWT),
  unwatch: read('connection', JWT),
  retainChanges: write('admin', NO_JWT),
  publish: write('message', JWT),
  subscribe: read('subscription', JWT),
  unsubscribe: read('connection', JWT),

  lock: { ...write('lock', NO_JWT), isBlocking: true },
  renewLock: write('lock', NO_JWT),
  unlock: write('lock', NO_JWT),
  forceUnlock: write('lock', NO_JWT),
  locks: read('lock', NO_JWT),
  voters: read('admin', NO_JWT),
  setVoters: { ...write('admin', NO_JWT), isLong: true },
  recoverQuorum: { ...write('peer', NO_JWT), isLong: true },

  buckets: read('admin', NO_JWT),
  createBucket: { ...write('admin', NO_JWT), changes: 'bucket', isLong: true },
  showBucket: read('admin', NO_JWT),
  updateBucket: { ...write('admin', NO_JWT), changes: 'bucket' },
  deleteBucket: { ...write('admin', NO_JWT), changes: 'bucket' },

  getPeers: read('admin', NO_JWT),
  addPeer: write('peer', NO_JWT),
  removePeer: write('peer', NO_JWT),
  decommission: write('peer', NO_JWT),
  invite: write('admin', NO_JWT),
  invitations: read('admin', NO_JWT),
  revokeInvitation: write('admin', NO_JWT),
  join: { ...write('peer', NO_JWT), isLong: true },

  createToken: write('admin', NO_JWT),
  tokens: read('admin', NO_JWT),
  revokeToken: write('admin', NO_JWT),
  consoleLink: read('peer', NO_JWT),
  whoami: read('admin', JWT),

  status: read('admin', NO_JWT),
  clusterStatus: read('admin', NO_JWT),
  clients: read('admin', NO_JWT),
  nodeSummary: read('admin', NO_JWT),
  checkSync: { ...read('admin', NO_JWT), isLong: true, isBlocking: true },
  verify: { ...read('admin', NO_JWT), isLong: true },
  explain: read('admin', NO_JWT, 'consistency', 1),
  trace: read('admin', NO_JWT),
  recentMetrics: read('admin', NO_JWT),
  compact: { ...write('peer', NO_JWT), isLong: true },
  fault: write('peer', NO_JWT),

  startBackup: write('peer', NO_JWT),
  // Each call consumes a part of the backup, so it must not be repeated.
  readBackup: write('peer', NO_JWT),
  checkRestore: { ...read('admin', NO_JWT), isLong: true },
  restore: { ...write('admin', NO_JWT), changes: 'entries' },
  prune: { ...write('admin', NO_JWT), changes: 'range' },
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
