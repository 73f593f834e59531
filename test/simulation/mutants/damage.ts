import type { BucketName, PeerId } from '../../../src/model/base/ids.js';
import type { StoredBucket, StoredState } from '../../../src/replica/state/store-interface.js';
import type { BucketState } from '../../../src/replica/core/bucket-state.js';
import type { Replica } from '../../../src/replica/replica.js';
import { RangeHashTree } from '../../../src/replica/state/dot-hash-tree.js';
import type { InjectedBugs } from '../../../simulator/sim-peer-options.js';
import type { Action } from '../plan/plan.js';
import { around, cutOff, LOST, type Mutant, peers, planned, story } from './mutant.js';

/** What a peer finds when it begins anew after damage. */
const renewed = (change: (stored: StoredState) => StoredState): Mutant['sabotage'] =>
  peers(() => ({ opened: (stored) => (stored.isPartial ? change(stored) : stored) }));

/** Goes on with what the former life covered, and without what it held. */
function keepsVector(): InjectedBugs {
  const former = new Map<PeerId, ReadonlyMap<BucketName, BucketState>>();
  const emptied = ({ vector, gcWatermark, droppedUpTo }: BucketState): StoredBucket => ({
    ...{ keys: 0, tombstones: 0, sums: new RangeHashTree(), droppedUpTo },
    ...{ vector, gcWatermark },
  });
  return {
    opened: (stored) => {
      const buckets = stored.isPartial ? former.get(stored.peerId) : undefined;
      if (!buckets) return stored;
      return { ...stored, buckets: new Map([...buckets].map(([name, bucket]) => [name, emptied(bucket)])) };
    },
    replica: ({ peerId, core }) => former.set(peerId, core.buckets),
  };
}

/** Takes itself for alone in the world whenever something is to be put back. */
function waitsForNobody(replica: Replica): void {
  const { members, core } = replica;
  around(replica, {
    input: (input) => {
      if (input.kind !== 'restore') return input;
      Object.defineProperty(members, 'hasOthers', { value: false, configurable: true });
      Object.defineProperty(core.addresses, 'active', { value: () => [], configurable: true });
      return input;
    },
    step: (step) => {
      Reflect.deleteProperty(members, 'hasOthers');
      Reflect.deleteProperty(core.addresses, 'active');
      return step;
    },
  });
}

/** The disk of a peer fails at a write, and it begins anew when somebody starts it. */
const failing = (at: number, peer: number): Action[] => [
  { at, peer, do: 'diskFull', how: 'fails' },
  { at: at + 10, peer, bucket: 'a', do: 'set', key: 'k9', n: 9 },
];

const BUCKETS = ['a', 'b', 'c', 'd', 'e', 'f'];

/** Rule 15. */
export const DAMAGE_MUTANTS: readonly Mutant[] = [
  {
    name: 'rule 15: the old version vector is taken over',
    faults: ['damage', 'breakLink', 'crash', 'start'],
    sabotage: peers(keepsVector),
    found: LOST,
  },
  {
    name: 'rule 15: things are put back before the neighbours were heard',
    plan: story([
      { at: 1000, peer: 0, bucket: 'a', do: 'set', key: 'k0', n: 1 },
      cutOff(3000, 2),
      { at: 4000, peer: 1, bucket: 'a', do: 'delete', key: 'k0' },
      ...failing(5000, 2),
      { at: 7000, do: 'heal' },
      { at: 8000, peer: 2, do: 'start' },
    ]),
    sabotage: peers(() => ({ replica: waitsForNobody })),
    found: /^hasty: /,
  },
  {
    name: 'rule 15: who begins anew announces what it covers before all is back',
    plan: story(
      [
        ...BUCKETS.map((bucket): Action => ({ at: 1000, peer: 0, bucket, do: 'set', key: 'k0', n: 1 })),
        cutOff(4000, 2),
        ...BUCKETS.map((bucket): Action => ({ at: 5000, peer: 2, bucket, do: 'set', key: 'k0', n: 2 })),
        ...failing(8000, 2),
        { at: 10_000, do: 'heal' },
        { at: 10_500, peer: 2, do: 'start' },
        { at: 11_400, peer: 0, bucket: 'f', do: 'delete', key: 'k0' },
      ],
      {
        policies: Object.fromEntries(BUCKETS.map((bucket) => [bucket, 'lww' as const])),
        peers: planned(3).map((peer, i) => (i === 2 ? { ...peer, flushMs: [900, 900] } : peer)),
        membersOnly: true,
      },
    ),
    sabotage: renewed((stored) => ({ ...stored, isPartial: false })),
    found: /^ideal: /,
  },
  {
    name: 'rule 15: who begins anew does not know the members any more',
    plan: story(
      [
        { at: 1000, peer: 0, bucket: 'a', do: 'set', key: 'k0', n: 1 },
        ...failing(3000, 0),
        { at: 4000, peer: 1, bucket: 'a', do: 'delete', key: 'k0' },
        ...failing(6000, 1),
        { at: 8000, peer: 1, do: 'start' },
        { at: 15_000, peer: 0, do: 'start' },
      ],
      { peers: planned(2), membersOnly: true },
    ),
    sabotage: renewed((stored) => ({ ...stored, members: [], addresses: [] })),
    found: /^(ideal|drop): /,
  },
];
