/** The column "Across peers" of docs/consistency.md: two sides write one key, and the policy decides. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Bucket } from '../../../../src/index.ts';
import { hasHolder } from '../availability.ts';
import { MAX_RECOVERY_MS } from '../checkpoint.ts';
import type { PlannedBucket } from '../plan.ts';
import { readSiblings } from './buckets.ts';
import { assertSoon, check, type FaultCheck, type PlacedBucket, type Split } from './split.ts';

/** Timestamps count milliseconds. */
const WRITE_GAP_MS = 5;

type Call = (store: Bucket, key: string) => Promise<unknown>;

interface Conflict {
  readonly policy: PlannedBucket['policy'];
  readonly promise: string;
  /** Both sides have received this write before the fault. */
  readonly initial?: Call;
  readonly earlier: Call;
  readonly later: Call;
  readonly read?: Call;
  readonly result: unknown;
}

const get: Call = (store, key) => store.get(key);
const has: Call = (store, key) => store.has(key);
// A write to an `fww` bucket would otherwise go to a deciding peer that the fault has just cut off.
const setA: Call = (store, key) => store.set(key, 'a', { consistency: 'stale' });
const setB: Call = (store, key) => store.set(key, 'b', { consistency: 'stale' });
const remove: Call = (store, key) => store.delete(key);
const touch: Call = (store, key) => store.touch(key, { ttlMs: 3_600_000 });
const setObject: Call = (store, key) => store.set(key, { field: 0 });
const patchLocally: Call = (store, key) => store.patch(key, { other: 1 }, { consistency: 'stale' });
const invalidate: Call = (store, key) => store.invalidate({ prefix: key });
const clear: Call = (store, key) => store.clear({ prefix: key });
const add1: Call = (store, key) => store.incr(key, 1);
const add10: Call = (store, key) => store.incr(key, 10);
const addMember: Call = (store, key) => store.sadd(key, 'member');
const removeMember: Call = (store, key) => store.srem(key, 'member');

const CONFLICTS: readonly Conflict[] = [
  { policy: 'lww', promise: 'the later write wins', earlier: setA, later: setB, result: 'b' },
  {
    policy: 'lww',
    promise: 'a delete removes older writes',
    earlier: setA,
    later: remove,
    result: undefined,
  },
  {
    policy: 'lww',
    promise: 'an invalidation removes older writes',
    earlier: setA,
    later: invalidate,
    result: undefined,
  },
  {
    policy: 'lww',
    promise: 'a delete beats a renewal',
    initial: setA,
    earlier: remove,
    later: touch,
    result: undefined,
  },
  {
    policy: 'lww',
    promise: 'a write beats a renewal',
    initial: setA,
    earlier: setB,
    later: touch,
    result: 'b',
  },
  {
    policy: 'lww',
    promise: 'a delete beats a patch',
    initial: setObject,
    earlier: remove,
    later: patchLocally,
    result: undefined,
  },
  { policy: 'fww', promise: 'the earlier write wins', earlier: setA, later: setB, result: 'a' },
  {
    policy: 'siblings',
    promise: 'concurrent values stay',
    earlier: setA,
    later: setB,
    read: readSiblings,
    result: ['a', 'b'],
  },
  {
    policy: 'siblings',
    promise: 'a write beats a delete',
    initial: setA,
    earlier: setB,
    later: remove,
    result: 'b',
  },
  {
    policy: 'record',
    promise: 'changes of different fields both stay',
    initial: setObject,
    earlier: patchLocally,
    later: (store, key) => store.set(key, { field: 2 }),
    result: { field: 2, other: 1 },
  },
  {
    policy: 'record',
    promise: 'concurrent creations merge',
    earlier: setObject,
    later: (store, key) => store.set(key, { other: 1 }),
    result: { field: 0, other: 1 },
  },
  {
    policy: 'record',
    promise: 'a delete beats a patch',
    initial: setObject,
    earlier: remove,
    later: patchLocally,
    result: undefined,
  },
  { policy: 'counter', promise: 'each increment counts', earlier: add1, later: add10, result: 11 },
  {
    policy: 'counter',
    promise: 'an increment outlasts a delete',
    initial: add10,
    earlier: add1,
    later: remove,
    result: 1,
  },
  {
    policy: 'set',
    promise: 'an addition beats a removal',
    initial: addMember,
    earlier: addMember,
    later: removeMember,
    result: ['member'],
  },
  ...(
    [
      ['siblings', setA],
      ['counter', add1],
      ['set', addMember],
    ] as const
  ).map(([policy, write]) => ({
    policy,
    promise: 'clear removes earlier writes',
    initial: write,
    earlier: write,
    later: clear,
    read: has,
    result: false,
  })),
];

async function checkConflict(split: Split, bucket: PlacedBucket, conflict: Conflict): Promise<FaultCheck> {
  const { initial, earlier, later, read = get, result } = conflict;
  const key = `${split.prefix}{conflict${CONFLICTS.indexOf(conflict)}}`;
  const [first, ...others] = split.running.filter(({ peer }) => hasHolder(bucket, [peer.name], key));
  const second = others.find(({ peer }) => !first?.group.includes(peer.name));
  if (!first || !second) return {};
  const left = first.db.bucket(bucket.name);
  const right = second.db.bucket(bucket.name);
  if (initial) {
    await initial(left, key);
    await assertSoon(() => right.has(key), true);
  }
  const promise = `in ${bucket.name}, ${conflict.promise}`;
  return {
    afterFailover: () =>
      check(split, promise, async () => {
        await earlier(left, key);
        await sleep(WRITE_GAP_MS);
        await later(right, key);
      }),
    afterRecovery: () =>
      check(split, promise, () => {
        const readBoth = (): Promise<unknown> => Promise.all([read(left, key), read(right, key)]);
        return assertSoon(readBoth, [result, result], MAX_RECOVERY_MS);
      }),
  };
}

export function checkConflicts(split: Split, bucket: PlacedBucket): Promise<FaultCheck>[] {
  const conflicts = CONFLICTS.filter(({ policy }) => policy === bucket.policy);
  return conflicts.map((conflict) => checkConflict(split, bucket, conflict));
}
