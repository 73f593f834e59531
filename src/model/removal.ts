import { copyString } from './base/bytes.ts';
import type { Entry } from './entry.ts';
import type { Stamp } from './timestamp.ts';
import { getExpiry } from './ttl.ts';
import type { Dot } from './vector/dot.ts';
import type { VersionVector } from './vector/version-vector.ts';

/** The maximum number of removals that a copy of a bucket remembers. */
export const MAX_REMOVALS = 10_000;

/** A write that has expired or has left the store. A scan for new writes cannot report it to a feed. */
export interface Removal extends Dot {
  readonly key: string;
  readonly stamp: Stamp;
  /** When the value expired, in milliseconds since 1970. It is 0 if the write is not an expired value. */
  readonly expiredAt: number;
}

/** Summarizes the removals whose keys are no longer known. */
export interface ForgottenRemovals {
  /** A superset of their versions. */
  readonly dots: VersionVector;
  /** An upper bound of their `expiredAt` times. */
  readonly expiredUpTo: number;
}

/** The removal history of a bucket, or a part of it. */
export interface RemovalList {
  /** Oldest first. */
  readonly removals: readonly Removal[];
  readonly forgotten: ForgottenRemovals;
}

/** The result keeps no reference to the entry's frame. */
export function toRemoval(entry: Entry, expiry = getExpiry(entry)): Removal {
  const { key, writerId, seq, stamp } = entry;
  const expiredAt = expiry === Infinity ? 0 : Math.ceil(expiry);
  return { key: copyString(key), writerId, seq, stamp, expiredAt };
}
