import type { RumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { Leadership } from '../../model/consensus/leadership.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import { findClockError } from '../../replica/core/clock-offset.ts';
import type { ReplicaCore } from '../../replica/core/replica-core.ts';
import { explainMissingLeader } from '../../replica/consensus/status.ts';
import { findMemoryError } from '../../replica/core/memory-pressure.ts';
import { findWriterLimitError } from '../../replica/state/vector-limits.ts';
import type { WriteError } from '../../contract/schemas/shared-reply-fields.ts';
import { MAX_DIAL_FAILURES } from './peer-list.ts';

/** The parts of a peer's state that determine whether the peer accepts writes. */
export interface WriteConditions {
  readonly core: ReplicaCore;
  /** Why the store accepts no writes: a full, failed or stalled disk, or a closed peer. */
  readonly storeError: RumeurError | undefined;
  /** The monotonic clock and the wall clock, in milliseconds. */
  readonly now: number;
  readonly wall: number;
}

/**
 * Returns the error that a write to a bucket would get now, or `undefined` if the write would be accepted. A
 * follower that redirects writes to a working leader reports no error.
 * @param leadership only for a leader bucket
 */
export function findWriteError(
  conditions: WriteConditions,
  bucket: string,
  leadership: Leadership | undefined,
): WriteError | undefined {
  const { core, storeError } = conditions;
  // Neither check applies to a leader bucket, which has logical timestamps and a single writer id.
  const isLeaderless = leadership === undefined;
  const clockError = isLeaderless ? findClockError(core, conditions) : undefined;
  const limitError = isLeaderless
    ? findWriterLimitError(core, core.buckets.get(bucket as BucketName))
    : undefined;
  const error = storeError ?? clockError ?? findMemoryError(core.memory) ?? limitError;
  if (error) return { code: error.code, message: error.message, ...(error.hint && { hint: error.hint }) };
  if (!leadership) return undefined;
  const { leader, presumedLeader, role, failureTolerance } = leadership;
  if (presumedLeader) return findRouteError(core, bucket, presumedLeader);
  // If this peer is the leader but has lost its quorum, report that the bucket has no leader. Such a leader
  // keeps its role for two election timeouts, but cannot commit anything.
  const hasLostQuorum = role === 'leader' && failureTolerance < 0;
  if (leader && !hasLostQuorum) return undefined;
  return {
    code: 'NOT_LEADER',
    message: `bucket '${toUserName(bucket)}' has no leader`,
    hint: explainMissingLeader(toUserName(bucket), leadership),
  };
}

type PresumedLeader = NonNullable<Leadership['presumedLeader']>;

/** Checks the route to a leader that is not a neighbour. Only the voters can detect that it has failed. */
function findRouteError(core: ReplicaCore, bucket: string, leader: PresumedLeader): WriteError | undefined {
  const { discovery } = core.options;
  // With discovery, a write dials the leader.
  if (discovery && !areDialsFailing(core, leader)) return undefined;
  const remedy = discovery
    ? 'check the network route to the leader'
    : 'discovery is off: add the voters to "peers"';
  return {
    code: 'NOT_LEADER',
    message: `this peer has no link to the leader of bucket '${toUserName(bucket)}'`,
    hint: `${remedy}, or send writes to ${leader.name}`,
  };
}

function areDialsFailing({ addresses }: ReplicaCore, { id, url }: PresumedLeader): boolean {
  // Only a pinned peer is always redialled, so the failures of other peers may be outdated.
  if (!addresses.isPinned(id)) return false;
  const routes = [...addresses.active()].filter(({ record }) => record.id === id || record.url === url);
  return routes.every(({ failures }) => failures >= MAX_DIAL_FAILURES);
}
