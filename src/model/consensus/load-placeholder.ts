/*
 * A client takes a lease before it loads a missing value. A leader bucket records that lease in a placeholder
 * entry under the key. See "Load leases" in docs/internals/decisions.md.
 */
import type { Entry } from '../entry.ts';

/** The prefix of such a lease's text. The placeholder stores that text as its first tag. */
export const PLACEHOLDER_TAG = 'lease:';
/** How long a placeholder is kept, in milliseconds. Each load that stores nothing leaves one behind. */
export const PLACEHOLDER_RETENTION_MS = 900_000;

export function isPlaceholder({ meta }: Entry): boolean {
  const firstTag = meta?.tags?.[0];
  if (firstTag === undefined) return false;
  return firstTag.startsWith(PLACEHOLDER_TAG);
}
