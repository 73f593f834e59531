import { comparePrecedence, withoutShadowed } from '../../../src/model/renewals-and-invalidations.ts';
import { buildMeta } from '../../../src/model/entry-metadata.ts';
import { createAdmit } from '../../../src/model/policies/causal-merge.ts';
import type { Policy } from '../../../src/model/policies/policy.ts';
import type { StoreView } from '../../../src/replica/state/store-interface.ts';
import type { World } from '../../../simulator/world.ts';
import type { PlanAction } from '../plan/plan.ts';
import {
  override,
  intercept,
  patchBuckets,
  isolate,
  LINK_FAULTS,
  LOST_WRITE,
  type Mutant,
  injectBugs,
  planPeers,
  scriptPlan,
} from './mutant.ts';

/** Replaces methods of the policy of every bucket. */
const withPolicy = (change: (policy: Policy) => Partial<Policy>): ((world: World) => void) =>
  patchBuckets((bucket) => {
    override(bucket, { policy: { ...bucket.policy, ...change(bucket.policy) } });
  });

/** Makes peers store renewals (`touch`) as plain sets, or invalidations as plain deletes. */
const asPlainWrite = (kind: 'touch' | 'invalidates'): ((world: World) => void) =>
  withPolicy((policy) => ({
    prepare(cell, op, ...rest) {
      const content = policy.prepare(cell, op, ...rest);
      if (!content || !(kind in op)) return content;
      return { ...content, meta: buildMeta(content.meta?.expiresAt) };
    },
  }));

/**
 * Stops peers from invalidating stale TTL renewals. The mutant simply disables all invalidations. That has
 * the same effect here, because clients make no invalidations in the scripted plans.
 */
const withoutCleanup = withPolicy((policy) => ({
  prepare: (cell, op, ...rest) => ('invalidates' in op ? undefined : policy.prepare(cell, op, ...rest)),
}));

/** Hides shadowed entries (those that are stored but not visible to readers) from the garbage collector. */
const hideShadowed = injectBugs(() => ({
  replica(replica) {
    const { view } = replica.core;
    let isCollecting = false;
    const blind: StoreView = {
      get: (name, key) => (isCollecting ? withoutShadowed(view.get(name, key)) : view.get(name, key)),
      dots: (...range) => view.dots(...range),
      collectable: (...range) => view.collectable(...range),
      cells: (...range) => view.cells(...range),
    };
    override(replica.core, { view: blind });
    intercept(replica, {
      input(input) {
        isCollecting = input.kind === 'wake';
        return input;
      },
    });
  },
}));

/** Makes a peer without links trust its own clock, as if it were the only member. */
const trustOwnClock = injectBugs(() => ({
  replica: ({ members }) => override(members, { hasOthers: false }),
}));

const write = { bucket: 'a', key: 'k' } as const;

/** Peer 0 deletes a key. Meanwhile, peer 2 is partitioned and renews the TTL of that key. */
const renewDuringDelete = (healAt: number): PlanAction[] => [
  { at: 2000, peer: 0, ...write, do: 'set', n: 1 },
  isolate(4000, 2),
  { at: 4100, peer: 0, ...write, do: 'delete' },
  { at: 4200, peer: 2, ...write, do: 'touch', ttl: 'long' },
  { at: healAt, do: 'heal' },
];

/** Peer 0 replaces a value. Meanwhile, peer 2 is partitioned and invalidates the old value. */
const INVALIDATE_DURING_SET: PlanAction[] = [
  { at: 2000, peer: 0, ...write, do: 'set', n: 1 },
  isolate(4000, 2),
  { at: 4100, peer: 0, ...write, do: 'set', n: 2 },
  { at: 4200, peer: 2, ...write, do: 'invalidate' },
  { at: 5000, do: 'heal' },
];

/** Peer 2 has no disk, so the other peers garbage-collect the tombstone without waiting for peer 2. */
const withMemoryPeer = { peers: planPeers(3).map((peer, i) => ({ ...peer, durable: i < 2 })) };

