import type { BucketName, PeerId } from '../../../src/model/base/ids.ts';
import type { StoredBucket, StoredState } from '../../../src/replica/state/store-interface.ts';
import type { BucketState } from '../../../src/replica/core/bucket-state.ts';
import type { Replica } from '../../../src/replica/replica.ts';
import { RangeHashTree } from '../../../src/replica/state/range-hash-tree.ts';
import type { InjectedBugs } from '../../../simulator/sim-peer-options.ts';
import type { PlanAction } from '../plan/plan.ts';
import {
  override,
  intercept,
  isolate,
  LOST_WRITE,
  type Mutant,
  injectBugs,
  planPeers,
  scriptPlan,
} from './mutant.ts';

/** Alters the state that a peer loads when it restarts with an empty store after corruption. */
const onEmptyRestart = (change: (stored: StoredState) => StoredState): Mutant['inject'] =>
  injectBugs(() => ({ opened: (stored) => (stored.isPartial ? change(stored) : stored) }));

/** Makes a peer restart with the version vector of its corrupted store, but without the store's entries. */
function keepsVector(): InjectedBugs {
  const former = new Map<PeerId, ReadonlyMap<BucketName, BucketState>>();
  const emptied = ({ vector, gcWatermark, droppedUpTo }: BucketState): StoredBucket => ({
    permanentKeys: 0,
    collectable: 0,
    hashTree: new RangeHashTree(),
    droppedUpTo,
    vector,
    gcWatermark,
  });
  return {
    opened: (stored) => {
      const buckets = stored.isPartial ? former.get(stored.peerId) : undefined;
      if (!buckets) return stored;
      const emptyBuckets = new Map([...buckets].map(([name, bucket]) => [name, emptied(bucket)]));
      return { ...stored, buckets: emptyBuckets };
    },
    replica: ({ peerId, core }) => former.set(peerId, core.buckets),
  };
}

/** Makes the peer assume that it is alone whenever it restores salvaged writes. */
function skipWaitForNeighbours(replica: Replica): void {
  const { members, core } = replica;
  intercept(replica, {
    input: (input) => {
      if (input.kind !== 'salvage') return input;
      override(members, { hasOthers: false });
      override(core.addresses, { active: () => [] });
      return input;
    },
    step: (step) => {
      Reflect.deleteProperty(members, 'hasOthers' satisfies keyof typeof members);
      Reflect.deleteProperty(core.addresses, 'active' satisfies keyof typeof core.addresses);
      return step;
    },
  });
}

/** Makes a flush fail at the peer, so that the peer next starts with an empty store. */
const failFlush = (at: number, peer: number): PlanAction[] => [
  { at, peer, do: 'diskFull', how: 'fails' },
  { at: at + 10, peer, bucket: 'a', do: 'set', key: 'k9', n: 9 },
];

const BUCKETS = ['a', 'b', 'c', 'd', 'e', 'f'];

/** Mutants of rule "restart empty". */
export const CORRUPTION_MUTANTS: readonly Mutant[] = [
  {
    name: 'restart empty: the old version vector is kept',
    faults: ['corrupt', 'breakLink', 'crash', 'start'],
    inject: injectBugs(keepsVector),
    expected: LOST_WRITE,
  },
  {
    name: 'restart empty: salvage does not wait for the neighbours',
    plan: scriptPlan([
      { at: 1000, peer: 0, bucket: 'a', do: 'set', key: 'k0', n: 1 },
      isolate(3000, 2),
      { at: 4000, peer: 1, bucket: 'a', do: 'delete', key: 'k0' },
      ...failFlush(5000, 2),
      { at: 7000, do: 'heal' },
      { at: 8000, peer: 2, do: 'start' },
    ]),
    inject: injectBugs(() => ({ replica: skipWaitForNeighbours })),
    expected: /^salvage: /,
  },
  {
    name: 'restart empty: the peer announces its vector before salvage ends',
    plan: scriptPlan(
      [
        ...BUCKETS.map((bucket): PlanAction => ({ at: 1000, peer: 0, bucket, do: 'set', key: 'k0', n: 1 })),
        isolate(4000, 2),
        ...BUCKETS.map((bucket): PlanAction => ({ at: 5000, peer: 2, bucket, do: 'set', key: 'k0', n: 2 })),
        ...failFlush(8000, 2),
        { at: 10_000, do: 'heal' },
        { at: 10_500, peer: 2, do: 'start' },
        { at: 11_400, peer: 0, bucket: 'f', do: 'delete', key: 'k0' },
      ],
      {
        policies: Object.fromEntries(BUCKETS.map((bucket) => [bucket, 'lww' as const])),
        peers: planPeers(3).map((peer, i) => (i === 2 ? { ...peer, flushMs: [900, 900] } : peer)),
        membersOnly: true,
      },
    ),
    inject: onEmptyRestart((stored) => ({ ...stored, isPartial: false })),
    expected: /^model: /,
  },
  {
    name: 'restart empty: the peer forgets the members',
    // Peer 0 restarts first. It has no seed, which would make it keep its tombstones anyway.
    plan: scriptPlan(
      [
        { at: 1000, peer: 1, bucket: 'a', do: 'set', key: 'k0', n: 1 },
        ...failFlush(3000, 1),
        { at: 4000, peer: 0, bucket: 'a', do: 'delete', key: 'k0' },
        ...failFlush(6000, 0),
        { at: 8000, peer: 0, do: 'start' },
        { at: 15_000, peer: 1, do: 'start' },
      ],
      { peers: planPeers(2), membersOnly: true },
    ),
    inject: onEmptyRestart((stored) => ({ ...stored, members: [], addresses: [] })),
    expected: /^(model|gc): /,
  },
];
