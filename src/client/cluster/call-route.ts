/** Describes where a call may go and what it must wait for. This module has no I/O, timers or clock. */
import { OPERATION_TABLE, type OperationTraits } from '../../contract/operations/operation-table.ts';
import type { OperationName } from '../../contract/operations/operation-map.ts';
import {
  findPrefixAccess,
  getTextOption,
  listCallKeys,
  listIncrementKeys,
  listMemberKeys,
  listReadOnlyKeys,
} from '../../contract/operations/call-keys.ts';
import type { KeyAccess } from '../../contract/operations/call-order.ts';
import { isRecord } from '../../model/base/is-json.ts';

export interface CallRoute {
  readonly name: OperationName;
  readonly traits: OperationTraits;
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
  /** From `listCallKeys` and `listMemberKeys`. */
  readonly keys: readonly string[];
  /** From `listReadOnlyKeys`. */
  readonly readOnlyKeys: readonly string[];
  /** From `listIncrementKeys`, or the key of a set whose members order the call. */
  readonly incrementKeys: readonly string[];
  readonly access: KeyAccess;
  readonly options: Readonly<Record<string, unknown>>;
}

/** The arguments and options need not be valid, because the peer validates them. */
export function describeCall(
  name: OperationName,
  args: readonly unknown[],
  userOptions: unknown,
  isPinned = false,
): CallRoute {
  const options = isRecord(userOptions) ? userOptions : {};
  const traits = OPERATION_TABLE[name];
  const { subject } = traits;
  // The peer chooses the default bucket of a lock.
  const defaultBucket = subject === 'lock' ? undefined : 'default';
  let bucket = getTextOption(options, 'bucket') ?? defaultBucket;
  // All messages share one key, which keeps them in order.
  const keys = subject === 'message' ? [''] : listCallKeys(name, args[0], options);
  // A transaction goes to the leader of its first bucket by name, which records the decision.
  if (subject === 'transaction') {
    // Each key has the form `<bucket> <key>`.
    const [firstKey] = keys.sort();
    bucket = firstKey ? firstKey.split(' ')[0] : defaultBucket;
  }
  const target = isPinned ? 'pinned' : findTarget(traits, options);
  const readOnlyKeys = listReadOnlyKeys(name, args[0], options, keys);
  const memberKeys = listMemberKeys(traits, keys[0] ?? '', args[1]);
  const hasMembers = memberKeys.length > 0;
  const incrementKeys = hasMembers ? keys : listIncrementKeys(name, args[0], options);
  const allKeys = hasMembers ? keys.concat(memberKeys) : keys;
  const access = findPrefixAccess(traits) ?? getAccess(traits, options);
  return { name, traits, target, bucket, keys: allKeys, readOnlyKeys, incrementKeys, access, options };
}

function getAccess(
  { isWrite, effect }: OperationTraits,
  { min, max, clamp }: CallRoute['options'],
): KeyAccess {
  // Whether a bound refuses an increment depends on the increments before it.
  const mayRefuse = (min ?? max) !== undefined && !clamp;
  if (effect === 'increment' && !mayRefuse) return 'increment';
  // Two writes may go to different peers, or be retried, so they must not overlap.
  return isWrite ? 'exclusive' : 'read';
}

function findTarget(
  { subject, isWrite }: OperationTraits,
  options: CallRoute['options'],
): CallRoute['target'] {
  if (subject === 'message' || subject === 'connection') return 'pinned';
  if (subject === 'peer') return 'first';
  if (subject === 'admin') return 'first-available';
  if (subject === 'lock' || subject === 'transaction') return 'leader';
  const needsLeader = isWrite || options['consistency'] === 'linearizable';
  return needsLeader ? 'leader' : 'balanced';
}

/** Whether a call must wait until an earlier stream has started, so that the stream misses none of its effects. */
export function mustFollowStream(call: CallRoute, stream: CallRoute): boolean {
  const { isWrite, subject } = call.traits;
  if (!isWrite || isAdminCall(call) || subject === 'lock') return false;
  if (stream.traits.subject === 'subscription' || subject === 'transaction') return true;
  // A watch can wait long for its bucket, and must not delay the others meanwhile.
  return subject !== 'message' && getBucketName(call) === getBucketName(stream);
}

/** A qualified name has the form `<name>@<id>`. */
const getBucketName = ({ bucket }: CallRoute): string | undefined => bucket?.split('@')[0];

/** The first listing by tag waits until the peer has indexed the whole bucket. */
export const hasNoTimeLimit = ({ traits, options }: CallRoute): boolean =>
  traits.isLong === true || (traits.isScan === true && options['tag'] !== undefined);

/** Whether the call administers or describes a peer, as opposed to accessing data. */
export const isAdminCall = ({ target }: CallRoute): boolean =>
  target === 'first' || target === 'first-available';
