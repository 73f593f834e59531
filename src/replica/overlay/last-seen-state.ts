import type { BucketName } from '../../model/base/ids.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import { isPresumedInSync } from '../sync/remote-vectors.ts';

/**
 * The sync state of a peer at the time its last link closed. This can be much more recent than the peer's
 * latest announcement.
 */
export interface LastSeenState {
  /** Local wall-clock time, in milliseconds since 1970. */
  readonly at: number;
  /** For how long the remote peer had not responded at that time, in milliseconds, if that is known. */
  readonly silentMs: number | undefined;
  readonly wasNear: boolean;
  /** The remote peer's version vectors, for the buckets that were compared. */
  readonly vectors: ReadonlyMap<BucketName, VersionVector>;
  /**
   * The number of writes that this peer made or received after the remote peer's last response. The remote
   * peer may not have received them.
   */
  readonly unconfirmed: number;
}

/**
 * Captures the sync state of a closed link. The result reuses the link's version vectors instead of copying
 * them.
 */
export function captureLastSeenState(
  core: ReplicaCore,
  turn: Turn,
  link: Link,
  isSuspect: boolean,
): Omit<LastSeenState, 'unconfirmed'> {
  const { vectors } = link;
  for (const bucket of core.buckets.values()) {
    if (isPresumedInSync(link, bucket)) vectors.get(bucket.name)?.merge(bucket.vector);
  }
  const awakeSilentMs = isSuspect ? core.pauses.toAwakeTime(turn.now) - link.heardAt : 0;
  const silentMs = core.pauses.canDate(link.heardAt) ? awakeSilentMs : undefined;
  return { at: turn.wall, silentMs, wasNear: link.distance.isKnownNear, vectors };
}
