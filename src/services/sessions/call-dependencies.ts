/** Determines the writes on which the result of a call depends. The session adds them to its token. */
import type { OperationSpec, Reply } from '../../contract/operation.js';
import { add, atMost } from '../../model/base/intervals.js';
import type { Cell } from '../../model/cell.js';
import { type Dot, dotFromText } from '../../model/vector/dot.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { BucketState } from '../../replica/core/bucket-state.js';
import type { ReadCauses } from './read-causes.js';

export interface CompletedCall {
  readonly operation: OperationSpec;
  /** The parsed arguments. */
  readonly args: readonly unknown[];
  /** For each key of a write, the version that the call wrote, if any. */
  readonly written: readonly (Dot | undefined)[];
}

type Causes = Pick<ReadCauses, 'addWrite' | 'findAll'>;

/** A plain client depends only on writes that this peer has, so it never waits for a cause. */
export const NO_CAUSES: Causes = {
  addWrite(dots, { vector }, { writerId, seq }) {
    // Include the writer's earlier writes too, so that the token holds one interval instead of many.
    const earlier = atMost(vector.get(writerId), seq);
    dots.addAll(writerId, add(earlier, seq, seq));
  },
  findAll: ({ vector }) => vector,
};

interface Versioned {
  readonly version?: string;
  readonly results?: readonly Versioned[];
}

/** Returns the versions in the reply of a write or a batch. */
export function listWrittenDots({ value }: Reply): (Dot | undefined)[] {
  const reply = value as Versioned;
  const results = reply.results ?? [reply];
  return results.map(({ version }) => (version === undefined ? undefined : dotFromText(version)));
}

/**
 * Returns the writes that a call has made or read in a gossip bucket. The caller must not modify the result.
 *
 * A call that names keys depends on the entries of those keys, including tombstones, and on their causes. A
 * call that covers a range or a set depends on the whole bucket, because listing its entries would double its
 * cost.
 */
export function findDependencies(
  { operation, args, written }: CompletedCall,
  bucket: BucketState,
  causes: Causes,
  readCell: (key: string) => Cell,
): VersionVector {
  if (operation.resource === 'range' || bucket.policy.storesSetMembers) return causes.findAll(bucket);
  const dots = new VersionVector();
  const [subject] = args;
  const items = (Array.isArray(subject) ? subject : [subject]) as (string | { readonly key: string })[];
  let hasAbsentKey = false;
  for (const [i, item] of items.entries()) {
    const own = written[i];
    if (own) {
      causes.addWrite(dots, bucket, own);
      // A blind write does not depend on the stored entries. An increment, for example, does.
      const isBlindWrite = operation.resource !== 'content';
      if (isBlindWrite) continue;
    }
    const cell = readCell(typeof item === 'string' ? item : item.key);
    if (cell.length === 0) hasAbsentKey = true;
    for (const entry of cell) {
      if (entry.writerId === own?.writerId) {
        // A later call may have replaced this call's entry. The session depends only on its own write.
        causes.addWrite(dots, bucket, own, entry.meta);
      } else {
        causes.addWrite(dots, bucket, entry, entry.meta);
      }
    }
  }
  // An absent key may have had any of the collected tombstones.
  const collected = bucket.gcWatermark;
  if (hasAbsentKey && collected.size > 0) dots.merge(collected.intersect(bucket.vector));
  return dots;
}