export const AMENDMENT_PLANS = {
  'a renewal arrives while the tombstone is stored': scriptPlan(renewDuringDelete(5000), {
    membersOnly: true,
  }),
  'a renewal arrives after the tombstone was collected': scriptPlan(
    renewDuringDelete(30_000),
    withMemoryPeer,
  ),
  'the clock of an isolated peer jumps ahead': scriptPlan(
    [
      { at: 2000, peer: 0, ...write, do: 'set', n: 1 },
      { at: 2100, peer: 0, ...write, do: 'touch', ttl: 'hour' },
      isolate(6000, 0),
      { at: 20_000, peer: 0, do: 'skew', ms: 5_400_000 },
      { at: 20_100, peer: 0, do: 'crash', kept: 1, silent: false },
      { at: 20_200, peer: 0, do: 'start' },
      { at: 150_000, do: 'resetClocks' },
    ],
    { membersOnly: true },
  ),
};

/**
 * An old value with a TTL arrives late. With most timings, the second cut lets only one of the members collect the
 * tombstone of that value before.
 */
export const TTL_DIVERGENCE_PLAN = scriptPlan(
  [
    { at: 2000, peer: 0, ...write, do: 'set', n: 1 },
    isolate(4000, 2),
    { at: 4100, peer: 2, ...write, do: 'set', n: 2 },
    { at: 4150, peer: 2, ...write, do: 'touch', ttl: 'long' },
    { at: 4200, peer: 0, ...write, do: 'delete' },
    { at: 4300, do: 'cut', how: 'drop', directions: [[0, 1]] },
    { at: 8000, do: 'heal' },
  ],
  withMemoryPeer,
);

export const AMENDMENT_MUTANTS: readonly Mutant[] = [
  {
    name: 'expiry: peers do not compare their values with a TTL',
    plan: TTL_DIVERGENCE_PLAN,
    inject: patchBuckets(({ hashTree }) => {
      const read = hashTree.ttl.read.bind(hashTree.ttl);
      // Return the real hash if the cutoff is negative. `checkStore` passes a negative cutoff to read the
      // hash of all values.
      hashTree.ttl.read = (cutoff) => (cutoff < 0 ? read(cutoff) : new Uint8Array(16));
    }),
    expected: /^state: /,
  },
  {
    name: 'amendments: a renewal is a plain set',
    faults: LINK_FAULTS,
    draw: { keys: 2 },
    inject: asPlainWrite('touch'),
    expected: /^(resurrected|amended): /,
  },
  {
    name: 'amendments: an invalidation is a plain delete',
    plan: scriptPlan(INVALIDATE_DURING_SET, { membersOnly: true }),
    inject: asPlainWrite('invalidates'),
    expected: /^amended: /,
  },
  {
    name: 'amendments: a write supersedes an amendment with a higher stamp',
    faults: LINK_FAULTS,
    draw: { keys: 2 },
    inject: withPolicy(() => ({ admit: createAdmit((a, b) => comparePrecedence(a, b) > 0) })),
    expected: LOST_WRITE,
  },
  {
    name: 'amendments: a tombstone is collected before the renewal that it shadows',
    plan: AMENDMENT_PLANS['a renewal arrives while the tombstone is stored'],
    inject: hideShadowed,
    expected: /^(resurrected|amended|state): /,
  },
  {
    name: 'amendments: a renewal of a collected version is accepted',
    plan: AMENDMENT_PLANS['a renewal arrives after the tombstone was collected'],
    inject: withoutCleanup,
    expected: /^resurrected: /,
  },
  {
    name: 'expiry: a peer collects expired values by its own clock alone',
    plan: AMENDMENT_PLANS['the clock of an isolated peer jumps ahead'],
    inject: trustOwnClock,
    expected: /^early: /,
  },
  {
    name: 'expiring counters: every increment moves the expiry',
    policy: 'counter',
    inject: withPolicy((policy) => ({
      prepare(cell, op, ...rest) {
        const content = policy.prepare(cell, op, ...rest);
        if (!content || !('increment' in op)) return content;
        return { ...content, meta: buildMeta(op.expiresAt) };
      },
    })),
    expected: /^window: /,
  },
  {
    name: 'expiring counters: an increment continues an expired total',
    policy: 'counter',
    inject: withPolicy((policy) => ({
      prepare: (cell, op, writer) => policy.prepare(cell, op, writer, cell),
    })),
    expected: /^window: /,
  },
];
