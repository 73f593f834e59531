import type { UnsealedEntry } from '../model/entry.js';
import { formatMeta } from '../model/entry-metadata.js';

/** Rough bytes of an operation beside its key, value and context: seq, stamp and what a frame says of it. */
const OVERHEAD = 24;
/** Rough bytes of an origin in a context and of an interval there. */
const CONTEXT_ORIGIN = 8;
const CONTEXT_INTERVAL = 6;

/** The fields of a write that determine its size. */
export type SizedWrite = Pick<UnsealedEntry, 'key' | 'value' | 'context' | 'meta'>;

/** About how many bytes an operation takes in a message, at most three times as many: to pack messages to a size. */
export function estimateSize({ key, value, context, meta }: SizedWrite): number {
  const bytes = OVERHEAD + key.length + (value?.length ?? 0) + (meta ? formatMeta(meta).length : 0);
  if (context === undefined) return bytes;
  return bytes + context.size * CONTEXT_ORIGIN + context.intervalCount() * CONTEXT_INTERVAL;
}
