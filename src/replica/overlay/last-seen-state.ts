import type { BucketName } from '../../model/base/ids.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import type { Link } from '../../protocol/link.js';
import type { ReplicaCore } from '../core/core.js';
import { isPresumedInSync } from '../sync/remote-vectors.js';
import type { Turn } from '../core/turn.js';
import { countUnconfirmed } from '../sync/unconfirmed.js';

/** How things stood with a peer when its last link ended: what it announced may be much older. */
export interface LastSeenState {
  /** By our wall clock, milliseconds since 1970. */
  readonly at: number;
  /** What it covered of those buckets that it was compared in. */
  readonly vectors: ReadonlyMap<BucketName, VersionVector>;
  /** Operations that came here after it had last answered, and may not have got there. */
  readonly unconfirmed: number;
}

/** What the other side of a link that has ended knew is ours to keep. */
export function captureLastSeenState(core: ReplicaCore, turn: Turn, link: Link): LastSeenState {
  const { vectors } = link;
  for (const bucket of core.buckets.values())
    if (isPresumedInSync(link, bucket)) vectors.get(bucket.name)?.merge(bucket.vector);
  return { at: turn.wall, vectors, unconfirmed: countUnconfirmed(core, link) };
}
