/*
 * An atomic batch is a local write with several operations. Its entries have consecutive sequence numbers and
 * share one stamp, so they are adjacent in the total order of writes. Each entry carries the range of the
 * batch. Senders never split a batch across messages, and receivers never apply an incomplete batch. See
 * "Atomic batches" in docs/internals/replication.md.
 */
import type { WriterId } from './base/ids.ts';
import { type Intervals, subtract } from './base/intervals.ts';

/** The first and last sequence number of an atomic batch, both inclusive. */
export interface BatchRange {
  readonly first: number;
  readonly last: number;
}

interface Batched {
  readonly writerId: WriterId;
  readonly batch?: BatchRange | undefined;
}

/** Whether both writes belong to one atomic batch. */
export function isSameBatch(a: Batched, b: Batched): boolean {
  if (!a.batch || !b.batch) return false;
  return a.batch.first === b.batch.first && a.writerId === b.writerId;
}

/** Groups adjacent writes of the same batch. Each write outside a batch forms a group of its own. */
export function splitIntoBatches<T extends Batched>(writes: readonly T[]): T[][] {
  const groups: T[][] = [];
  for (const write of writes) {
    const group = groups.at(-1);
    if (group && isSameBatch(group[0] as T, write)) group.push(write);
    else groups.push([write]);
  }
  return groups;
}

/**
 * Filters out the writes that belong to incomplete batches.
 * @param getCoveredSeqs returns the sequence numbers that this peer will have after applying `writes`
 * @returns the same array if nothing is filtered out
 */
export function omitIncompleteBatches<T extends Batched>(
  writes: readonly T[],
  getCoveredSeqs: (writerId: WriterId) => Intervals,
): readonly T[] {
  if (writes.every(({ batch }) => batch === undefined)) return writes;
  let lastChecked: BatchRange | undefined;
  let isComplete = true;
  const complete = writes.filter(({ writerId, batch }) => {
    if (batch === undefined) return true;
    // The writes of a batch are adjacent, and usually share one range object, so reuse the last result.
    if (batch !== lastChecked) {
      const missing = subtract([batch.first, batch.last], getCoveredSeqs(writerId));
      isComplete = missing.length === 0;
      lastChecked = batch;
    }
    return isComplete;
  });
  return complete.length === writes.length ? writes : complete;
}
