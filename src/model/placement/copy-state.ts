/**
 * The states of one peer's copy of a stored bucket. See docs/internals/placement.md.
 *
 * - `joining`: the copy has not caught up with a complete copy, so it serves no client.
 * - `serving`: the copy is complete, and serves clients.
 * - `leaving`: the copy is complete, serves no client, and waits until the new holders have all its writes.
 */
export const COPY_STATES = ['joining', 'serving', 'leaving'] as const;

export type CopyState = (typeof COPY_STATES)[number];
