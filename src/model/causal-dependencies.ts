/*
 * The causes of a write: the recent writes of the same stored bucket that its session had made or read.
 * Replication does not wait for them. Instead, a session that reads the write adds them to its token. This
 * is the explicit dependency tracking of Lloyd et al., "Don't Settle for Eventual" (COPS), 2011, with the
 * check moved from replication to reads.
 */
import { isRecent } from './base/session-token.ts';
import type { Cause } from './entry-metadata.ts';

/** The maximum number of causes of one write. It keeps them below 16 kB. */
export const MAX_CAUSES = 200;

/**
 * Joins lists of causes, and omits those that have ended. If there are too many, the earlier lists take
 * precedence.
 * @param now milliseconds since 1970
 * @returns `undefined` if no cause remains
 */
export function mergeCauses(
  lists: readonly (readonly Cause[] | undefined)[],
  now: number,
): readonly Cause[] | undefined {
  const merged = new Map<string, Cause>();
  for (const cause of lists.flatMap((list) => list ?? [])) {
    const [writerId, lo, hi, time] = cause;
    if (!isRecent(time, now)) continue;
    // Of two intervals with the same start, the longer one includes the other.
    const key = `${writerId}.${lo}`;
    const [, , knownHi, knownTime] = merged.get(key) ?? cause;
    // The time comes from a token, which may be forged. It must not end the cause of another write early.
    merged.set(key, [writerId, lo, Math.max(hi, knownHi), Math.max(time, knownTime)]);
  }
  return merged.size > 0 ? [...merged.values()].slice(0, MAX_CAUSES) : undefined;
}
