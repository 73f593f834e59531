import type { Stamp } from '../../model/timestamp.js';

/** The atomic batch that the writer is issuing. All of its entries share this stamp and this range. */
export interface OpenBatch {
  readonly stamp: Stamp;
  /** `last` grows with each entry, because operations that change nothing get no seq. */
  readonly range: { readonly first: number; last: number };
}

/** Returns the greatest of the stamps that the writes of a batch must exceed. */
export function findGreatestAbove(
  writes: readonly { readonly above?: Stamp | undefined }[],
): Stamp | undefined {
  let greatest: Stamp | undefined;
  for (const { above } of writes)
    if (above !== undefined && (greatest === undefined || above > greatest)) greatest = above;
  return greatest;
}
