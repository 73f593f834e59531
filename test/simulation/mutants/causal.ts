import { type Cell } from '../../../src/model/cell.ts';
import { dotToText } from '../../../src/model/vector/dot.ts';
import { compareWrites, type Entry } from '../../../src/model/entry.ts';
import { createAdmit } from '../../../src/model/policies/causal-merge.ts';
import type { Policy } from '../../../src/model/policies/policy.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import { collectEntries } from '../../../src/protocol/frame/frame-builder.ts';
import type { World } from '../../../simulator/world.ts';
import { override, getOnlyBucket, patchBuckets, rewriteChunks, LINK_FAULTS, type Mutant } from './mutant.ts';

/** Merges the versions and causal contexts of all siblings into one context for the key. */
function mergedContext(cell: Cell): VersionVector {
  const all = VersionVector.fromDots([]);
  for (const { writerId, seq, context } of cell) {
    all.add(writerId, seq, seq);
    if (context) all.merge(context);
  }
  return all;
}

/**
 * Makes the receiver apply each write with the wrong causal context: the merged context of all the siblings
 * that the sender stores for that key.
 */
function oneContextPerKey(world: World): void {
  const contexts = new Map<string, VersionVector>();
  const isSeen = (next: Entry, former: Entry): boolean => {
    const context = contexts.get(dotToText(next));
    return context?.covers(former) ?? false;
  };
  patchBuckets((bucket) => {
    const { policy: own } = bucket;
    const policy: Policy = {
      ...own,
      admit: (cell, next) =>
        own.admit(
          cell.filter((former) => !isSeen(next, former)),
          next,
        ),
    };
    override(bucket, { policy });
  })(world);
  rewriteChunks((chunk, from) => {
    const { name } = getOnlyBucket(from);
    for (const entry of collectEntries(chunk.frames)) {
      contexts.set(dotToText(entry), mergedContext(from.view.get(name, entry.key)));
    }
    return chunk;
  })(world);
}

/**
 * Makes the causal context of a write list only the writes that it replaces directly. The contexts of the
 * replaced writes are omitted.
 */
function withoutTransitivePart(policy: Policy): Policy {
  return {
    ...policy,
    admit: createAdmit((later, earlier) => {
      if (!later.context?.covers(earlier)) return false;
      return compareWrites(later, earlier) > 0;
    }),
    prepare: (cell, op, writer) => {
      const content = policy.prepare(cell, op, writer);
      if (!content?.context) return content;
      const context = VersionVector.fromDots([]);
      for (const { writerId, seq } of cell) {
        if (content.context.covers({ writerId, seq })) context.add(writerId, seq, seq);
      }
      return context.size > 0 ? { ...content, context } : content;
    },
  };
}

/** Mutants of rule "per-write context". */
export const CAUSAL_MUTANTS: readonly Mutant[] = [
  {
    name: 'per-write context: all siblings of a key share one context',
    faults: LINK_FAULTS,
    policy: 'siblings',
    draw: { keys: 2 },
    inject: oneContextPerKey,
    expected: /^(purge|coverage): /,
  },
  {
    name: 'per-write context: a context omits the contexts of the replaced writes',
    faults: LINK_FAULTS,
    policy: 'siblings',
    draw: { keys: 2 },
    inject: patchBuckets((bucket) => {
      override(bucket, { policy: withoutTransitivePart(bucket.policy) });
    }),
    expected: /^(coverage|gc|superseded|purge|context): /,
  },
];
