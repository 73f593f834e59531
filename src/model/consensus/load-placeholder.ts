/* In a leader bucket, a lease names a placeholder. See "Load leases" in docs/internals/decisions.md. */
import type { Entry } from '../entry.js';

/** The start of such a lease. The whole lease is the first tag of its placeholder. */
export const PLACEHOLDER_TAG = 'lease:';
/** How long a placeholder is kept, in milliseconds. Each load that stores nothing leaves one behind. */
export const PLACEHOLDER_RETENTION_MS = 900_000;

export function isPlaceholder({ meta }: Entry): boolean {
  const firstTag = meta?.tags?.[0];
  if (firstTag === undefined) return false;
  return firstTag.startsWith(PLACEHOLDER_TAG);
}
