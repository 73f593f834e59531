import type { PeerId } from '../../data/base/ids.js';
import type { Entry } from '../../data/entry.js';
import { RESERVED } from '../../data/policies/leader.js';

/* What a bucket with a leader knows of itself are ordinary writes, as JSON, under keys that no user sees. */

/** `Voter[]`. */
export const VOTERS_KEY = `${RESERVED}voters`;
/** `Reign`: the first write of each leader. */
export const LEADER_KEY = `${RESERVED}leader`;
/** Before the name of a lock: those who hold it. */
export const LOCK_PREFIX = `${RESERVED}lock:`;
/** Before the id that a caller gave a write: what it has come to. */
export const ONCE_PREFIX = `${RESERVED}once:`;

export interface Reign {
  readonly term: number;
  readonly peer: PeerId;
  readonly name: string;
}

export function recordIn(entry: Entry | undefined): unknown {
  const value = entry?.value ?? null;
  return value === null ? undefined : JSON.parse(value);
}
