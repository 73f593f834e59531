/** Describes where a call may go and what it must wait for. This module has no I/O, timers or clock. */
import type { CallKind } from '../../contract/invoker.js';
import { isRecord } from '../connection-errors.js';
import { getRouting, type OperationRouting } from '../../contract/operations/operation-routing.js';
import type { OperationName } from '../../contract/operations/operation-map.js';
import { listCallKeys } from '../flow/call-keys.js';
import type { KeyAccess } from '../flow/call-order.js';

export interface CallRoute extends CallKind {
  readonly name: OperationName;
  readonly routing: OperationRouting;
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
  /** From `listCallKeys`. */
  readonly keys: readonly string[];
  readonly access: KeyAccess;
  readonly options: Readonly<Record<string, unknown>>;
}

/** The arguments and options need not be valid, because the peer validates them. */
export function describeCall(
  name: OperationName,
  args: readonly unknown[],
  userOptions: unknown,
  kind: CallKind,
): CallRoute {
  const options = isRecord(userOptions) ? userOptions : {};
  const routing = getRouting(name);
  const { subject } = routing;
  // The peer chooses the default bucket of a lock.
  const defaultBucket = subject === 'lock' ? undefined : 'default';
  let bucket = typeof options['bucket'] === 'string' ? options['bucket'] : defaultBucket;
  // All messages share one key, which keeps them in order.
  const keys = subject === 'message' ? [''] : listCallKeys(name, args[0], options);
  // A transaction goes to the leader of its first bucket by name, which records the decision.
  if (subject === 'transaction') {
    // Each key has the form `<bucket> <key>`.
    const [firstKey] = keys.sort();
    bucket = firstKey ? firstKey.split(' ')[0] : defaultBucket;
  }
  const { isWrite, isLong } = kind;
  return {
    name,
    routing,
    isWrite,
    isLong,
    target: findTarget(subject, kind, options),
    bucket,
    keys,
    // Two writes may go to different peers, or be retried, so they must not overlap.
    access: routing.access ?? (isWrite ? 'exclusive' : 'read'),
    options,
  };
}

function findTarget(
  subject: OperationRouting['subject'],
  { isWrite, isPinned }: CallKind,
  options: CallRoute['options'],
): CallRoute['target'] {
  if (isPinned) return 'pinned';
  if (subject === 'peer') return 'first';
  if (subject === 'admin') return 'first-available';
  if (subject === 'lock' || subject === 'transaction') return 'leader';
  const needsLeader = isWrite || options['consistency'] === 'linearizable';
  return needsLeader ? 'leader' : 'balanced';
}

/** Whether a watch or a subscription can report the effect of the call. */
export const isVisibleToStreams = (route: CallRoute): boolean =>
  route.isWrite && !isAdminCall(route) && route.routing.subject !== 'lock';

/** Whether the call administers or describes a peer, as opposed to accessing data. */
export const isAdminCall = ({ target }: CallRoute): boolean =>
  target === 'first' || target === 'first-available';
