/** Describes where a call may go and what it must wait for. This module has no I/O, timers or clock. */
import type { CallKind } from '../../contract/invoker.js';
import { isRecord } from '../connection-errors.js';

/** Calls with the same access to a key run concurrently, except for `write`. */
export type KeyAccess = 'read' | 'increment' | 'write';

export interface CallRoute extends CallKind {
  readonly name: string;
  /**
   * - `balanced`: any endpoint, by the balancing rule.
   * - `leader`: the leader if the bucket has one, and otherwise any endpoint.
   * - `pinned`: the pinned connection.
   * - `first-available`: the first endpoint in the list that accepts calls. For calls that describe a peer.
   * - `first`: only the first endpoint in the list. For calls that change one peer.
   */
  readonly target: 'balanced' | 'leader' | 'pinned' | 'first-available' | 'first';
  /** `undefined` for a lock request that names no bucket. */
  readonly bucket: string | undefined;
  /** The keys that the call names, each after the name of the bucket and a space. */
  readonly keys: readonly string[];
  readonly access: KeyAccess;
  readonly options: Readonly<Record<string, unknown>>;
}

const KEY_CALLS = new Set([
  'get',
  'entry',
  'smembers',
  'set',
  'delete',
  'touch',
  'lease',
  'incr',
  'sadd',
  'srem',
]);
const KEY_LIST_CALLS = new Set(['getMany', 'setMany', 'batch']);
const LOCK_CALLS = new Set(['lock', 'renewLock', 'unlock', 'forceUnlock', 'locks']);
const RANGE_CALLS = new Set(['keys', 'entries', 'clear', 'invalidate', 'watch', 'subscribe']);
const PEER_CHANGES = new Set(['addPeer', 'removePeer', 'join', 'recoverQuorum']);

/** The arguments and options need not be valid, because the peer validates them. */
export function describeCall(
  name: string,
  args: readonly unknown[],
  given: unknown,
  kind: CallKind,
): CallRoute {
  const options = isRecord(given) ? given : {};
  if (name === 'txn') return describeTransaction(args[0], options, kind);
  const named = typeof options['bucket'] === 'string' ? options['bucket'] : undefined;
  const bucket = named ?? (LOCK_CALLS.has(name) ? undefined : 'default');
  const { isWrite, isLong } = kind;
  return {
    name,
    isWrite,
    isLong,
    target: findTarget(name, kind, options),
    bucket,
    keys: listKeys(name, args[0], `${bucket} `),
    access: name === 'incr' ? 'increment' : isWrite ? 'write' : 'read',
    options,
  };
}

/** Routes a transaction to the leader of its first bucket by name, which records the decision. */
function describeTransaction(items: unknown, options: CallRoute['options'], kind: CallKind): CallRoute {
  const keys = (Array.isArray(items) ? items : [])
    .filter(isRecord)
    .map(({ bucket = options['bucket'] ?? 'default', key }) => `${String(bucket)} ${String(key)}`)
    .sort();
  return {
    ...kind,
    name: 'txn',
    target: 'leader',
    bucket: keys[0]?.split(' ')[0] ?? 'default',
    keys: [...new Set(keys)],
    access: kind.isWrite ? 'write' : 'read',
    options,
  };
}

function findTarget(
  name: string,
  { isWrite, isPinned }: CallKind,
  options: CallRoute['options'],
): CallRoute['target'] {
  if (isPinned) return 'pinned';
  if (KEY_CALLS.has(name) || KEY_LIST_CALLS.has(name) || RANGE_CALLS.has(name)) {
    return isWrite || options['consistency'] === 'linearizable' ? 'leader' : 'balanced';
  }
  if (LOCK_CALLS.has(name)) return 'leader';
  return PEER_CHANGES.has(name) ? 'first' : 'first-available';
}

function listKeys(name: string, subject: unknown, prefix: string): string[] {
  // All messages share one key, which keeps them in order.
  if (name === 'publish') return [''];
  if (KEY_CALLS.has(name)) return typeof subject === 'string' ? [prefix + subject] : [];
  if (!KEY_LIST_CALLS.has(name) || !Array.isArray(subject)) return [];
  const keys = subject.map((item: unknown): unknown => {
    if (Array.isArray(item)) return item[0];
    if (isRecord(item)) return item['key'];
    return item;
  });
  return [...new Set(keys)].flatMap((key) => (typeof key === 'string' ? prefix + key : []));
}

/** Whether a watch or a subscription can report the effect of the call. */
export const isVisibleToStreams = (route: CallRoute): boolean =>
  route.isWrite && !isAdminCall(route) && !LOCK_CALLS.has(route.name);

/** Whether the call administers or describes a peer, as opposed to accessing data. */
export const isAdminCall = ({ target }: CallRoute): boolean =>
  target === 'first' || target === 'first-available';
