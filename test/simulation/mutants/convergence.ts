import { isPermanent } from '../../../src/model/cell.ts';
import type { Policy } from '../../../src/model/policies/policy.ts';
import type { Link } from '../../../src/protocol/link-state.ts';
import type { Vectors } from '../../../src/protocol/messages.ts';
import type { BucketState } from '../../../src/replica/core/bucket-state.ts';
import { buildDigest } from '../../../src/replica/core/replica-core.ts';
import { override, getOnlyBucket, patchBuckets, rewriteMessages, type Mutant, scriptPlan } from './mutant.ts';
import { linkFrom } from './past-writers.ts';

/**
 * Makes the bucket discard a write if its key has no stored entries and the write is older than the newest
 * garbage-collected tombstone.
 */
function withoutLateWrites(bucket: BucketState): Policy {
  const { policy } = bucket;
  return {
    ...policy,
    admit: (cell, entry) => {
      const isLateValue = isPermanent(entry) && entry.stamp <= bucket.droppedUpTo;
      if (cell.length === 0 && isLateValue) return undefined;
      return policy.admit(cell, entry);
    },
  };
}

/** With only these faults, every peer receives a tombstone before the tombstone is garbage-collected. */
const MEMBER_FAULTS = ['breakLink', 'cut', 'oneWay', 'partition', 'heal', 'crash', 'leave', 'start'];

/** Mutants of rule "late writes", and mutants that slow down convergence. */
export const CONVERGENCE_MUTANTS: readonly Mutant[] = [
  {
    name: 'late writes: a write older than a collected tombstone is treated as deleted',
    plan: scriptPlan([
      { at: 1000, peer: 0, bucket: 'a', do: 'set', key: 'k0', n: 1 },
      {
        at: 3000,
        do: 'cut',
        how: 'drop',
        directions: [
          [0, 2],
          [2, 0],
          [1, 2],
          [2, 1],
        ],
      },
      { at: 4000, peer: 0, do: 'evict', other: 2 },
      // No cluster member has received this write by the time the tombstone is garbage-collected.
      { at: 5000, peer: 2, bucket: 'a', do: 'set', key: 'k1', n: 2 },
      { at: 6000, peer: 1, bucket: 'a', do: 'delete', key: 'k0' },
      { at: 9000, do: 'heal' },
    ]),
    inject: patchBuckets((bucket) => {
      override(bucket, { policy: withoutLateWrites(bucket) });
    }),
    expected: /^coverage: /,
  },
  {
    name: 'fast convergence: new links are not compared, and three in four digests are lost',
    faults: MEMBER_FAULTS,
    inject: rewriteMessages((message, _, to) => {
      if (message.type === 'digest') return message.round % 4 === 0 ? message : undefined;
      if (message.type !== 'hello') return message;
      return {
        ...message,
        buckets: message.buckets.map((row) => ({ ...row, ...buildDigest(getOnlyBucket(to)) })),
      };
    }),
    expected: /^rounds: /,
  },
  {
    name: 'anti-entropy: incremental vectors omit their changes',
    faults: MEMBER_FAULTS,
    draw: { setup: { lostPushes: 0.2 } },
    inject: (world) => {
      // Without the changes, the receiver keeps the first vector of the link.
      const firstVectors = new WeakMap<Link, Vectors['buckets']>();
      rewriteMessages((message, from, to) => {
        if (message.type !== 'vectors' || message.buckets.length === 0) return message;
        if (!from.running || !to.running) return message;
        const link = linkFrom(to, from);
        if (!link) return message;
        const buckets = firstVectors.getOrInsertComputed(link, () => message.buckets);
        return { type: 'vectors', reply: message.reply, buckets };
      })(world);
    },
    expected: /^(unequal|rounds): /,
  },
  {
    name: 'fast convergence: a peer that is not behind the watermark is sent to repair',
    faults: MEMBER_FAULTS,
    draw: { setup: { membersOnly: true } },
    inject: (world) => {
      const refused = new Set<string>();
      rewriteMessages((message, from, to) => {
        const pair = `${from.url} ${to.url} ${from.incarnation} ${to.incarnation}`;
        if (message.type !== 'chunk' || message.n > 0 || refused.has(pair)) return message;
        refused.add(pair);
        return { type: 'repairRequired', request: message.request };
      })(world);
    },
    expected: /^repair: /,
  },
];
